//! What every call to the leader of a partition has: its head, its rules, and the checks before it is answered.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::forward::Effect;
use highwater_api_core::{Result, Service};
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_relay::NodeCall;
use highwater_broker::queues::QueueError;
use highwater_groups::queue::{GroupId, WorkerId};
use highwater_metadata::SQS_GROUP;
use highwater_types::wire::{DecodeError, Raw, Value};
use highwater_types::{PartitionId, TopicId, message};

use super::older::OlderLeader;
use crate::{Declared, LocalQueue, QueueService};

pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A call that the leader of a partition answers. Its handler is registered as [`AtLeader`].
pub trait LeaderCall: Value + Send + Sync + 'static {
    /// See [`NodeCall::PATH`]. It begins with 2.
    const PATH: &'static [u32];
    const MANNER: Manner;
    /// True if the call shows that a worker without a stream is alive.
    const IS_POLL: bool = false;
    /// False if the caller holds memory, and so must not wait for an election.
    const AWAITS_ELECTION: bool = true;
    /// True if a standby answers it from the queue group that its source has sent, before or after the definition.
    const READS_COPY: bool = false;

    type Reply: Value + Send;

    fn manner(&self) -> Manner {
        Self::MANNER
    }

    /// Each future is boxed by itself, so that a waiting call is small.
    fn answer<'a>(&'a self, leader: &'a Leader<'_>) -> BoxFuture<'a, Result<Self::Reply>>;

    /// Returns the reply to a call that must not go to another node.
    fn reply_unless_local(&self) -> Option<Self::Reply> {
        None
    }

    /// Has a node below feature level 14 answer. A call that needs a later level exists only where every node knows it, so
    /// that node has not introduced itself yet.
    fn ask_older<'a>(&'a self, leader: OlderLeader<'a>) -> BoxFuture<'a, Result<Self::Reply>> {
        Box::pin(async move { Err(leader.unreachable()) })
    }
}

/// What a caller may assume about a call that another node does not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// It may be made again.
    Repeatable,
    /// It changes nothing, and has no time limit.
    Wait,
    /// Its outcome is unknown.
    Change,
}

impl Manner {
    pub(super) const fn effect(self) -> Effect {
        if matches!(self, Self::Change) { Effect::Change } else { Effect::None }
    }

    pub(super) const fn time_limit(self) -> Option<Duration> {
        if matches!(self, Self::Wait) { None } else { Some(CALL_TIMEOUT) }
    }
}

/// The queue and the worker of a call. Level 11 names only the topic.
#[derive(Debug)]
pub struct Head {
    pub(super) topic: TopicId,
    pub(super) partition: PartitionId,
    pub(super) names: Option<(GroupId, WorkerId)>,
    /// Set for a worker without a stream: true if it uses no other partition.
    pub(super) poller: Option<bool>,
}

message! { Head { topic = 1, partition = 3, names = 4, poller = 5 } }

/// A call to a leader as the relay carries it.
pub struct AtLeader<C>(pub(crate) C);

impl<C: Value> Value for AtLeader<C> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        C::decode(raw).map(Self)
    }
}

impl<C: LeaderCall> NodeCall for AtLeader<C> {
    const FORMAT: u8 = 1;
    const PATH: &'static [u32] = C::PATH;

    type Head = Head;
    type Reply = C::Reply;

    fn answer<'a>(&'a self, service: &'a Service, head: &'a Head) -> BoxFuture<'a, Result<C::Reply>> {
        Box::pin(async move { answer(&QueueService::of(service), head, &self.0).await })
    }
}

/// Fails unless this node leads the partition.
pub(super) async fn answer<C: LeaderCall>(service: &QueueService, head: &Head, call: &C) -> Result<C::Reply> {
    let mut leader = Leader::find(service, head, C::READS_COPY)?;
    if let Some(declared) = &leader.declared
        && !leader.reads_copy
    {
        Box::pin(service.declare_group(declared, &leader.queue, leader.replica.partition, |config| config)).await?;
    }
    // All workers of level 11 poll.
    let poller = if leader.is_of_level_11 && C::IS_POLL { Some(false) } else { head.poller };
    if let Some(is_pinned) = poller {
        leader.queue.note_poll(is_pinned);
        leader.is_poll = true;
    }
    call.answer(&leader).await
}

/// The partition that this node leads, as one call sees it.
pub struct Leader<'a> {
    pub service: &'a QueueService,
    pub replica: LocalReplica,
    /// The queue group and the worker of the call.
    pub queue: LocalQueue,
    pub(super) declared: Option<Declared>,
    pub(super) reads_copy: bool,
    pub(super) is_poll: bool,
    pub(super) is_of_level_11: bool,
}

impl<'a> Leader<'a> {
    fn find(service: &'a QueueService, head: &Head, may_read_copy: bool) -> Result<Self> {
        let image = service.router.image();
        // This node may not know a new topic yet, so only the caller can tell that one is deleted.
        let topic = image.topic_by_id(head.topic).ok_or(QueueError::NotLeader { leader: None })?;
        let replica = LocalReplica::find(service, &topic.name, head.partition)?;
        replica.check_leader()?;
        let queue = match head.names.clone() {
            Some((group, worker)) => LocalQueue::new(replica.handle.clone(), group, worker),
            None => LocalQueue::of_node(replica.handle.clone(), SQS_GROUP)?,
        };
        Ok(Self {
            service,
            declared: Declared::of(&image, head.topic, queue.group.as_str()),
            reads_copy: may_read_copy && image.is_on_standby(head.topic),
            is_poll: false,
            is_of_level_11: head.names.is_none(),
            replica,
            queue,
        })
    }
}
