//! The reader: reads partitions from any position, live or as a replay of a range.
//!
//! ```text
//!   stream of partition 0 ─┐  the server sends ahead while it has credit
//!   stream of partition 1 ─┼─► Reader ─► batches ─► records        reading grants new credit
//!   stream of partition 2 ─┘
//! ```
//! Owns no task: streams make progress while the reader is polled, and the connections buffer the data that the server
//! sends ahead. A reader of a whole topic without a limit also reads partitions that are added later.
//!
//! Invariants: within a partition offsets only grow, and no record is skipped or returned twice, even if connections
//! break; the memory in use is bounded by `prefetch_bytes` and one batch per partition.

mod batch;
mod config;
mod error;
mod partition;
mod partition_discovery;
mod start;

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::future::{AbortHandle, Abortable, BoxFuture};
use futures_util::stream::{FuturesUnordered, Stream, StreamExt};
use highwater_types::{Offset, PartitionId, TopicName};

use self::partition::{Fetched, PartitionReader};
use self::partition_discovery::PartitionDiscovery;
use self::start::{followers_of, resolve, resolve_ends, start_after_end};
use crate::connection::Purpose;
use crate::credit::{CREDIT_BYTES_MIN, Credit};
use crate::leader_locator::LeaderLocator;
use crate::position::Position;
use crate::request::topic_name;
use crate::telemetry;
use crate::topic_partition::TopicPartitionName;
use crate::unknown_topic::describe_topic;

pub(crate) use batch::{CheckedBatches, batch_bytes};
pub use batch::{ReadBatch, ReadRecord, ReadRecords};
pub use config::ReaderBuilder;
pub use error::ReadError;
pub use partition::OutOfRange;

type Step = (PartitionReader, Result<Fetched, ReadError>);

/// Reads partitions of one topic from any position. Created by [`Client::reader`](crate::Client::reader).
///
/// Records of one partition come in order; records of different partitions come as they arrive. With a limit the stream
/// ends when every partition has reached it; otherwise it waits for new records.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::ReadError> {
/// let mut reader = client.reader().topic("orders").stop_at_end().build().await?;
/// while let Some(record) = reader.next_record().await {
///     let record = record?;
///     println!("{} {}: {:?}", record.partition, record.offset, record.value);
/// }
/// # Ok(())
/// # }
/// ```
///
/// It is also a [`Stream`] of records. [`Reader::next_batch`] returns whole batches, which is faster.
pub struct Reader {
    settings: Arc<ReaderBuilder>,
    topic: TopicName,
    /// The credit of each partition.
    credit_bytes: usize,
    /// For each partition the follower to read from, if that is allowed.
    followers: BTreeMap<PartitionId, Arc<str>>,
    assigned: BTreeMap<PartitionId, Assigned>,
    /// Finds new partitions; `None` for a reader of selected partitions or with a limit.
    discovery: Option<PartitionDiscovery>,
    fetching: FuturesUnordered<Abortable<BoxFuture<'static, Step>>>,
    ready: VecDeque<ReadBatch>,
    current: Option<ReadRecords>,
}

/// A partition that the reader reads.
#[derive(Debug)]
struct Assigned {
    /// The offset after the last record or batch that was returned.
    position: Offset,
    until: Option<Offset>,
    high_watermark: Option<Offset>,
    fetching: AbortHandle,
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader").field("topic", &self.topic).field("assigned", &self.assigned).finish_non_exhaustive()
    }
}

