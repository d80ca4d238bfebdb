//! Decodes batches into records: inline when that is cheap, otherwise on a blocking thread.
//!
//! A few kilobytes can decompress to 64 MiB, and that shows only afterwards. So compressed batches take turns, a caller stops
//! after a few megabytes, and it copies the records that it keeps.

use std::sync::LazyLock;

use bytes::Bytes;
use highwater_types::batch::{BatchError, BatchHeader, Compression, Record, RecordHeader, RecordView};
use highwater_types::shares::MemoryState;
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;

use crate::runtime::{BlockingError, blocking, is_simulated};

/// Uncompressed batches of up to this many bytes are decoded inline, because a switch to another thread costs more.
const INLINE_BYTES_MAX: usize = 256 * 1024;
/// The size of the records from compressed batches at which a turn ends.
const DECOMPRESSED_BYTES_MAX: usize = 2 << 20;

/// They belong to the process, as its memory does.
static TURNS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2))));

/// Runs `take` on the batches, on a blocking thread if they are large or compressed. Fails when the runtime stops
/// meanwhile.
pub async fn decode_batches<T: Send + 'static>(
    batches: Vec<Bytes>,
    take: impl FnOnce(Vec<Bytes>) -> T + Send + 'static,
) -> Result<T, BlockingError> {
    let has_compressed = batches.iter().any(is_compressed);
    if !has_compressed && batches.iter().map(Bytes::len).sum::<usize>() <= INLINE_BYTES_MAX {
        return Ok(take(batches));
    }
    let work = move || take(batches);
    // Simulations in one process must not wait for each other.
    if has_compressed && !is_simulated() { in_turn(work).await } else { blocking(work).await }
}

/// Waits in a task of its own, so that a caller which is not polled for a while holds up no other.
async fn in_turn<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, BlockingError> {
    let task = tokio::spawn(async {
        let turn = TURNS.acquire().await;
        let done = blocking(move || {
            let _turn = turn;
            work()
        });
        done.await
    });
    match AbortOnDropHandle::new(task).await.unwrap_or(Err(BlockingError::Stopping)) {
        // A panic has to stop the caller's partition, as it does inline.
        Err(BlockingError::Panicked(message)) => std::panic::resume_unwind(Box::new(message)),
        result => result,
    }
}

/// The size of the records that one turn has taken from compressed batches.
#[derive(Default)]
pub(crate) struct Decompressed {
    bytes: usize,
    memory: MemoryState,
}

impl Decompressed {
    /// Each queue keeps the records that it has read ahead, so they are fewer while memory is short.
    pub(super) const fn for_kept_records(memory: MemoryState) -> Self {
        Self { bytes: 0, memory }
    }

    pub(crate) fn count(&mut self, batch: &BatchHeader, record: &Result<Record, BatchError>) {
        if batch.compression != Compression::None {
            self.bytes += size_of::<Record>() + record.as_ref().map_or(0, decoded_bytes);
        }
    }

    /// Counts a record that is only looked at, or one that cannot be read, as if it had been built.
    pub(crate) fn count_view(&mut self, batch: &BatchHeader, record: Option<&RecordView<'_>>) {
        if batch.compression != Compression::None {
            self.bytes += size_of::<Record>() + record.map_or(0, viewed_bytes);
        }
    }

    pub(crate) const fn is_enough(&self) -> bool {
        self.bytes >= DECOMPRESSED_BYTES_MAX || !self.memory.allows(self.bytes, DECOMPRESSED_BYTES_MAX)
    }
}

pub fn is_compressed(batch: &Bytes) -> bool {
    BatchHeader::read(batch).is_ok_and(|head| head.compression != Compression::None)
}

/// Returns the memory of a record's key, value and headers.
pub(super) fn decoded_bytes(record: &Record) -> usize {
    let headers = record.headers.iter().map(|header| (header.name.as_bytes(), header.value.as_deref()));
    bytes_of_parts(record.key.as_deref(), record.value.as_deref(), headers)
}

fn viewed_bytes(record: &RecordView<'_>) -> usize {
    let headers = record.headers.iter().map(|(name, value)| (name.as_bytes(), *value));
    bytes_of_parts(record.key, record.value, headers)
}

fn bytes_of_parts<'a>(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> usize {
    let length = |part: Option<&[u8]>| part.map_or(0, <[u8]>::len);
    let headers = headers.map(|(name, value)| size_of::<RecordHeader>() + name.len() + length(value));
    length(key) + length(value) + headers.sum::<usize>()
}

/// Copies the bytes of a record. As slices, they would keep its whole decompressed batch in memory.
///
/// That also holds if the caller takes the whole batch: a slow consumer may be left with one record of each.
pub fn detach(record: &mut Record) {
    for header in &mut record.headers {
        header.name = header.name.to_string().into();
    }
    let headers = record.headers.iter_mut().map(|header| &mut header.value);
    for bytes in [&mut record.key, &mut record.value].into_iter().chain(headers).flatten() {
        *bytes = Bytes::copy_from_slice(bytes);
    }
}
