//! A feed: the task that reads one partition for a member, from this node or the partition's leader, while the
//! partition is assigned to the member.
//!
//! Invariants:
//! - A feed reads only while the member has credit, and charges what it has read before it reads on, so it holds at
//!   most one answer that waits for credit.
//! - Nothing is sent that was read before a seek or a pause: each feed has a serial number, and the items of an older
//!   feed are dropped.
//! - A feed ends when it is dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use highwater_api_core::answers::Answer;
use highwater_api_core::convert::END;
use highwater_api_core::error::ApiError;
use highwater_api_core::traces::Delivered;
use highwater_groups::consumer::GroupId;
use highwater_proto::v1;
use highwater_proto::v1::session_response::Kind;
use highwater_types::{ErrorCode, Offset, TopicName, TopicPartition};
use tokio::sync::{Notify, mpsc};
use tokio_util::task::AbortOnDropHandle;

use super::open::Reading;
use crate::GroupService;

/// The longest time that one read waits for records before it is repeated.
const WAIT_MS: u32 = 30_000;
/// The longest time that a feed relies on the local replica for news of records before it queries the leader.
const NEWS_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after an error that may pass.
const RETRY: Duration = Duration::from_millis(200);

/// Bytes that may be sent, over all feeds of a member. Negative by the amount that the last answers exceeded it.
#[derive(Debug, Default)]
pub(super) struct Credit {
    bytes: AtomicI64,
    more: Notify,
}

/// Credit taken for records that are on their way to the client. It is returned if they are dropped instead.
#[derive(Debug)]
pub(super) struct Charge {
    credit: Arc<Credit>,
    bytes: u64,
}

impl Credit {
    pub(super) fn give(&self, bytes: u64) {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        // The sum saturates, whatever a client grants.
        let added = self.bytes.fetch_update(Ordering::AcqRel, Ordering::Acquire, |had| Some(had.saturating_add(bytes)));
        if added.is_ok_and(|had| had <= 0) {
            self.more.notify_waiters();
        }
    }

    /// Waits until credit is left, and returns the amount.
    async fn some(&self) -> u32 {
        let there = self.once_some(|had| had).await;
        u32::try_from(there).unwrap_or(u32::MAX)
    }

    /// Waits until credit is left, and takes `bytes`, even if that is more than is left.
    async fn charge(self: &Arc<Self>, bytes: usize) -> Charge {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        self.once_some(|had| had.saturating_sub(bytes)).await;
        Charge { credit: Arc::clone(self), bytes: bytes.unsigned_abs() }
    }

    /// Waits until credit is left, replaces the amount by the result of `left`, and returns the old amount.
    async fn once_some(&self, left: impl Fn(i64) -> i64) -> i64 {
        loop {
            let more = self.more.notified();
            tokio::pin!(more);
            // Registers before the check, so that no notification between the two is missed.
            more.as_mut().enable();
            let taken = |had| (had > 0).then(|| left(had));
            if let Ok(had) = self.bytes.fetch_update(Ordering::AcqRel, Ordering::Acquire, taken) {
                return had;
            }
            more.await;
        }
    }
}

impl Charge {
    /// Keeps the credit taken, because the records go to the client.
    pub(super) fn spend(mut self) {
        self.bytes = 0;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if self.bytes > 0 {
            self.credit.give(self.bytes);
        }
    }
}

/// A message from a feed to its member.
#[derive(Debug)]
pub(super) struct Item {
    pub(super) at: TopicPartition,
    pub(super) serial: u64,
    pub(super) content: Content,
}

#[derive(Debug)]
pub(super) enum Content {
    /// Records, as a message for the member.
    Records { answer: Answer<v1::SessionResponse>, charge: Charge, next: Offset, end: Offset },
    /// The partition cannot be read at that offset; the feed has ended. The member's reset policy may name an offset to
    /// continue at.
    Failed { error: ApiError, reset_to: Option<Offset> },
}

/// The partition that a feed reads, and how.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) service: GroupService,
    pub(super) group: GroupId,
    pub(super) at: TopicPartition,
    pub(super) topic: TopicName,
    pub(super) from: Offset,
    pub(super) reading: Reading,
    pub(super) serial: u64,
    pub(super) credit: Arc<Credit>,
    pub(super) items: mpsc::Sender<Item>,
}

/// A running feed; dropping it stops the task.
#[derive(Debug)]
pub(super) struct Feed {
    _task: AbortOnDropHandle<()>,
}

impl Feed {
    pub(super) fn start(source: Source) -> Self {
        Self { _task: AbortOnDropHandle::new(tokio::spawn(source.run())) }
    }
}

impl Source {
    async fn run(mut self) {
        loop {
            let credit = self.credit.some().await;
            let Some(content) = self.next(credit).await else { continue };
            let is_over = matches!(content, Content::Failed { .. });
            let item = Item { at: self.at, serial: self.serial, content };
            if self.items.send(item).await.is_err() || is_over {
                return;
            }
        }
    }

