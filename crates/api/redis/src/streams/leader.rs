//! What the leader of a stream does for a call.
//!
//! Invariant: an answer that rests on no record of its own leaves only after a majority has confirmed this leader.

mod additions;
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

use highwater_api_core::forward::{is_not_led, retry_here};
use highwater_api_core::{ApiError, Result};
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_log::stream_topics::Ids;
use highwater_api_queues as queues;
use highwater_api_queues::LocalQueue;
use highwater_api_relay::Proto;
use highwater_proto::v1;
use highwater_types::RecordId;

pub(super) use self::delete::erase;
pub(crate) use self::delete::keep_last_id;
pub(super) use self::log::{ADDED_NOTE, Log};
use super::calls::{
    Add, AddReply, Counted, Describe, DescribeReply, Length, LogSize, Page, ReadPage, ReadReply, SetLastReply,
    StreamCall, WaitForEntry,
};
use super::turns::{Subject, Turn};
use super::{Added, LastId, Span, Summary, Trim};
use crate::RedisService;

/// The longest time for which a call waits. Its caller looks again afterwards.
const WAIT_MAX: Duration = Duration::from_secs(60);

pub(super) struct Leader<'a> {
    service: &'a RedisService,
    pub(crate) replica: &'a LocalReplica,
    /// The queue group and the worker of the call, if it has named any.
    pub(crate) queue: &'a LocalQueue,
}

pub(super) async fn answer<C: StreamCall>(of_queue: &queues::Leader<'_>, call: &C) -> Result<C::Reply> {
    let service = &RedisService::of(of_queue.service);
    let leader = Leader { service, replica: &of_queue.replica, queue: &of_queue.queue };
    leader.prepare(C::RULES.action.only_reads()).await?;
    call.answer(&leader).await
}

impl Leader<'_> {
    /// Fails if the stream has expired.
    async fn prepare(&self, only_reads: bool) -> Result<()> {
        // A set that still lacks members may seem unused.
        let may_expire = !self.replica.topic.settings.stores_values() || self.add_lacking().await?;
        let now = self.service.clock.times().for_expiry(self.replica.topic.created_at);
        if may_expire && expiry::is_due(&self.replica.handle.notes(), now) {
            Box::pin(expiry::delete(self.service, self.replica, now)).await?;
        }
        if only_reads {
            self.queue.confirm_leader().await?;
        }
        Ok(())
    }

    /// Waits until the group is not being moved, and keeps it from that.
    async fn share_group(&self) -> Turn<'_> {
        self.turn(false).await
    }

    /// A group is moved alone, because a delivery or an ack of its old state would otherwise count in the new one.
    async fn own_group(&self) -> Turn<'_> {
        self.turn(true).await
    }

    async fn turn(&self, is_alone: bool) -> Turn<'_> {
        let subject = Subject::Group(self.replica.topic.id, self.queue.group.clone());
        self.service.state().stream_writers.turns.take(subject, is_alone).await
    }

    fn log(&self) -> Log<'_> {
        Log { partition: &self.replica.handle, ids: Ids::of_topic(&self.replica.topic) }
    }

    fn page_of(&self, records: impl IntoIterator<Item = v1::Record>) -> Page {
        Page { records: records.into_iter().map(Proto).collect(), ids: self.log().ids }
    }

    pub(super) async fn add(&self, Add { additions }: &Add) -> Result<AddReply> {
        let (added, failure) = self.service.add_entries(self.replica, Arc::clone(additions)).await?;
        // The caller repeats a call that fails, so it may only fail if it has stored nothing.
        if let Some(error) = &failure
            && added.is_empty()
            && is_not_led(error)
        {
            return Err(error.clone());
        }
        if let Some(trim) = additions.trim
            && added.iter().any(|one| matches!(one, Added::Stored(_)))
        {
            // The entries are stored in any case, and the next trim catches up.
            let _not_led = Box::pin(trim::after_add(self.service, self.replica, trim)).await;
        }
        if self.replica.topic.settings.stores_values() {
            additions::after_record(self.service, self.replica);
        }
        let failure = failure.map(|error| Proto(retry_here(error).to_message()));
        Ok(AddReply { added, failure })
    }

    pub(super) async fn read(&self, call: &ReadPage) -> Result<ReadReply> {
        let (records, has_more) = self.log().page(call.span).await?;
        Ok(ReadReply { page: self.page_of(records), has_more })
    }

    pub(super) async fn wait_for_entry(&self, call: &WaitForEntry) -> Result<()> {
        self.waiting(self.log().until_record(call.first, None)).await
    }

    pub(super) async fn length(&self, _: &Length) -> Result<Counted> {
        Ok(Counted { count: self.log().length() })
    }

    pub(super) async fn log_size(&self, _: &LogSize) -> Result<Counted> {
        Ok(Counted { count: self.replica.handle.size_bytes() })
    }

    pub(super) async fn trim(&self, call: &Trim) -> Result<Counted> {
        self.queue.confirm_leader().await?;
        Ok(Counted { count: trim::trim(self.service, self.replica, *call).await? })
    }

    pub(super) async fn set_last(&self, last: &LastId) -> Result<SetLastReply> {
        Ok(SetLastReply { refused: self.service.set_last_id(self.replica, *last).await? })
    }

    pub(super) async fn describe(&self, call: &Describe) -> Result<DescribeReply> {
        let log = self.log();
        let mut ends = Vec::new();
        if call.has_ends {
            for is_reversed in [false, true] {
                let (found, _) = log.page(Span { is_reversed, ..Span::from(RecordId::MIN, 1) }).await?;
                ends.extend(found);
            }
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
        Ok(DescribeReply { summary, ends: self.page_of(ends) })
    }

    /// Waits for something, but not beyond the term. The caller's next call finds the next leader.
    async fn waiting(&self, event: impl Future<Output = Result<()>>) -> Result<()> {
        let mut leaderships = self.replica.handle.leaderships();
        tokio::select! {
            biased;
            () = self.service.shutdown.requested() => return Err(ApiError::shutting_down()),
            _ = leaderships.wait_for(|led| !led.serves_writes) => {}
            ended = tokio::time::timeout(WAIT_MAX, event) => ended.unwrap_or(Ok(()))?,
        }
        Ok(())
    }
}
