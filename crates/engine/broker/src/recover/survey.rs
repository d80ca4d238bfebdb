//! The survey of a node: its metadata, and where each of its logs ends. The nodes that are left exchange these as files.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_storage::{LogKey, Starts, starts};
use highwater_tier::sealed;
use highwater_types::{ClusterId, EntryId, NodeId, TopicPartition, message, wire};

use super::examine::{Condition, Depth};
use super::scan::Scan;
use super::{RecoverError, StoppedNode, partition_of};
use crate::raft::offline;

const FORMAT: u8 = 1;

/// What a stopped node has. It includes the secrets of the metadata.
#[derive(Clone, PartialEq, Eq)]
pub struct Survey {
    pub(super) cluster: ClusterId,
    pub(super) node: NodeId,
    /// The number of the node's last start.
    pub(super) start: u64,
    pub(super) image: Bytes,
    pub(super) logs: BTreeMap<TopicPartition, LogSurvey>,
}

message! { Survey { cluster = 1, node = 2, start = 3, image = 4, logs = 5 } }

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LogSurvey {
    /// The term and the index of the last entry.
    pub(super) last: Option<(u64, u64)>,
    /// The term of the vote.
    pub(super) term: u64,
    pub(super) voters: Vec<NodeId>,
    /// The next voters while the members change, and otherwise the same.
    pub(super) incoming: Vec<NodeId>,
    pub(super) is_damaged: bool,
    /// Set if the log has everything that its replica has acknowledged.
    pub(super) is_complete: bool,
}

message! { LogSurvey { last = 1, term = 2, voters = 3, incoming = 4, is_damaged = 5, is_complete = 6 } }

impl Survey {
    /// Returns the content of its file.
    pub fn to_bytes(&self) -> Vec<u8> {
        sealed::encode(FORMAT, self).concat()
    }

    /// Reads the content of a file.
    ///
    /// # Errors
    /// When it is no survey, or a damaged one.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, wire::DecodeError> {
        sealed::decode(FORMAT, bytes)
    }
}

impl StoppedNode {
    /// Describes what this node has.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn survey(&self) -> Result<Survey, RecoverError> {
        let logs = self.data.logs()?.into_iter().map(|key| Ok((partition_of(key), self.survey_log(key)?)));
        let (cluster, node, image) = (self.identity.cluster, self.identity.node, self.image.to_bytes());
        Ok(Survey { cluster, node, start: self.last_start()?, image, logs: logs.collect::<Result<_, RecoverError>>()? })
    }

    pub(super) fn survey_log(&self, key: LogKey) -> Result<LogSurvey, RecoverError> {
        let (last, membership, log) = match self.examine(key, Depth::Start)? {
            Condition::Intact(log) => (log.state().last, log.membership(), Some(log)),
            Condition::Damaged(_) => Scan::of(&self.data, key).map(|scan| (scan.last, scan.membership, None))?,
        };
        let sets = membership.map(|(_, payload)| offline::voters(payload)).transpose()?.unwrap_or_default();
        // The only voter skips by itself what a power loss has taken.
        let is_alone = sets == [[self.identity.node]];
        Ok(LogSurvey {
            last: last.map(|EntryId { term, index }| (term.get(), index.get())),
            term: offline::term(&self.data, key)?.get(),
            voters: sets.first().cloned().unwrap_or_default(),
            incoming: sets.last().cloned().unwrap_or_default(),
            is_damaged: log.is_none(),
            is_complete: log.is_some_and(|log| !log.is_recovering() && (is_alone || log.lost_below().is_none())),
        })
    }

    pub(super) fn starts(&self) -> Result<Starts, RecoverError> {
        Ok(starts::read(&**self.data.disk(), self.data.path())?.map(|saved| saved.starts).unwrap_or_default())
    }

    pub(super) fn last_start(&self) -> Result<u64, RecoverError> {
        Ok(self.starts()?.newest().map_or(0, |start| start.number))
    }
}