    /// Reads the next records; `None` when none arrived in time or the read has to be repeated.
    async fn next(&mut self, credit: u32) -> Option<Content> {
        let Reading { form, bytes_max, may_follow, .. } = self.reading;
        // Many partitions are idle, and a read that waits at another node occupies a forwarding slot there.
        let waits_here = !may_follow && self.wait_for_news().await;
        let request = v1::ReadRequest {
            topic: self.topic.to_string(),
            partition: self.at.partition.get(),
            from: Some(v1::Position { at: Some(v1::position::At::Offset(self.from.to_wire())) }),
            form: form.into(),
            bytes_max: bytes_max.min(credit),
            bytes_min: 1,
            wait_ms_max: if waits_here { 0 } else { WAIT_MS },
            may_follow,
            topic_id: String::new(),
        };
        let fetched = match self.service.fetch(&request, true).await {
            Ok(fetched) => fetched,
            Err(error) if passes(&error) || (may_follow && is_ahead(&error, self.from)) => {
                let topic = &self.topic;
                let partition = self.at.partition;
                tracing::debug!(%topic, %partition, failure = %error, "cannot read; retrying");
                tokio::time::sleep(RETRY).await;
                return None;
            }
            Err(error) => return self.failed(error).await,
        };
        if fetched.next_offset <= self.from {
            return None;
        }
        let charge = tokio::select! {
            // Other feeds may have used up the credit in the meantime.
            charge = self.credit.charge(fetched.bytes) => charge,
            // Records that wait for credit release their memory when another reader needs it, and are read again.
            () = async { self.service.reader_memory().wanted().await }, if fetched.answer.permit.is_some() => return None,
        };
        let Answer { message: read, permit, has_log_slices } = fetched.answer;
        let next = fetched.next_offset;
        let end = Offset::from_wire(read.high_watermark);
        self.from = next;
        let topic = self.topic.to_string();
        let partition = self.at.partition.get();
        self.service.tracer().deliver((&topic, partition), Some(self.group.as_str()), Delivered::Answer(&read));
        let kind = Kind::Records(v1::SessionRecords { topic, partition, read: Some(read) });
        let message = v1::SessionResponse { kind: Some(kind) };
        let answer = Answer { message, permit, has_log_slices };
        Some(Content::Records { answer, charge, next, end: end.unwrap_or(next).max(next) })
    }

    /// Applies the reset policy to an offset that is out of range. Returns `None` if the read has to be repeated.
    async fn failed(&self, error: ApiError) -> Option<Content> {
        let valid = error.valid.filter(|_| error.code == ErrorCode::OffsetOutOfRange);
        let reset_to = match (valid, self.reading.reset) {
            (None, _) | (_, v1::OffsetReset::Error) => None,
            (Some(valid), v1::OffsetReset::Earliest | v1::OffsetReset::Unspecified) => Some(valid.start),
            // The end of the valid range may lie inside a transaction.
            (Some(_), v1::OffsetReset::Latest) => {
                let Ok(found) = self.service.offsets_at(self.topic.as_str(), [self.at.partition.get()], END).await
                else {
                    tokio::time::sleep(RETRY).await;
                    return None;
                };
                found.first().and_then(|found| Offset::from_wire(found.offset))
            }
        };
        Some(Content::Failed { error, reset_to })
    }

    /// Waits until a local follower knows of newer records, or until a timeout, because the follower may be cut off.
    /// Returns `false` at once if this node has no follower of the partition.
    async fn wait_for_news(&self) -> bool {
        let Some(replica) =
            self.service.router.open_partition(self.at).filter(|replica| !replica.leadership().is_leader)
        else {
            return false;
        };
        let mut committed = replica.committed();
        // A replica that closes also ends the wait: then the leader has to be queried.
        let _news = tokio::time::timeout(NEWS_TIMEOUT, committed.wait_for(|committed| *committed > self.from)).await;
        true
    }
}

/// Returns whether the replica is not yet as far as `from`. Committed records are never taken back, so it will be.
fn is_ahead(error: &ApiError, from: Offset) -> bool {
    error.code == ErrorCode::OffsetOutOfRange && error.valid.is_some_and(|valid| from > valid.end)
}

/// Returns whether the read can be retried without telling the member: the leader changes, or the topic was deleted and
/// its partitions will be revoked.
fn passes(error: &ApiError) -> bool {
    error.code.is_retryable() || matches!(error.code, ErrorCode::UnknownTopic | ErrorCode::UnknownPartition)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn feeds_wait_for_credit_and_what_is_not_sent_gives_it_back() {
        let credit = Arc::new(Credit::default());
        assert!(credit.some().now_or_never().is_none());
        credit.give(10);
        assert_eq!(credit.some().now_or_never(), Some(10));
        let sent = credit.charge(25).now_or_never().unwrap();
        assert!(credit.some().now_or_never().is_none(), "no read starts while the credit is used up");
        assert!(credit.charge(1).now_or_never().is_none());
        sent.spend();
        credit.give(20);
        let dropped = credit.charge(5).now_or_never().unwrap();
        assert!(credit.some().now_or_never().is_none());
        drop(dropped);
        assert_eq!(credit.some().now_or_never(), Some(5));
        credit.give(u64::MAX);
        assert!(credit.some().now_or_never().is_some());
    }
}
