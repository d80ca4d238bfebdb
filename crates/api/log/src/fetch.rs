//! Reads several partitions for one request: divides the answer among them, and knows which of them need a read.
//!
//! A partition is read when it is new or changed, when its alarm has gone off, and in each request while it has an error
//! or records beyond the client's offset. All are looked up and read again when the metadata or the login changes.
//!
//! Never: copies a batch, as the results are slices of the memory-mapped segments. Spawns a task per partition, as one
//! request waits for all of its partitions together. Lets the bucket delay the records of other partitions.

mod alarm;
mod nearest;
mod partition;
mod request;
mod session;

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use highwater_api_core::Rejection;
use highwater_api_core::identity::SessionState;
use highwater_broker::partition::View;
use highwater_metadata::MetadataImage;
use highwater_types::Offset;
use tokio::time::Instant;

use self::alarm::Woken;
pub use self::nearest::{FOLLOWER_CHECK_INTERVAL, Nearby, ReaderRack};
use self::partition::{Partition, Turn};
pub use self::request::{Fetch, FetchPartition, FetchTopic, Fetched};
pub use self::session::{FetchSession, FetchedPartition};
use crate::LogService;
use crate::local_replica::LocalReplica;

/// Checks that the client may read a partition here. Returns the replica and the first offset wanted.
pub type Lookup<'a> =
    dyn FnMut(&Arc<FetchTopic>, &FetchPartition) -> Result<(LocalReplica, Offset), Rejection> + Send + 'a;

/// What one answer may contain.
#[derive(Clone, Copy, Debug)]
pub struct Limits<'a> {
    /// The most bytes to return; a single larger batch is returned whole. `None` to return no records at all.
    pub bytes_max: Option<usize>,
    /// What the reader sees of transactions.
    pub view: View,
    /// The nodes in the reader's rack, if it has named one.
    pub nearby: Option<&'a Nearby<'a>>,
}

/// Returns which of `count` partitions is read first. The golden ratio spreads the turns evenly, and unlike a step of one
/// it cannot combine with the rotation of a client, or with the turns of other clients, into a step that skips partitions.
fn first_in_turn(turn: usize, count: usize) -> usize {
    const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;
    let fraction = u128::from((turn as u64).wrapping_mul(GOLDEN_RATIO));
    usize::try_from((fraction * count as u128) >> u64::BITS).unwrap_or(0)
}

/// The partitions of a request, or of a session.
#[derive(Default)]
pub struct Partitions {
    /// `None` is the place of a partition that has left its session.
    all: Vec<Option<Partition>>,
    /// The partitions to read, in order. The first gets the largest share.
    due: VecDeque<usize>,
    /// The partitions that have a result in this request, in the order of their first reads.
    read: Vec<usize>,
    /// Those of them that have no alarm yet. A request that neither waits nor has a session needs none.
    unarmed: Vec<usize>,
    woken: Arc<Woken>,
    /// The size of the records in the results.
    bytes: usize,
    /// The number of results whose records are awaited from the bucket.
    downloads: usize,
    /// Set if a result is an error, or sends the client to another node.
    is_urgent: bool,
    /// Set if the partitions were looked up for a client that followers on this node serve.
    pub may_follow: bool,
    followers_checked_at: Option<Instant>,
    /// The metadata and the login with which the partitions were looked up.
    image: Weak<MetadataImage>,
    login: Weak<SessionState>,
}

impl Partitions {
    /// Returns the partitions of a request without a session.
    pub fn of(request: &Fetch) -> Self {
        let mut all: Vec<Option<Partition>> = Vec::new();
        for (topic, partitions) in &request.topics {
            let topic = Arc::new(topic.clone());
            all.extend(partitions.iter().map(|wanted| Some(Partition::new(Arc::clone(&topic), *wanted))));
        }
        let count = all.len();
        let first = first_in_turn(request.turn, count);
        let mut partitions = Self { all, ..Self::default() };
        (first..count).chain(0..first).for_each(|index| partitions.make_due(index));
        partitions
    }

    /// Returns the results of such a request, in its order.
    pub fn into_results(self, service: &LogService) -> Vec<Result<Fetched, Rejection>> {
        self.all.into_iter().flatten().filter_map(|mut partition| partition.deliver(service)).collect()
    }

    fn get(&mut self, index: usize) -> Option<&mut Partition> {
        self.all.get_mut(index)?.as_mut()
    }

