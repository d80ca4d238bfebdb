//! The settings of a reader.

use std::time::Duration;

use highwater_types::{PartitionId, limits};

use super::partition::OutOfRange;
use super::{ReadError, ReadRecord, Reader};
use crate::client::Client;
use crate::clock::finite;
use crate::position::Position;

/// The settings of a [`Reader`]; created by [`Client::reader`]. Only the topic is required.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::ReadError> {
/// use highwater_client::{PartitionId, Position, Timestamp};
/// let reader = client
///     .reader()
///     .topic("orders")
///     .partitions([PartitionId::new(0), PartitionId::new(1)])
///     .from(Timestamp::from_ms(1_700_000_000_000))
///     .stop_at_end()
///     .build()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `build` is called"]
pub struct ReaderBuilder {
    pub(super) client: Client,
    pub(super) topic: String,
    /// Empty for all partitions.
    pub(super) partitions: Vec<PartitionId>,
    pub(super) from: Position,
    pub(super) until: Option<Position>,
    pub(super) prefetch_bytes: usize,
    pub(super) response_bytes_max: usize,
    pub(super) bytes_min: usize,
    pub(super) wait: Duration,
    pub(super) verify_checksums: bool,
    pub(super) may_follow: bool,
    pub(super) out_of_range: OutOfRange,
    pub(super) retry_timeout: Option<Duration>,
}

impl ReaderBuilder {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            client,
            topic: String::new(),
            partitions: Vec::new(),
            from: Position::Start,
            until: None,
            prefetch_bytes: 16 * 1024 * 1024,
            response_bytes_max: 1024 * 1024,
            bytes_min: 1,
            wait: Duration::ZERO,
            verify_checksums: true,
            may_follow: false,
            out_of_range: OutOfRange::default(),
            retry_timeout: Some(Duration::from_secs(120)),
        }
    }

    /// Sets the topic to read.
    pub fn topic(self, name: impl Into<String>) -> Self {
        Self { topic: name.into(), ..self }
    }

    /// Sets the partitions to read. By default the reader reads all partitions of the topic and, unless it has a limit,
    /// also those that are added later, from their first record.
    pub fn partitions(self, partitions: impl IntoIterator<Item = PartitionId>) -> Self {
        Self { partitions: partitions.into_iter().collect(), ..self }
    }

    /// Reads only the partition with this number.
    pub fn partition(self, number: u32) -> Self {
        self.partitions([PartitionId::new(number)])
    }

    /// Reads the partition of a record, beginning with that record. It sets the topic, the partition and the offset.
    pub fn from_record(self, record: &ReadRecord) -> Self {
        self.topic(record.topic.as_str()).partitions([record.partition]).from(record.offset)
    }

    /// Sets where to start in each partition: at an offset such as `42`, at a time, or at another [`Position`]. Default:
    /// [`Position::Start`].
    ///
    /// Each partition counts its own offsets, so an offset usually needs a [`partition`](Self::partition).
    pub fn from(self, position: impl Into<Position>) -> Self {
        Self { from: position.into(), ..self }
    }

    /// Sets where to stop in each partition: before the record at this position, as determined when the reader is
    /// opened.
    pub fn until(self, position: impl Into<Position>) -> Self {
        Self { until: Some(position.into()), ..self }
    }

    /// Stops after the last record that is committed when the reader is opened. If a transaction is open then, the reader
    /// waits for its end, and returns those of its records that were stored by then.
    pub fn stop_at_end(self) -> Self {
        self.until(Position::End)
    }

    /// Sets how many bytes the server may send ahead, over all partitions together; each partition may exceed its share
    /// by one batch. Default: 16 MiB; at least 64 KiB per partition.
    pub fn prefetch_bytes(self, bytes: usize) -> Self {
        Self { prefetch_bytes: bytes, ..self }
    }

    /// Sets the size limit of the batches in one response; a larger batch is sent alone. Default: 1 MiB, at most
    /// [`limits::READ_BYTES_MAX`].
    pub fn response_bytes_max(self, bytes: usize) -> Self {
        Self { response_bytes_max: bytes.clamp(1, limits::READ_BYTES_MAX), ..self }
    }

    /// Lets the server gather this many bytes before it sends them, for at most `wait` (rounded to milliseconds, at
    /// most 60 seconds). By default it sends records as they come.
    pub fn gather(mut self, bytes_min: usize, wait: Duration) -> Self {
        self.bytes_min = bytes_min;
        self.wait = wait.min(Duration::from_millis(limits::READ_WAIT_MS_MAX));
        self
    }

    /// Sets whether the CRC-32C of each batch is checked. Default: true.
    pub fn verify_checksums(self, verify: bool) -> Self {
        Self { verify_checksums: verify, ..self }
    }

    /// Sets whether the reader may read from followers. They know committed records slightly later than the leader,
    /// so new records may take longer to arrive; none is skipped or repeated. Default: false.
    pub fn from_follower(self, may_follow: bool) -> Self {
        Self { may_follow, ..self }
    }

    /// Sets what the reader does if its position does not exist. Default: [`OutOfRange::Error`].
    pub fn on_out_of_range(self, policy: OutOfRange) -> Self {
        Self { out_of_range: policy, ..self }
    }

    /// Sets how long the reader retries a partition before it returns an error; `None` retries forever. Default: 120
    /// seconds. After the error, polling the reader again continues the retries.
    pub fn retry_timeout(self, timeout: Option<Duration>) -> Self {
        Self { retry_timeout: timeout.map(finite), ..self }
    }

    /// Looks up the partitions and positions, and starts to read.
    ///
    /// # Errors
    /// Fails if the topic, a partition or a position cannot be found. If partitions and offsets are given, nothing is
    /// looked up, and the first call of [`Reader::next_record`] reports that they do not exist.
    pub async fn build(self) -> Result<Reader, ReadError> {
        Reader::open(self).await
    }

    /// The same as [`build`](Self::build).
    ///
    /// # Errors
    /// The same as for [`build`](Self::build).
    #[deprecated = "use `build`, which is the same"]
    #[doc(hidden)]
    pub async fn open(self) -> Result<Reader, ReadError> {
        self.build().await
    }
}
