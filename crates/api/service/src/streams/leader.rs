//! What the leader of a stream does for a call.
//!
//! Invariant: an answer that rests on no record of its own leaves only after a majority has confirmed this leader.

mod delete;
mod expiry;
mod groups;
mod log;
mod survey;
mod sweep;
mod trim;
mod values;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_types::RecordId;

pub(super) use self::delete::erase;
pub(crate) use self::delete::keep_last_id;
pub(super) use self::log::{ADDED_NOTE, Log};
use super::calls::{Additions, Span, Summary};
use super::turns::{Subject, Turn};
use super::{Ids, StreamCall, StreamReply};
use crate::forward::is_not_led;
use crate::local_replica::LocalReplica;
use crate::queues::{LocalQueue, Proto};
use crate::{ApiError, Result, Service};

/// The longest time for which a call waits. Its caller looks again afterwards.
const WAIT_MAX: Duration = Duration::from_secs(60);

struct Leader<'a> {
    service: &'a Service,
    replica: &'a LocalReplica,
    /// The queue group and the worker of the call, if it has named any.
    queue: &'a LocalQueue,
}

pub(crate) async fn answer(
    service: &Service,
    replica: &LocalReplica,
    queue: &LocalQueue,
    call: &StreamCall,
) -> Result<StreamReply> {
    let leader = Leader { service, replica, queue };
    let now = service.clock.times().for_expiry(replica.topic.created_at);
    if expiry::is_due(&replica.handle.notes(), now) {
        Box::pin(expiry::delete(service, replica, now)).await?;
    }
    if call.only_reads() {
        queue.confirm_leader().await?;
    }
    let _turn = leader.turn(call).await;
    Ok(StreamReply { ids: leader.log().ids, ..leader.answer(call).await? })
}

