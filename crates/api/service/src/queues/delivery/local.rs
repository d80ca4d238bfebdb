//! Delivers messages of a partition that this node leads.

use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_broker::partition::PartitionHandle;
use highwater_broker::queues::{OpenStream, QueueError};
use highwater_groups::queue::{AckToken, Acquired, Lease, Outcome, Reason};
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::{Offset, limits};
use tokio::sync::oneshot;

use super::leased::LeasedMessages;
use super::{Channels, Delivery, Event, Grant, Place, Request, SETTLE_MAX, Stopped, places};
use crate::error::Result;
use crate::queues::limits::ANSWER_BYTES;
use crate::queues::outcomes::{TokenOutcome, settle};
use crate::queues::records::{bytes_of, deliver};

/// The time limit for returning messages when a session ends. The rest returns to the queue when its leases expire.
const RETURN_TIMEOUT: Duration = Duration::from_secs(5);

/// The largest message that fits into an answer to a worker, together with the answer's other fields.
const MESSAGE_BYTES_MAX: usize = limits::MESSAGE_BYTES_MAX - 64 * 1024;

/// The maximum number of messages leased in one step.
const LEASES_MAX: usize = 1_000;

/// The messages for a grant.
#[derive(Default)]
struct Acquisition {
    messages: Vec<v1::QueueMessage>,
    tokens: Vec<AckToken>,
    permit: Option<BytePermit>,
    /// Set if there are no messages because the first one has to come from the bucket.
    download: Option<BoxFuture<'static, bool>>,
}

type Results = Vec<(Place, v1::Settled)>;
type Settling = FuturesUnordered<BoxFuture<'static, (u64, Results)>>;

impl Delivery {
    /// Serves the session from the local queue while this node leads the partition.
    pub(super) async fn serve_local(&self, handle: &PartitionHandle, channels: &mut Channels) -> Stopped {
        let mut leadership = handle.leaderships();
        let term = leadership.borrow_and_update().term;
        let mut settling = Settling::new();
        let mut available: Option<oneshot::Receiver<()>> = None;
        let (mut leases_max, mut download) = (LEASES_MAX, None);
        let shutdown = self.service.shutdown.requested();
        tokio::pin!(shutdown);
        let _counted = self.count_worker(handle);
        channels.send(Event::Available).await;
        let stopped = loop {
            tokio::select! {
                biased;
                Some((number, results)) = settling.next(), if !settling.is_empty() => {
                    channels.send_settled(number, results.into_iter()).await;
                }
                () = &mut shutdown => break Stopped::Ended,
                changed = leadership.changed() => {
                    let led = *leadership.borrow_and_update();
                    if changed.is_err() || !led.serves_writes || led.term != term {
                        break Stopped::Lost(QueueError::NotLeader { leader: led.other_leader() }.into());
                    }
                }
                request = channels.requests.recv() => match request {
                    None => break Stopped::Ended,
                    Some(Request::Settle(number, outcomes)) => settling.push(self.settle(handle, number, outcomes)),
                    Some(Request::Cancelled(rejected)) => {
                        for outcomes in channels.outcomes_of_cancel(rejected.as_ref()) {
                            settling.push(self.settle(handle, u64::MAX, outcomes));
                        }
                    }
                    Some(Request::Grant(grant)) => match self.acquire(handle, grant, &mut leases_max).await {
                        Ok(Acquisition { messages, tokens, permit, download: awaited }) => {
                            download = awaited;
                            let is_all = messages.len() >= usize::try_from(grant.messages).unwrap_or(usize::MAX);
                            tokens.into_iter().for_each(|token| channels.leased.insert(token));
                            channels.send_messages(grant.messages, messages, permit).await;
                            if !is_all && download.is_none() {
                                available = handle.queues().available(&self.group, &self.worker).await.ok();
                            }
                        }
                        Err(error) => {
                            channels.send_messages(grant.messages, Vec::new(), None).await;
                            break Stopped::Lost(error);
                        }
                    },
                },
                // Also resolves when another node leads; the next request to the queue reports that.
                () = resolved(&mut available) => channels.send(Event::Available).await,
                () = resolved(&mut download) => channels.send(Event::Available).await,
            }
        };
        while let Some((number, results)) = settling.next().await {
            channels.send_settled(number, results.into_iter()).await;
        }
        // When the leader has changed, this node can return nothing.
        if matches!(stopped, Stopped::Ended) && !self.leaves_messages() {
            let returned = self.return_messages(handle, &channels.leased);
            let _late = tokio::time::timeout(RETURN_TIMEOUT, returned).await;
        }
        stopped
    }

