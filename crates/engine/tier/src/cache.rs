//! The extents that readers used last or will need next, in memory.
//!
//! Owns: the limit of that memory, and how far the cache reads ahead. The distance shrinks when extents are evicted
//! unread, so many readers do not push out what was fetched for each other.
//!
//! Invariant: an extent is requested once for all its readers, by a task that outlives a reader that stops waiting.

mod download;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::Shared;
use highwater_bucket::{Bucket, now};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;

pub(crate) use self::download::Download;
use crate::TierError;
use crate::object::Extent;

/// The most requests at a time. Each holds one extent that the cache does not count yet.
const DOWNLOADS_MAX: usize = 16;
/// The longest distance for reading ahead, and the number of requests into which it is divided.
const AHEAD_BYTES_MAX: usize = 32 << 20;
const AHEAD_REQUESTS: usize = 4;
/// The distance is steady when one byte is evicted unread for so many that are read.
const READ_PER_WASTED: usize = 16;
/// The memory of an entry without its content, roughly.
const SLOT_BYTES: usize = 512;
/// The time for which readers get the error of a request instead of repeating it.
const FAILURE_KEPT: Duration = Duration::from_secs(1);

/// An object, and the position of an extent.
type Key = (Arc<str>, u64);
type Content = Result<Bytes, TierError>;
type Awaited = Shared<oneshot::Receiver<Content>>;

pub(crate) struct Cache {
    pub(crate) bucket: Bucket,
    bytes_max: usize,
    downloads: Semaphore,
    slots: Mutex<Slots>,
}

#[derive(Default)]
struct Slots {
    all: BTreeMap<Key, Slot>,
    /// The extents that have arrived, with their sizes, by their last use.
    by_use: BTreeMap<u64, (Key, usize)>,
    uses: u64,
    bytes: usize,
    /// By how much the distance for reading ahead is reduced.
    wasted_bytes: usize,
    /// The requests that have not ended.
    requests: usize,
    /// While there are any: since when no extent has arrived.
    silent_since: Option<Instant>,
}

struct Slot {
    content: Awaited,
    /// Its place in `by_use`, once it has arrived.
    used: Option<u64>,
    is_read: bool,
}

impl Slots {
    fn mark_used(&mut self, key: Key, extent: &Extent) {
        let Some(slot) = self.all.get_mut(&key) else { return };
        self.uses += 1;
        match slot.used.replace(self.uses) {
            Some(before) => drop(self.by_use.remove(&before)),
            None => self.bytes += extent.bytes + SLOT_BYTES,
        }
        self.by_use.insert(self.uses, (key, extent.bytes + SLOT_BYTES));
    }
}

impl Cache {
    pub(crate) fn new(bucket: Bucket, bytes_max: usize) -> Self {
        Self { bucket, bytes_max, downloads: Semaphore::new(DOWNLOADS_MAX), slots: Mutex::default() }
    }

