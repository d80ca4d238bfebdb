//! What the records say about a member of an incremental group, beyond what they say about every member.

use std::collections::BTreeMap;

use highwater_types::{TopicPartition, message};

use crate::consumer::assignor::ServerAssignor;
use crate::consumer::ids::{GenerationId, RackId};

/// What a member asks for. Its heartbeats send only the parts that have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Interest {
    /// The names of the topics that it reads, sorted. They need not exist.
    pub topics: Vec<String>,
    /// A regular expression for further topics.
    pub pattern: Option<String>,
    /// The assignor for which it votes.
    pub assignor: Option<ServerAssignor>,
    /// Its rack, for display.
    pub rack: Option<RackId>,
}

message! { Interest { topics = 1, pattern = 2, assignor = 3, rack = 4 } }

impl Interest {
    pub(crate) fn weight_bytes(&self) -> usize {
        // The encoding of a text takes up to three bytes more, which matters for many short ones.
        let texts = self.topics.iter().chain(&self.pattern).map(|text| text.len() + 3);
        texts.sum::<usize>() + self.rack.as_ref().map_or(0, |rack| rack.as_str().len())
    }

    pub(crate) fn set_topics(&mut self, mut topics: Vec<String>) {
        topics.sort_unstable();
        topics.dedup();
        self.topics = topics;
    }
}

/// How far a member has followed the generations of its group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The generation that it has reached, or [`GenerationId::AWAY`]. `None` where all members share one generation.
    pub epoch: Option<GenerationId>,
    /// The epoch that it still has if the last answer was lost.
    pub previous_epoch: Option<GenerationId>,
    /// The epoch in which it got each partition that it may be reading.
    pub held_since: BTreeMap<TopicPartition, GenerationId>,
    /// `true` from a forced seek until it has joined again.
    pub is_fenced: bool,
}

message! { Progress { epoch = 1, previous_epoch = 2, held_since = 3, is_fenced = 4 } }

impl Progress {
    /// Returns the progress of a member for which nothing counts that it did before an epoch.
    pub(crate) fn starting_at(epoch: GenerationId, held: Vec<TopicPartition>) -> Self {
        Self { epoch: Some(epoch), held_since: held.into_iter().map(|at| (at, epoch)).collect(), ..Self::default() }
    }
}