impl Leader<'_> {
    /// A group is moved alone, because a delivery or an ack of its old state would otherwise count in the new one.
    async fn turn(&self, call: &StreamCall) -> Option<Turn<'_>> {
        let is_alone = match call {
            StreamCall::Place { creates: false, .. } => true,
            StreamCall::Take(_)
            | StreamCall::Ack { .. }
            | StreamCall::Delete { acks: true, .. }
            | StreamCall::Transfer { .. }
            | StreamCall::Dismiss {} => false,
            _ => return None,
        };
        let subject = Subject::Group(self.replica.topic.id, self.queue.group.clone());
        Some(self.service.appenders.turns.take(subject, is_alone).await)
    }

    /// Each future is boxed by itself, so that a waiting call is small.
    fn answer<'a>(&'a self, call: &'a StreamCall) -> BoxFuture<'a, Result<StreamReply>> {
        match call {
            StreamCall::Add(additions) => Box::pin(self.add(additions)),
            StreamCall::Read(span) => Box::pin(self.read(*span)),
            StreamCall::Wait { first } => Box::pin(self.waiting(self.log().until_record(*first, None))),
            StreamCall::Length {} => Box::pin(async { Ok(StreamReply::counted(self.log().length())) }),
            StreamCall::Describe { has_ends } => Box::pin(self.describe(*has_ends)),
            StreamCall::Delete { ids, references, acks } => Box::pin(self.delete(ids, *references, *acks)),
            StreamCall::Trim(trim) => Box::pin(async {
                self.queue.confirm_leader().await?;
                trim::trim(self.service, self.replica, *trim).await.map(StreamReply::counted)
            }),
            StreamCall::SetLast(last) => Box::pin(async {
                Ok(StreamReply {
                    refused: self.service.set_last_id(self.replica, *last).await?,
                    ..StreamReply::default()
                })
            }),
            StreamCall::Expire { at, conditions } => Box::pin(self.expire(*at, conditions)),
            StreamCall::Place { after, messages_before, creates, creator } => {
                Box::pin(self.place(*after, *messages_before, creates.then_some(*creator)))
            }
            StreamCall::DeleteGroup {} => {
                Box::pin(async { self.queue.delete().await.map(|()| StreamReply::default()) })
            }
            StreamCall::Groups {} => Box::pin(self.groups()),
            StreamCall::Take(take) => Box::pin(self.take(*take)),
            StreamCall::WaitForMessage {} => {
                Box::pin(self.waiting(async { self.queue.next_ready().await?.await.map(drop).or(Ok(())) }))
            }
            StreamCall::Ack { ids } => {
                Box::pin(async { Ok(StreamReply { results: self.ack(ids).await?, ..StreamReply::default() }) })
            }
            StreamCall::Transfer { transfer, is_forced } => Box::pin(self.transfer(transfer, *is_forced)),
            StreamCall::Fetch { offsets } => Box::pin(self.fetch(offsets)),
            StreamCall::Pending { span, assignee, idle_ms_min, has_assignees } => {
                Box::pin(self.pending(*span, assignee.clone(), *idle_ms_min, *has_assignees))
            }
            StreamCall::AddAssignee {} => Box::pin(self.add_assignee()),
            StreamCall::Dismiss {} => Box::pin(self.dismiss()),
            StreamCall::Value(call) => Box::pin(self.value(call)),
            StreamCall::Survey { watches } => Box::pin(survey::survey(self.service, watches)),
            StreamCall::WaitForAny { watches } => Box::pin(survey::wait_for_any(self.service, watches)),
            StreamCall::Size {} => Box::pin(async { Ok(StreamReply::counted(self.replica.handle.size_bytes())) }),
        }
    }

    fn log(&self) -> Log<'_> {
        Log { partition: &self.replica.handle, ids: Ids::of_topic(&self.replica.topic) }
    }

    async fn add(&self, additions: &Arc<Additions>) -> Result<StreamReply> {
        let (added, failure) = self.service.add_entries(self.replica, Arc::clone(additions)).await?;
        // The caller repeats a call that fails, so it may only fail if it has stored nothing.
        if let Some(error) = failure.as_ref().filter(|error| added.is_empty() && is_not_led(error)) {
            return Err(error.clone());
        }
        if let Some(trim) = additions.trim.filter(|_| added.iter().any(|it| matches!(it, super::Added::Stored(_)))) {
            // The entries are stored in any case, and the next trim catches up.
            let _not_led = Box::pin(trim::after_add(self.service, self.replica, trim)).await;
        }
        let failure = failure.map(|error| Proto(crate::forward::retry_here(error).to_message()));
        Ok(StreamReply { added, failure, ..StreamReply::default() })
    }

    async fn read(&self, span: Span) -> Result<StreamReply> {
        let (records, has_more) = self.log().page(span).await?;
        Ok(StreamReply { records: records.into_iter().map(Proto).collect(), has_more, ..StreamReply::default() })
    }

    async fn describe(&self, has_ends: bool) -> Result<StreamReply> {
        let (log, mut records) = (self.log(), Vec::new());
        for is_reversed in [false, true].into_iter().filter(|_| has_ends) {
            let (found, _) = log.page(Span { is_reversed, ..Span::from(RecordId::MIN, 1) }).await?;
            records.extend(found.into_iter().map(Proto));
        }
        let summary = Summary {
            last_id: log.last_id(false).await?,
            length: log.length(),
            deleted_id: log.partition.erased().deleted_id(),
            entries_added: log.entries_added(),
            groups: self.queue.siblings().len(),
            expires_at: expiry::time_in(&log.partition.notes()),
            at: self.service.clock.now(),
        };
        Ok(StreamReply { summary: Some(summary), records, ..StreamReply::default() })
    }

    /// Waits for something, but not beyond the term. The caller's next call finds the next leader.
    async fn waiting(&self, event: impl Future<Output = Result<()>>) -> Result<StreamReply> {
        let mut leaderships = self.replica.handle.leaderships();
        tokio::select! {
            biased;
            () = self.service.shutdown.requested() => return Err(ApiError::shutting_down()),
            _ = leaderships.wait_for(|led| !led.serves_writes) => {}
            ended = tokio::time::timeout(WAIT_MAX, event) => ended.unwrap_or(Ok(()))?,
        }
        Ok(StreamReply::default())
    }
}