    fn slots(&self) -> MutexGuard<'_, Slots> {
        // No step under the lock can panic.
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.slots().bytes
    }

    /// Returns for how long requests have been waiting without the arrival of any extent.
    pub(crate) fn silence(&self) -> Duration {
        self.slots().silent_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn ahead_bytes_max(&self) -> usize {
        AHEAD_BYTES_MAX.min(self.bytes_max / 4)
    }

    /// Returns how far to read ahead now.
    pub(crate) fn ahead_bytes(&self) -> usize {
        self.ahead_bytes_max() - self.slots().wasted_bytes
    }

    /// Returns the verified content of an extent.
    pub(crate) async fn get(self: &Arc<Self>, object: &Arc<str>, extent: Extent) -> Content {
        self.claim(object, extent).ok_or(TierError::Stopped)?.await.unwrap_or(Err(TierError::Stopped))
    }

    fn claim(self: &Arc<Self>, object: &Arc<str>, extent: Extent) -> Option<Awaited> {
        let (slots, key) = (&mut *self.slots(), (Arc::clone(object), extent.position));
        self.request(slots, object, &[extent], 0);
        let slot = slots.all.get_mut(&key)?;
        if !std::mem::replace(&mut slot.is_read, true) {
            slots.wasted_bytes = slots.wasted_bytes.saturating_sub(extent.bytes / READ_PER_WASTED);
        }
        let content = slot.content.clone();
        if slot.used.is_some() {
            slots.mark_used(key, &extent);
        }
        Some(content)
    }

    /// Requests the first `bytes` of consecutive extents, in few large requests, unless other readers wait for their turn.
    pub(crate) fn read_ahead(self: &Arc<Self>, object: &Arc<str>, mut extents: &[Extent], mut bytes: usize) {
        let request_bytes = self.ahead_bytes() / AHEAD_REQUESTS;
        let slots = &mut *self.slots();
        while let Some((first, rest)) = extents.split_first()
            && bytes > request_bytes
            && self.downloads.available_permits() > 0
        {
            self.request(slots, object, extents, request_bytes);
            (extents, bytes) = (rest, bytes.saturating_sub(first.bytes));
        }
    }

    /// Starts one request for the first extents, up to one that is known or until they have `bytes`.
    fn request(self: &Arc<Self>, slots: &mut Slots, object: &Arc<str>, extents: &[Extent], bytes: usize) {
        let (mut requested, mut senders, mut sum) = (Vec::new(), Vec::new(), 0);
        for extent in extents {
            let key = (Arc::clone(object), extent.position);
            if sum > bytes || slots.all.contains_key(&key) {
                break;
            }
            let (sender, content) = oneshot::channel();
            slots.all.insert(key, Slot { content: content.shared(), used: None, is_read: false });
            requested.push(*extent);
            senders.push(sender);
            sum += extent.bytes;
        }
        if !requested.is_empty() {
            slots.requests += 1;
            slots.silent_since.get_or_insert_with(now);
            drop(self.bucket.spawn(Arc::clone(self).load(Arc::clone(object), requested, senders)));
        }
    }

    async fn load(self: Arc<Self>, object: Arc<str>, extents: Vec<Extent>, senders: Vec<oneshot::Sender<Content>>) {
        let turn = self.downloads.acquire().await;
        let (mut download, mut failed) =
            (Download::begin(&self.bucket, Arc::clone(&object), &extents).await, Vec::new());
        for (extent, sender) in extents.iter().zip(senders) {
            let (mut content, key) = (Vec::with_capacity(extent.bytes), (Arc::clone(&object), extent.position));
            let result = match &mut download {
                Ok(download) => download.next(extent, |piece| content.extend_from_slice(piece)).await,
                Err(error) => Err(error.clone()),
            };
            match &result {
                Ok(()) => self.admit(key, extent),
                Err(_) => failed.push(key),
            }
            let _has_no_reader = sender.send(result.map(|()| content.into()));
        }
        drop((turn, download));
        self.end_request();
        if !failed.is_empty() {
            tokio::time::sleep(FAILURE_KEPT).await;
            failed.iter().for_each(|key| drop(self.slots().all.remove(key)));
        }
    }

    fn end_request(&self) {
        let slots = &mut *self.slots();
        slots.requests -= 1;
        slots.silent_since.take_if(|_| slots.requests == 0);
    }

    /// Counts an extent that has arrived, and evicts others for it.
    fn admit(&self, key: Key, extent: &Extent) {
        let slots = &mut *self.slots();
        slots.silent_since = Some(now());
        slots.mark_used(key, extent);
        while slots.bytes > self.bytes_max
            && let Some((_, (key, bytes))) = slots.by_use.pop_first()
        {
            slots.bytes -= bytes;
            if slots.all.remove(&key).is_some_and(|slot| !slot.is_read) {
                slots.wasted_bytes = (slots.wasted_bytes + bytes).min(self.ahead_bytes_max());
            }
        }
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cache").field("bytes_max", &self.bytes_max).finish_non_exhaustive()
    }
}
