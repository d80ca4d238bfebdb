//! The one way into the log of a stream: a task at its leader that gives every record its time or its id, and joins the entries
//! of all clients into batches. It runs while there are additions.
//!
//! Invariants:
//! - Ids ascend with the offsets, also for the batches of other protocols. A batch is stored only in the term in which the log was
//!   read for it.
//! - After a failure, nothing is judged until all that is in the log is committed, and the last id was read again.

mod batches;
mod order;
mod task;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Result, locked};
use highwater_api_log::LogService;
use highwater_api_log::appender::{Task, Tasks};
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_log::stream_topics::{Foreign, StreamOrder};
use highwater_broker::partition::{AppendTicket, PartitionHandle};
use highwater_types::{Timestamp, TopicId};
use tokio::sync::oneshot;

use self::batches::Slot;
use self::task::StreamWriter;
use super::calls::Additions;
use super::leader::Log;
use super::turns::Turns;
use super::{Added, LastId, Refused, Trim};
use crate::RedisService;

/// The tasks of this node, the streams that it trims in the background, and the turns of its calls.
#[derive(Debug, Default)]
pub(crate) struct Writers {
    tasks: Tasks<Job>,
    /// Each with the trim that an addition has asked for since.
    trimming: Mutex<BTreeMap<TopicId, Option<Trim>>>,
    pub(super) turns: Turns,
}

#[derive(Debug)]
struct Job {
    replica: LocalReplica,
    work: Work,
}

#[derive(Debug)]
enum Work {
    Entries(Arc<Additions>, oneshot::Sender<Result<Vec<Slot>>>),
    Foreign(Box<Foreign>, oneshot::Sender<Result<(AppendTicket, Timestamp)>>),
    SetLast(LastId, oneshot::Sender<Result<Option<Refused>>>),
}

impl Writers {
    /// Returns whether the caller has to trim the stream, because nobody else does.
    pub(super) fn begin_trim(&self, topic: TopicId, trim: Trim) -> bool {
        locked(&self.trimming).entry(topic).and_modify(|asked| *asked = Some(trim)).or_default().is_none()
    }

    /// Returns the caller's next trim: one that was asked for in the meantime, or else the `unfinished` one.
    pub(super) fn next_trim(&self, topic: TopicId, unfinished: Option<Trim>) -> Option<Trim> {
        let mut trimming = locked(&self.trimming);
        let next = trimming.remove(&topic).flatten().or(unfinished)?;
        trimming.insert(topic, None);
        Some(next)
    }
}

impl RedisService {
    /// Returns the outcomes of the first entries, and the reason why there are none for the others.
    pub(super) async fn add_entries(
        &self,
        replica: &LocalReplica,
        additions: Arc<Additions>,
    ) -> Result<(Vec<Added>, Option<ApiError>)> {
        let slots = self.ask_writer(replica, |reply| Work::Entries(additions, reply)).await?;
        let mut added = Vec::with_capacity(slots.len());
        for (index, slot) in slots.iter().enumerate() {
            match slot.outcome() {
                Ok(Ok(outcome)) => added.push(outcome),
                Ok(Err(original)) => added.push(Box::pin(Log::of_stream(&replica.handle).original(original)).await),
                Err(error) if slots.iter().skip(index).any(Slot::is_stored) => {
                    return Ok((
                        added,
                        Some(highwater_api_core::forward::done_in_part("some of the entries are stored", &error)),
                    ));
                }
                Err(error) => return Ok((added, Some(error))),
            }
        }
        Ok((added, None))
    }

    pub(super) async fn set_last_id(&self, replica: &LocalReplica, last: LastId) -> Result<Option<Refused>> {
        self.ask_writer(replica, |reply| Work::SetLast(last, reply)).await
    }

    async fn ask_writer<T>(
        &self,
        replica: &LocalReplica,
        work: impl FnOnce(oneshot::Sender<Result<T>>) -> Work,
    ) -> Result<T> {
        replica.check_writable()?;
        let (reply, answer) = oneshot::channel();
        let start = |task: Task<Job>| {
            let run = task.run(LogService::as_node(self), StreamWriter::new(self.as_node()));
            self.shutdown.spawn(self.router.scope_of(replica.id()).run(run));
        };
        self.state()
            .stream_writers
            .tasks
            .send(replica.id(), Job { replica: replica.clone(), work: work(reply) }, start)
            .await;
        answer.await.map_err(|_| highwater_broker::partition::AppendError::OutcomeUnknown)?
    }
}

/// Takes the changes that other protocols make to streams.
#[derive(Debug)]
pub struct Order;

impl StreamOrder for Order {
    fn append<'a>(
        &self,
        service: &'a LogService,
        replica: &'a LocalReplica,
        batch: Foreign,
    ) -> BoxFuture<'a, Result<(AppendTicket, Timestamp)>> {
        Box::pin(async move {
            RedisService::of(service).ask_writer(replica, |reply| Work::Foreign(Box::new(batch), reply)).await
        })
    }

    fn keep_last_id<'a>(&self, partition: &'a PartitionHandle) -> BoxFuture<'a, Result<()>> {
        Box::pin(super::leader::keep_last_id(partition))
    }
}