impl Reader {
    async fn open(settings: ReaderBuilder) -> Result<Self, ReadError> {
        let failed = |source| ReadError::Topic { topic: settings.topic.clone(), source };
        let topic = topic_name(&settings.topic).map_err(failed)?;
        let mut partitions = settings.partitions.clone();
        let mut followers = BTreeMap::new();
        if partitions.is_empty() || settings.may_follow {
            let described = describe_topic(&settings.client, &settings.topic).await.map_err(failed)?;
            if settings.may_follow {
                let cluster = settings.client.admin().describe_cluster().await.map_err(failed)?;
                followers = followers_of(&described.topic, &cluster);
            }
            if partitions.is_empty() {
                partitions = described.topic.partitions.iter().map(|partition| partition.partition).collect();
            }
        }
        partitions.sort_unstable();
        partitions.dedup();
        let credit_bytes = (settings.prefetch_bytes / partitions.len().max(1)).max(CREDIT_BYTES_MIN);
        let settings = Arc::new(settings);
        let mut reader = Self {
            settings: Arc::clone(&settings),
            topic,
            credit_bytes,
            followers,
            assigned: BTreeMap::new(),
            discovery: None,
            fetching: FuturesUnordered::new(),
            ready: VecDeque::new(),
            current: None,
        };
        let all = |position: Position| partitions.iter().map(move |partition| (*partition, position));
        let (client, topic) = (&settings.client, reader.topic.clone());
        let starts = resolve(client, &topic, &all(settings.from).collect::<Vec<_>>()).await?;
        let ends = match settings.until {
            Some(until) => {
                resolve_ends(client, &topic, &all(until).collect::<Vec<_>>()).await?.into_iter().map(Some).collect()
            }
            None => vec![None; partitions.len()],
        };
        for ((partition, mut start), until) in partitions.into_iter().zip(starts).zip(ends) {
            if let Some(end) = until.filter(|end| settings.until == Some(Position::End) && start > *end) {
                start = start_after_end(client, &topic, settings.out_of_range, partition, start, end).await?;
            }
            reader.start(partition, start, until);
        }
        if settings.partitions.is_empty() && settings.until.is_none() {
            reader.discovery = Some(PartitionDiscovery::new(&settings.client, &reader.topic, reader.assigned.len()));
        }
        Ok(reader)
    }

    /// Starts to read a partition, and drops everything that was fetched for it before.
    fn start(&mut self, partition: PartitionId, position: Offset, until: Option<Offset>) {
        self.stop(partition);
        let name = TopicPartitionName::new(self.topic.clone(), partition);
        let connections = &self.settings.client.shared.connections;
        let reader = PartitionReader {
            settings: Arc::clone(&self.settings),
            topic_id: String::new(),
            position,
            until,
            credit: Credit::new(self.credit_bytes),
            slot: connections.slot(Purpose::Read),
            locator: LeaderLocator::for_partition(connections, name.clone(), self.followers.get(&partition).cloned()),
            name,
            stream: None,
        };
        let fetching = self.fetch(reader);
        self.assigned.insert(partition, Assigned { position, until, high_watermark: None, fetching });
    }

