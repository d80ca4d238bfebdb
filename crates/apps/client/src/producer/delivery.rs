//! The result of a record: the future that the caller holds, and the promise that the batch holds.
//!
//! All records of a batch share one state; a record's future is a reference to that state and an index.
//!
//! Invariant: a [`Promise`] is settled exactly once, at the latest when it is dropped, and then releases its memory.

use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll, Waker};

use highwater_types::{Offset, PartitionId, Timestamp, TopicId, TopicName};
use tokio::sync::Semaphore;

use super::error::ProduceError;
use crate::telemetry::{BatchSpans, SendSpan};
use crate::topic_partition::TopicPartitionName;

/// The place where a record was stored.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordMetadata {
    /// The topic.
    pub topic: TopicName,
    /// The id of the topic, which a later topic of the same name does not share. `None` if the node has not told it.
    pub topic_id: Option<TopicId>,
    /// The partition.
    pub partition: PartitionId,
    /// The offset. `None` with [`Acks::None`](crate::Acks), and for a record that was resent so late that the server
    /// only remembers that it is stored.
    pub offset: Option<Offset>,
    /// The record's timestamp: the one that it was created with, or the time when it was sent.
    pub timestamp: Timestamp,
}

/// The acknowledgement of one record, to be awaited. Dropping it does not cancel the record.
///
/// ```no_run
/// # async fn example(producer: highwater_client::Producer) -> Result<(), Box<dyn std::error::Error>> {
/// use highwater_client::Record;
/// // The first call waits only for room in memory; both records may travel in one batch.
/// let first = producer.send("orders", Record::new("placed")).await?;
/// let second = producer.send("orders", Record::new("paid")).await?;
/// println!("{:?} and {:?}", first.await?.offset, second.await?.offset);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "it resolves when the record is stored; to wait for many records, use `Producer::flush`"]
pub struct Delivery {
    batch: Arc<BatchState>,
    index: u32,
    timestamp: Timestamp,
    /// The position of this future's waker in the batch's list.
    waker: Option<usize>,
}

/// The state that all records of one batch share.
#[derive(Debug)]
pub(super) struct BatchState {
    name: TopicPartitionName,
    topic_id: OnceLock<TopicId>,
    settled: OnceLock<Result<Option<Offset>, ProduceError>>,
    /// At most one for each record of the batch.
    wakers: Mutex<Vec<Waker>>,
}

impl BatchState {
    fn register(&self, waker: &Waker, index: &mut Option<usize>) -> bool {
        let mut wakers = self.wakers.lock().unwrap_or_else(PoisonError::into_inner);
        // `settle` stores the result before it takes this lock, so a result cannot be missed here.
        if self.settled.get().is_some() {
            return false;
        }
        match index.and_then(|index| wakers.get_mut(index)) {
            Some(known) => known.clone_from(waker),
            None => {
                *index = Some(wakers.len());
                wakers.push(waker.clone());
            }
        }
        true
    }

    fn settle(&self, result: Result<Option<Offset>, ProduceError>) {
        let is_first = self.settled.set(result).is_ok();
        assert!(is_first, "a batch is settled once");
        let wakers = std::mem::take(&mut *self.wakers.lock().unwrap_or_else(PoisonError::into_inner));
        wakers.into_iter().for_each(Waker::wake);
    }
}

impl Future for Delivery {
    type Output = Result<RecordMetadata, ProduceError>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let batch = &this.batch;
        if batch.settled.get().is_none() && batch.register(context.waker(), &mut this.waker) {
            return Poll::Pending;
        }
        let Some(result) = batch.settled.get() else { return Poll::Pending };
        Poll::Ready(result.clone().map(|base| RecordMetadata {
            topic: batch.name.topic.clone(),
            topic_id: batch.topic_id.get().copied(),
            partition: batch.name.partition,
            offset: base.map(|base| base.saturating_add(u64::from(this.index))),
            timestamp: this.timestamp,
        }))
    }
}

/// The producer's end of the deliveries of one batch, held by the component that gets the batch stored.
#[derive(Debug)]
pub(super) struct Promise {
    state: Arc<BatchState>,
    memory: Arc<MemoryLimit>,
    memory_bytes: usize,
    spans: BatchSpans,
}

impl Promise {
    pub(super) fn new(name: &TopicPartitionName, memory: &Arc<MemoryLimit>) -> Self {
        let state = BatchState {
            name: name.clone(),
            topic_id: OnceLock::new(),
            settled: OnceLock::new(),
            wakers: Mutex::default(),
        };
        Self { state: Arc::new(state), memory: Arc::clone(memory), memory_bytes: 0, spans: BatchSpans::default() }
    }

    /// Returns the future of the batch's record `index`, which holds `memory_bytes` of the producer's memory until it
    /// is settled.
    pub(super) fn delivery(
        &mut self,
        index: u32,
        timestamp: Timestamp,
        memory_bytes: usize,
        span: &SendSpan,
    ) -> Delivery {
        self.memory_bytes += memory_bytes;
        self.spans.add(index, span);
        Delivery { batch: Arc::clone(&self.state), index, timestamp, waker: None }
    }

    /// Returns the state that `flush` waits for.
    pub(super) fn state(&self) -> Arc<BatchState> {
        Arc::clone(&self.state)
    }

    pub(super) fn name(&self) -> &TopicPartitionName {
        &self.state.name
    }

    /// Notes which topic has acknowledged the batch.
    pub(super) fn note_topic_id(&self, id: TopicId) {
        self.state.topic_id.get_or_init(|| id);
    }

    /// Reports the result to all records of the batch, and releases their memory.
    pub(super) fn settle(mut self, result: Result<Option<Offset>, ProduceError>) {
        self.spans.end(self.state.name.partition, &result);
        self.state.settle(result);
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        if self.state.settled.get().is_none() {
            let TopicPartitionName { topic, partition } = self.state.name.clone();
            let result = Err(ProduceError::Abandoned { topic, partition });
            self.spans.end(partition, &result);
            self.state.settle(result);
        }
        self.memory.release(self.memory_bytes);
    }
}

/// Waits until a batch is settled, whether it succeeded or failed.
pub(super) async fn wait_until_settled(batch: Arc<BatchState>) {
    // The delivery of any record will do, because they all share the batch's result.
    let _ = Delivery { batch, index: 0, timestamp: Timestamp::NONE, waker: None }.await;
}

/// The limit on the memory that a producer uses.
#[derive(Debug)]
pub(super) struct MemoryLimit {
    free: Semaphore,
    pub(super) bytes_max: usize,
}

impl MemoryLimit {
    pub(super) fn new(bytes_max: usize) -> Self {
        let bytes_max = bytes_max.min(Semaphore::MAX_PERMITS).min(u32::MAX as usize);
        Self { free: Semaphore::new(bytes_max), bytes_max }
    }

    /// Takes room for a record if enough is free now.
    pub(super) fn try_acquire(&self, bytes: usize) -> bool {
        let Ok(permits) = u32::try_from(bytes) else { return false };
        self.free.try_acquire_many(permits).map(tokio::sync::SemaphorePermit::forget).is_ok()
    }

    /// Waits for room for a record, first come, first served. The caller makes sure that the record is not larger than
    /// the limit.
    pub(super) async fn acquire(&self, bytes: usize) {
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
        if let Ok(permit) = self.free.acquire_many(permits).await {
            permit.forget();
        }
    }

    pub(super) fn release(&self, bytes: usize) {
        self.free.add_permits(bytes);
    }
}
