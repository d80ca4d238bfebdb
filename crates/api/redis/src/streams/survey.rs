//! Finds the idle streams of a read that names many, and waits for them, with one call to each node that leads some.
//!
//! A leader confirms only one partition of a call with its majority. So a survey may spare a read some streams, but it does not
//! prove that they are empty. Whatever is in doubt counts as not idle, and the ordinary read then reports any error.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{BoxFuture, join_all};
use highwater_api_core::Result;
use highwater_api_queues::Declared;
use highwater_types::Operation::Read;
use highwater_types::{FeatureLevel, NodeId, PartitionId, RecordId, TopicPartition};

use super::calls::{FindIdle, Interest, WaitForAny, Watch};
use super::{Group, Stream};
use crate::RedisService;

/// What a read wants of one stream.
#[derive(Clone, Copy, Debug)]
pub enum Wanted<'a> {
    /// The entries from an id on.
    Entries(&'a Stream, RecordId),
    /// The new messages of a group. A survey makes the worker an assignee of an idle one, as a read would.
    Messages(&'a Group),
}

/// The streams that had nothing for a read when their leaders were asked.
#[derive(Debug, Default)]
pub struct Survey<'a> {
    /// Their places among the streams of the read.
    idle: BTreeSet<usize>,
    /// The same streams in one list for each leader.
    by_leader: Vec<Vec<Member<'a>>>,
}

#[derive(Debug)]
struct Member<'a> {
    /// Its place among the streams of the read.
    index: usize,
    stream: &'a Stream,
    watch: Watch,
}

impl<'a> Survey<'a> {
    /// Asks about the streams of a read, which has `None` for those that it reads in any case.
    pub async fn of(wanted: Vec<Option<Wanted<'a>>>) -> Self {
        let mut members = BTreeMap::<NodeId, Vec<Member<'a>>>::new();
        for (index, wanted) in wanted.into_iter().enumerate() {
            let Some(member) = wanted.and_then(|wanted| wanted.to_member(index)) else { continue };
            if let Some(leader) = member.stream.service.likely_leader(member.watch.partition) {
                members.entry(leader).or_default().push(member);
            }
        }
        let calls: Vec<_> = members.into_values().map(keep_idle).collect();
        let by_leader = join_all(calls).await;
        let idle = by_leader.iter().flatten().map(|member| member.index).collect();
        Self { idle, by_leader }
    }

    /// Returns whether the stream at this place in the read was idle.
    pub fn is_idle(&self, index: usize) -> bool {
        self.idle.contains(&index)
    }

    pub fn has_idle(&self) -> bool {
        !self.idle.is_empty()
    }

    /// Returns futures of which one resolves when an idle stream may have something. They are cancel-safe.
    pub fn waits(&self) -> impl Iterator<Item = BoxFuture<'_, Result<()>>> {
        self.by_leader.iter().map(|members| Box::pin(wait_for_any(members)) as BoxFuture<'_, _>)
    }
}

impl<'a> Wanted<'a> {
    /// Returns `None` if the stream does not exist, or if a read would be refused.
    fn to_member(self, index: usize) -> Option<Member<'a>> {
        let stream = match self {
            Self::Entries(stream, _) => stream,
            Self::Messages(group) => &group.stream,
        };
        let service = &stream.service;
        if !service.is_at(FeatureLevel::SHARED_QUEUES) {
            return None;
        }
        let (topic, partition) = stream.find_entries().ok()??;
        let interest = match self {
            Self::Entries(_, first) => {
                service.hold_access("read_stream", &stream.access(Read)).ok()?;
                Interest::Entries { first }
            }
            Self::Messages(group) => {
                group.hold_access("receive", Read).ok()?;
                service.check_not_on_standby(topic.id).ok()?;
                if Declared::of(&service.router.image(), topic.id, group.name.as_str()).is_some() {
                    return None;
                }
                service.note_poll(topic.id, group.name.as_str(), group.worker.as_str());
                Interest::Messages { names: (group.name.clone(), group.worker.clone()) }
            }
        };
        let partition = TopicPartition { topic: topic.id, partition: PartitionId::new(partition) };
        Some(Member { index, stream, watch: Watch { partition, interest } })
    }
}

impl RedisService {
    /// Returns the leader of a partition as far as this node knows it, without asking another one.
    fn likely_leader(&self, partition: TopicPartition) -> Option<NodeId> {
        let Some(replica) = self.router.open_partition(partition) else { return self.leaders.get(partition) };
        let leadership = replica.leadership();
        if leadership.serves_writes { Some(self.router.node()) } else { leadership.other_leader() }
    }
}

fn watches(members: &[Member<'_>]) -> Vec<Watch> {
    members.iter().map(|member| member.watch.clone()).collect()
}

/// Asks the leader of the first stream about all of them.
async fn keep_idle(mut members: Vec<Member<'_>>) -> Vec<Member<'_>> {
    let Some(&Member { stream: first, .. }) = members.first() else { return members };
    let call = FindIdle { watches: watches(&members) };
    let Ok(Some(reply)) = first.call(None, call).await else { return Vec::new() };
    let mut results = reply.flags.into_iter();
    members.retain(|_| results.next() == Some(true));
    members
}

async fn wait_for_any(members: &[Member<'_>]) -> Result<()> {
    let Some(&Member { stream: first, .. }) = members.first() else { return std::future::pending().await };
    let call = WaitForAny { watches: watches(members) };
    // A topic that is read under its name may get a second partition, which the next read reports.
    let other_topics: Vec<_> = members.iter().map(|it| it.stream).filter(|it| it.is_other_topic()).collect();
    let is_refused = |_: &_| other_topics.iter().any(|stream| stream.find_entries().is_err());
    let wait = async {
        tokio::select! {
            biased;
            reply = first.call(None, call) => reply.map(drop),
            () = first.service.router.until(is_refused) => Ok(()),
        }
    };
    first.service.while_allowed(wait).await
}