    /// Has the worker counted among those of the queue group.
    fn count_worker(&self, handle: &PartitionHandle) -> Option<OpenStream> {
        let activity = handle.queues().activity();
        if self.is_polling {
            activity.polled(&self.group, &self.worker, self.is_pinned);
            return None;
        }
        Some(activity.open_stream(&self.group, self.is_pinned))
    }

    /// Leases and reads up to the granted number of messages. `leases_max` adapts to the size of the messages, so that
    /// few are leased only to be released again.
    async fn acquire(&self, handle: &PartitionHandle, grant: Grant, leases_max: &mut usize) -> Result<Acquisition> {
        let max = usize::try_from(grant.messages).unwrap_or(usize::MAX).min(*leases_max);
        let leases = self.lease(handle, max).await?;
        if leases.is_empty() {
            return Ok(Acquisition::default());
        }
        let lease_ms = handle.queues().config(&self.group).map_or(0, |config| config.lease_ms);
        let mut tokens: Vec<AckToken> = leases.iter().map(|lease| lease.token).collect();
        // Estimated from the size of earlier messages. Acquired before the records are read, so that nothing holds
        // memory while it waits for more.
        let expected_bytes = leases.len() * (ANSWER_BYTES / *leases_max);
        match self.admitted(handle, leases, lease_ms, expected_bytes).await {
            Ok((mut messages, permit)) => {
                let mut sizes: Vec<usize> = messages.iter().map(bytes_of).collect();
                if sizes.iter().any(|bytes| *bytes > MESSAGE_BYTES_MAX) {
                    self.reject_oversized(handle, &mut messages, &mut tokens).await;
                    sizes.retain(|bytes| *bytes <= MESSAGE_BYTES_MAX);
                }
                let bytes = fit(&mut messages, &sizes, grant, leases_max);
                let permit = self.service.reader_memory().resized(permit, bytes).await?;
                // Messages have the order of their leases. Those that did not fit into the answer are released, and
                // those whose records no longer exist.
                let mut offsets = messages.iter().map(offset_of).peekable();
                let (kept, released) =
                    tokens.into_iter().partition(|token| offsets.next_if_eq(&Some(token.offset)).is_some());
                self.release(handle, released).await;
                Ok(Acquisition { messages, tokens: kept, permit: Some(permit), download: None })
            }
            Err(error) => {
                let awaited = tokens.iter().map(|token| token.offset).min().filter(|_| error.is_of_bucket());
                self.release(handle, tokens).await;
                Ok(Acquisition { download: Some(handle.download(awaited.ok_or(error)?)), ..Acquisition::default() })
            }
        }
    }

    /// Leases up to `max` messages. A single request may not wait for later ones, so it gets none only after the queue
    /// has read its log to the end, which an inspection waits for.
    async fn lease(&self, handle: &PartitionHandle, max: usize) -> Result<Vec<Lease>> {
        let queues = handle.queues();
        let Acquired { leases, .. } = queues.acquire(&self.group, self.worker.clone(), max).await?;
        if leases.is_empty() && self.keeps_messages {
            let ready = queues.inspect(&self.group, |leases, _, _| leases.ready_count()).await?;
            if ready > 0 {
                return Ok(queues.acquire(&self.group, self.worker.clone(), max).await?.leases);
            }
        }
        Ok(leases)
    }