    fn make_due(&mut self, index: usize) {
        if self.get(index).is_some_and(|partition| !std::mem::replace(&mut partition.is_due, true)) {
            self.due.push_back(index);
        }
    }

    fn make_due_if(&mut self, needs_read: impl Fn(&Partition) -> bool) {
        for index in 0..self.all.len() {
            if self.get(index).is_some_and(|partition| needs_read(partition)) {
                self.make_due(index);
            }
        }
    }

    /// Returns whether the lookups of the partitions still hold for this request.
    pub fn is_current(&self, service: &LogService) -> bool {
        let image = service.router.image();
        std::ptr::eq(self.image.as_ptr(), Arc::as_ptr(&image))
            && std::ptr::eq(self.login.as_ptr(), Arc::as_ptr(&service.request.session))
            && service.has_valid_login(&image)
            && service.check_contact("fetch").is_ok()
    }

    /// Drops all lookups and results, so that every partition is checked and read again.
    pub fn reset(&mut self, service: &LogService) {
        self.image = Arc::downgrade(&service.router.image());
        self.login = Arc::downgrade(&service.request.session);
        (self.bytes, self.downloads, self.is_urgent) = (0, 0, false);
        self.unarmed.clear();
        self.all.iter_mut().flatten().for_each(Partition::reset);
        for index in std::mem::take(&mut self.read).into_iter().chain(0..self.all.len()) {
            self.make_due(index);
        }
    }

    /// Has the partitions read whose followers no longer serve the client, unless that was checked recently.
    pub fn check_followers(&mut self, nearby: &Nearby<'_>, now: Instant) {
        if self.followers_checked_at.is_none_or(|at| now >= at + FOLLOWER_CHECK_INTERVAL) {
            self.followers_checked_at = Some(now);
            self.make_due_if(|partition| partition.replica().is_some_and(|replica| !nearby.serves(replica)));
        }
    }

    /// Reads the partitions that need it, without waiting. A [`Partitions::reset`] has to follow if this is cancelled.
    pub async fn read_due(&mut self, limits: Limits<'_>, lookup: &mut Lookup<'_>) {
        for index in self.woken.take() {
            self.make_due(index);
        }
        let dropped_bytes = &mut 0;
        while let Some(index) = self.due.pop_front() {
            let Some(Some(partition)) = self.all.get_mut(index) else { continue };
            partition.is_due = false;
            if partition.result.is_none() {
                self.read.push(index);
            }
            let other_bytes = self.bytes.saturating_sub(partition.bytes());
            let other_downloads = self.downloads.saturating_sub(partition.downloads());
            let turn = Turn { index, woken: &self.woken, other_bytes, other_downloads, dropped_bytes };
            partition.read(limits, turn, lookup).await;
            self.downloads = other_downloads + partition.downloads();
            self.bytes = other_bytes + partition.bytes();
            self.is_urgent |= partition.is_urgent();
            if partition.needs_alarm() {
                self.unarmed.push(index);
            }
        }
    }

    /// Returns whether the results need no wait: they have this many bytes, one is urgent, or there are no partitions.
    pub const fn has_enough(&self, bytes_min: usize) -> bool {
        self.is_urgent || self.bytes >= bytes_min || self.all.is_empty()
    }

    /// Gives an alarm to each partition that was read. Returns false if one has stopped or lost its leadership since.
    pub fn arm(&mut self) -> bool {
        let mut are_armed = true;
        for index in self.unarmed.drain(..) {
            if let Some(Some(partition)) = self.all.get_mut(index) {
                are_armed &= partition.arm(index, self.may_follow, &self.woken);
            }
        }
        are_armed
    }

    /// Resolves when an alarm has gone off, or the metadata has changed.
    pub fn changed<'a>(&'a self, service: &'a LogService) -> impl Future<Output = ()> + Send + 'a {
        let woken = &self.woken;
        let known = &self.image;
        async move {
            tokio::select! {
                biased;
                () = woken.any() => {}
                () = service.router.until(|image| !std::ptr::eq(image, known.as_ptr())) => {}
            }
        }
    }

    /// Looks up the partitions that were read once more, and replaces the results of those that are now rejected.
    pub fn verify(&mut self, lookup: &mut Lookup<'_>) {
        for index in &self.read {
            if let Some(Some(partition)) = self.all.get_mut(*index) {
                partition.verify(lookup);
            }
        }
    }
}
