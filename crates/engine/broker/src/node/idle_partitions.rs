//! The idle partitions of a node with many partitions. They have no timer of their own: one task looks at each of them
//! once per maintenance pause, which costs far less than its maintenance.
//!
//! Owns: when an idle partition is maintained again. That is when its log or the settings of its topic have changed, when
//! the disk is full, and otherwise in turn, because segments expire with time.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_metadata::{MetadataImage, TopicSettings};
use highwater_storage::{Log, LogState};
use highwater_types::{LogIndex, TopicId};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{MissedTickBehavior, interval};

use crate::disk_gate::DiskGate;

/// The number of unchanged partitions that are maintained per pause. A node with no more partitions has no idle ones.
const TURNS_PER_PAUSE: usize = 250;

/// The number of steps into which a pause is divided, so that the partitions are not all maintained at once.
const STEPS: u8 = 10;

/// What the last maintenance of a partition was based on.
#[derive(Debug)]
pub(super) struct Maintained {
    pub(super) log: Log,
    pub(super) state: LogState,
    pub(super) topic: TopicId,
    pub(super) settings: Option<TopicSettings>,
}

#[derive(Debug, Default)]
pub(super) struct IdlePartitions {
    /// By step and by turn.
    idle: Mutex<BTreeMap<(usize, usize), Idle>>,
    has_some: Notify,
    /// The number of places that exist, and of those that were ever given.
    places: AtomicUsize,
    given: AtomicUsize,
}

#[derive(Debug)]
struct Idle {
    maintained: Maintained,
    /// The revision of the last image in which the settings were found unchanged.
    compared_at: Option<LogIndex>,
    /// Dropped to wake the partition.
    _waker: oneshot::Sender<()>,
}

/// The place of an open partition in the order of turns.
#[derive(Debug)]
pub(super) struct Place {
    partitions: Arc<IdlePartitions>,
    key: (usize, usize),
}

impl IdlePartitions {
    /// Returns a place for a partition that was opened.
    pub(super) fn place(self: &Arc<Self>) -> Place {
        self.places.fetch_add(1, Ordering::Relaxed);
        let (number, steps) = (self.given.fetch_add(1, Ordering::Relaxed), usize::from(STEPS));
        Place { partitions: Arc::clone(self), key: (number % steps, number / steps) }
    }

    /// Wakes the partitions that need maintenance. Never returns.
    pub(super) async fn run(
        self: Arc<Self>,
        images: watch::Receiver<Arc<MetadataImage>>,
        gate: DiskGate,
        pause: Duration,
    ) {
        self.has_some.notified().await;
        let mut ticks = interval(pause / u32::from(STEPS));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for tick in 0.. {
            ticks.tick().await;
            let image = Arc::clone(&images.borrow());
            self.wake(tick, gate.refuses_some(), image.revision(), |topic| {
                image.topic_by_id(topic).map(|topic| &topic.settings)
            });
        }
    }

    /// Looks at the partitions of one step.
    fn wake<'a>(
        &self,
        tick: usize,
        is_disk_full: bool,
        revision: Option<LogIndex>,
        settings_of: impl Fn(TopicId) -> Option<&'a TopicSettings>,
    ) {
        let (step, round) = (tick % usize::from(STEPS), tick / usize::from(STEPS));
        let rounds = self.places.load(Ordering::Relaxed).div_ceil(TURNS_PER_PAUSE).max(1);
        let is_due = |turn: usize, idle: &mut Idle| {
            let Maintained { log, state, topic, settings } = &idle.maintained;
            let is_image_new = std::mem::replace(&mut idle.compared_at, revision) != revision;
            is_disk_full
                || turn % rounds == round % rounds
                || log.state() != *state
                || (is_image_new && settings_of(*topic) != settings.as_ref())
        };
        self.idle().extract_if((step, 0)..(step + 1, 0), |key, idle| is_due(key.1, idle)).for_each(drop);
    }

    fn idle(&self) -> MutexGuard<'_, BTreeMap<(usize, usize), Idle>> {
        // Each change is a single step, so a panic elsewhere leaves the map intact.
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place {
    /// Returns whether the node has too many partitions to maintain each of them after every pause.
    pub(super) fn is_among_many(&self) -> bool {
        self.partitions.places.load(Ordering::Relaxed) > TURNS_PER_PAUSE
    }

    /// Makes the partition idle. The result resolves when it needs maintenance again.
    pub(super) fn become_idle(&self, maintained: Maintained) -> oneshot::Receiver<()> {
        let (waker, woken) = oneshot::channel();
        self.partitions.idle().insert(self.key, Idle { maintained, compared_at: None, _waker: waker });
        self.partitions.has_some.notify_one();
        woken
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.partitions.places.fetch_sub(1, Ordering::Relaxed);
        let _closed = self.partitions.idle().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use highwater_storage::disk::sim::SimDisk;
    use highwater_storage::testing::{TestLog, entry};
    use highwater_storage::{EntryKind, LogKey, LogOptions};
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    const PARTITIONS: usize = 4 * TURNS_PER_PAUSE;

    /// Makes all partitions idle, calls `change`, and lets `pauses` pass. Returns how many were woken.
    fn woken(pauses: usize, is_disk_full: bool, settings: Option<&TopicSettings>, change: impl Fn(&TestLog)) -> usize {
        let (disk, key) = (Arc::new(SimDisk::new(1)), LogKey::new([1; 16], 0));
        let running = TestLog::open(disk, Path::new("/log"), key, LogOptions::default()).unwrap();
        let partitions = Arc::new(IdlePartitions::default());
        let places: Vec<_> = (0..PARTITIONS).map(|_| partitions.place()).collect();
        let become_idle = |place: &Place| {
            let (log, topic) = (running.log.clone(), TopicId::from_bytes([1; 16]));
            place.become_idle(Maintained { state: log.state(), log, topic, settings: None })
        };
        let waiting: Vec<_> = places.iter().map(become_idle).collect();
        change(&running);
        let lookups = AtomicUsize::new(0);
        let settings_of = |_| {
            lookups.fetch_add(1, Ordering::Relaxed);
            settings
        };
        for tick in 0..pauses * usize::from(STEPS) {
            partitions.wake(tick, is_disk_full, Some(LogIndex::new(1)), settings_of);
        }
        assert!(lookups.into_inner() <= PARTITIONS, "settings are compared once for each image");
        let woken = waiting.into_iter().map(|mut one| one.try_recv()).filter(|got| *got == Err(TryRecvError::Closed));
        let woken = woken.count();
        drop(places);
        assert!(partitions.idle().is_empty(), "a closed partition's log is not kept");
        woken
    }

    #[test]
    fn unchanged_partitions_are_maintained_in_turn() {
        assert_eq!([1, 2, 4].map(|pauses| woken(pauses, false, None, |_| ())), [250, 500, PARTITIONS]);
    }

    #[test]
    fn a_change_wakes_a_partition_within_one_pause() {
        let append = |log: &TestLog| assert!(log.append(&[entry(1, 0, EntryKind::Blank, "")]).is_ok());
        assert_eq!(woken(1, false, None, append), PARTITIONS);
        assert_eq!(woken(1, false, Some(&TopicSettings::default()), |_| ()), PARTITIONS);
        assert_eq!(woken(1, true, None, |_| ()), PARTITIONS);
    }
}