    /// Returns the records of leases, as many as fit into an answer, with a permit for their memory.
    async fn admitted(
        &self,
        handle: &PartitionHandle,
        leases: Vec<Lease>,
        lease_ms: u64,
        expected_bytes: usize,
    ) -> Result<(Vec<v1::QueueMessage>, BytePermit)> {
        let bucket_wait = self.bucket_deadline.saturating_duration_since(self.service.clock.instant());
        let bucket_wait = bucket_wait.min(Duration::from_millis(lease_ms / 2));
        if let Some(first) = leases.iter().map(|lease| lease.offset).min() {
            // The wait holds no memory, because readers of other partitions would then wait for the bucket too.
            handle.fetch_ahead(first, bucket_wait).await;
        }
        let permit = self.service.reader_memory().acquire(expected_bytes).await?;
        let delivered = deliver(handle, &self.topic, self.id.partition, leases, lease_ms).await?;
        if !delivered.compacted.is_empty() {
            let outcomes = delivered.compacted.into_iter().map(|token| (token, Outcome::Vanished)).collect();
            let _results = settle(handle.queues(), &self.group, &self.worker, outcomes).await;
        }
        Ok((delivered.messages, permit))
    }

    /// Rejects messages that are too large to send to any worker; they were stored before sizes were checked.
    async fn reject_oversized(
        &self,
        handle: &PartitionHandle,
        messages: &mut Vec<v1::QueueMessage>,
        tokens: &mut Vec<AckToken>,
    ) {
        let mut rejected = Vec::new();
        for message in messages.extract_if(.., |message| bytes_of(message) > MESSAGE_BYTES_MAX) {
            let bytes = bytes_of(&message);
            let reason = format!("message of {bytes} bytes exceeds the limit of {MESSAGE_BYTES_MAX} bytes for workers");
            let token = tokens.extract_if(.., |token| offset_of(&message) == Some(token.offset));
            rejected.extend(token.map(|token| (token, Outcome::Reject { reason: Reason::new(&reason) })));
        }
        let _results = settle(handle.queues(), &self.group, &self.worker, rejected).await;
    }

    fn settle(
        &self,
        handle: &PartitionHandle,
        number: u64,
        outcomes: Vec<TokenOutcome>,
    ) -> BoxFuture<'static, (u64, Results)> {
        let (queues, group, worker) = (handle.queues().clone(), self.group.clone(), self.worker.clone());
        let places = places(&outcomes);
        let (service, at) = (self.service.clone(), self.id);
        Box::pin(async move {
            let results = service.settle_reported(at, &queues, &group, &worker, &outcomes).await;
            (number, places.into_iter().zip(results).collect())
        })
    }

    /// Returns the messages of a disconnected worker to the queue.
    async fn return_messages(&self, handle: &PartitionHandle, leased: &LeasedMessages) {
        let outcome = Outcome::Lost { reason: Reason::new("the worker's connection ended") };
        let mut tokens = leased.tokens().peekable();
        while tokens.peek().is_some() {
            let some = tokens.by_ref().take(SETTLE_MAX).map(|token| (token, outcome.clone()));
            let _results = settle(handle.queues(), &self.group, &self.worker, some.collect()).await;
        }
    }

    async fn release(&self, handle: &PartitionHandle, tokens: Vec<AckToken>) {
        if !tokens.is_empty() {
            let outcomes = tokens.into_iter().map(|token| (token, Outcome::Unsent)).collect();
            let _results = settle(handle.queues(), &self.group, &self.worker, outcomes).await;
        }
    }
}

/// Keeps the first messages, as many as the grant allows, and returns their total size.
fn fit(messages: &mut Vec<v1::QueueMessage>, sizes: &[usize], grant: Grant, leases_max: &mut usize) -> usize {
    let bytes: usize = sizes.iter().sum();
    *leases_max = (ANSWER_BYTES / (bytes / sizes.len().max(1)).max(1)).clamp(1, LEASES_MAX);
    messages.truncate(grant.fitting(sizes.iter().copied()));
    sizes.iter().take(messages.len()).sum()
}

fn offset_of(message: &v1::QueueMessage) -> Option<Offset> {
    Offset::from_wire(message.record.as_ref()?.offset)
}

/// Waits for a future, if there is one, and then removes it.
async fn resolved(awaited: &mut Option<impl Future + Unpin>) {
    match awaited {
        Some(future) => drop(future.await),
        None => std::future::pending().await,
    }
    *awaited = None;
}