    fn fetch(&self, mut reader: PartitionReader) -> AbortHandle {
        let (handle, registration) = AbortHandle::new_pair();
        let step: BoxFuture<'static, Step> = Box::pin(async move {
            let fetched = reader.next().await;
            (reader, fetched)
        });
        self.fetching.push(Abortable::new(step, registration));
        handle
    }

    fn stop(&mut self, partition: PartitionId) {
        if let Some(assigned) = self.assigned.remove(&partition) {
            assigned.fetching.abort();
        }
        self.ready.retain(|batch| batch.partition() != partition);
        self.current.take_if(|records| records.batch.partition() == partition);
    }

    /// Stops a partition at an unreadable batch.
    fn stop_at_unreadable(&mut self, error: ReadError) -> ReadError {
        if let ReadError::Batch { partition, offset, .. } = &error {
            let before = self.assigned.get(partition).map(|assigned| (assigned.until, assigned.high_watermark));
            self.stop(*partition);
            let (until, high_watermark) = before.unwrap_or_default();
            let (fetching, _) = AbortHandle::new_pair();
            self.assigned.insert(*partition, Assigned { position: *offset, until, high_watermark, fetching });
        }
        error
    }

    /// Returns the topic.
    #[must_use]
    pub fn topic(&self) -> &TopicName {
        &self.topic
    }

    /// Returns the partitions that this reader reads.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.assigned.keys().copied()
    }

    /// Returns the offset of the next record of a partition; `None` if the reader does not read it.
    ///
    /// To continue there later, store this offset and pass it to [`ReaderBuilder::from`].
    #[must_use]
    pub fn position(&self, partition: PartitionId) -> Option<Offset> {
        match &self.current {
            Some(records) if records.batch.partition() == partition => Some(records.next_offset()),
            _ => self.assigned.get(&partition).map(|assigned| assigned.position),
        }
    }

    /// Returns the high watermark of a partition as of the server's last message; `None` before the first message.
    #[must_use]
    pub fn high_watermark(&self, partition: PartitionId) -> Option<Offset> {
        self.assigned.get(&partition)?.high_watermark
    }

    /// Continues reading a partition from another position. Prefetched records are dropped.
    ///
    /// # Errors
    /// Fails if the reader does not read that partition, or if the position cannot be found.
    pub async fn seek(&mut self, partition: PartitionId, position: impl Into<Position>) -> Result<(), ReadError> {
        let Some(assigned) = self.assigned.get(&partition) else {
            return Err(ReadError::NotAssigned { topic: self.topic.clone(), partition });
        };
        let until = assigned.until;
        let offsets = resolve(&self.settings.client, &self.topic, &[(partition, position.into())]).await?;
        for offset in offsets {
            self.start(partition, offset, until);
        }
        Ok(())
    }

    /// Reads these partitions from these positions, without a limit, and stops reading all others.
    ///
    /// Each partition keeps the share of credit that was calculated when the reader was opened.
    ///
    /// # Errors
    /// Fails if a position cannot be found; the reader then continues as before.
    pub async fn assign(&mut self, partitions: &[(PartitionId, Position)]) -> Result<(), ReadError> {
        let offsets = resolve(&self.settings.client, &self.topic, partitions).await?;
        self.discovery = None;
        let before: Vec<_> = self.assigned.keys().copied().collect();
        before.into_iter().for_each(|partition| self.stop(partition));
        for ((partition, _), offset) in partitions.iter().zip(offsets) {
            self.start(*partition, offset, None);
        }
        Ok(())
    }

    /// Returns the next record; `None` when every partition has reached its limit. Dropping the future loses nothing.
    pub async fn next_record(&mut self) -> Option<Result<ReadRecord, ReadError>> {
        self.next().await
    }

    /// Returns the next batch, or the part of a batch that [`Reader::next_record`] has not returned yet. Dropping the
    /// future loses nothing.
    ///
    /// The batch counts as read: the position moves past it.
    pub async fn next_batch(&mut self) -> Option<Result<ReadBatch, ReadError>> {
        let batch = poll_fn(|context| self.poll_batch(context)).await;
        if let Some(Ok(batch)) = &batch {
            telemetry::on_received(batch.into(), None);
        }
        batch
    }

    fn poll_batch(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<ReadBatch, ReadError>>> {
        if let Some(records) = self.current.take() {
            let next = records.next_offset();
            let rest = records.batch.clone().starting_at(next);
            if next < rest.next_offset() {
                return Poll::Ready(Some(Ok(rest)));
            }
        }
        while let Some(Poll::Ready(new)) = self.discovery.as_mut().map(|discovery| discovery.poll(context)) {
            new.into_iter().for_each(|(partition, offset)| self.start(partition, offset, None));
        }
        loop {
            if let Some(batch) = self.ready.pop_front() {
                if let Some(assigned) = self.assigned.get_mut(&batch.partition()) {
                    assigned.position = batch.next_offset();
                }
                return Poll::Ready(Some(Ok(batch)));
            }
            let (reader, fetched) = match ready!(self.fetching.poll_next_unpin(context)) {
                Some(Ok(step)) => step,
                // Stopped by a seek or an assignment.
                Some(Err(_aborted)) => continue,
                None => return Poll::Ready(None),
            };
            if let Some(error) = self.on_fetched(reader, fetched) {
                return Poll::Ready(Some(Err(error)));
            }
        }
    }

    fn on_fetched(&mut self, reader: PartitionReader, fetched: Result<Fetched, ReadError>) -> Option<ReadError> {
        let partition = reader.name.partition;
        let (continues, error) = match fetched {
            Ok(Fetched::Batches { batches, high_watermark }) => {
                self.ready.extend(batches);
                if let Some(assigned) = self.assigned.get_mut(&partition) {
                    assigned.high_watermark = high_watermark;
                }
                (true, None)
            }
            Ok(Fetched::End) => (false, None),
            Err(error) => (error.is_retryable(), Some(error)),
        };
        if continues {
            let fetching = self.fetch(reader);
            if let Some(assigned) = self.assigned.get_mut(&partition) {
                assigned.fetching = fetching;
            }
        }
        error
    }
}

impl Stream for Reader {
    type Item = Result<ReadRecord, ReadError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        loop {
            if let Some(records) = &mut this.current {
                match records.next() {
                    Some(Ok(record)) => return Poll::Ready(Some(Ok(record))),
                    // Reading continues after the unreadable record.
                    Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                    None => this.current = None,
                }
            }
            match ready!(this.poll_batch(context)) {
                Some(Ok(batch)) => match batch.records() {
                    Ok(records) => {
                        telemetry::on_received((&records).into(), None);
                        this.current = Some(records);
                    }
                    Err(error) => return Poll::Ready(Some(Err(this.stop_at_unreadable(error)))),
                },
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(None),
            }
        }
    }
}
