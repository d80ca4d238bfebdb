//! Conditions that many partitions of a node meet at the same time: one line in the log when such a condition begins, and
//! one when it has ended.
//!
//! | condition | begins | needs |
//! |---|---|---|
//! | the disk is full | at once | room |
//! | the disk is slow | when a small write takes 3 s | a better disk, or less load |
//! | partitions have no majority | after 10 s, or later with thousands of them (`pace`) | the nodes that are down |
//! | upkeep of partitions fails | after 10 s | what the error says |
//!
//! Owns: the text of these lines, and when a condition counts as begun and as ended.
//! Never: changes anything; the parts of the node react to each condition themselves.

mod spell;

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use highwater_storage::DataDir;
use tokio::sync::watch;
use tokio::time::Instant;

use self::spell::{Spell, Turn};
use crate::clock::Clock;
use crate::cluster_description::ClusterDescription;
use crate::controller::health::NodeProblem;
use crate::disk_gate::DiskGate;
use crate::pace::Pace;
use crate::peer::Peers;
use crate::raft::Replica;
use crate::router::PartitionTable;
use crate::runtime::is_simulated;

/// The interval at which the conditions are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time that a disk has for one small write and its sync.
const SLOW_WRITE: Duration = Duration::from_secs(3);
/// Elections and restarts take less than this, and need nobody.
const PATIENCE: Duration = Duration::from_secs(10);

/// A node that was not heard for this long leads nothing any more.
const LEADER_SILENCE: Duration = Duration::from_secs(5);

/// The name under which [`Upkeep`] has the failure to open a partition.
pub(super) const OPENING: &str = "opening partitions";

/// The regular work that failed the last time, by the thing that it was for, with its error. Cheap to clone; clones
/// share state.
#[derive(Clone, Debug, Default)]
pub(super) struct Upkeep(Arc<Mutex<BTreeMap<String, String>>>);

impl Upkeep {
    /// Notes the result of regular work, which is done again soon if it failed.
    pub(super) fn note<E: Error>(&self, what: impl ToString, result: Result<(), E>) {
        match result {
            Ok(()) => self.forget(what),
            Err(error) => {
                let causes = std::iter::successors(error.source(), |cause| (*cause).source()).map(ToString::to_string);
                // Many errors already include their cause.
                let error = causes.fold(error.to_string(), |text, cause| match text.contains(&cause) {
                    true => text,
                    false => format!("{text}: {cause}"),
                });
                tracing::debug!(what = what.to_string(), error, "periodic maintenance failed; trying again soon");
                self.with(|failing| failing.insert(what.to_string(), error));
            }
        }
    }

    /// Forgets a thing that needs no more work.
    pub(super) fn forget(&self, what: impl ToString) {
        self.with(|failing| if failing.is_empty() { None } else { failing.remove(&what.to_string()) });
    }

    fn with<T>(&self, act: impl FnOnce(&mut BTreeMap<String, String>) -> T) -> T {
        // Each change is a single step, so a panic elsewhere leaves the map intact.
        act(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The small write that is in progress, if any: the probe for a slow disk. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskProbe(Arc<Mutex<Option<Instant>>>);

impl DiskProbe {
    pub(super) fn set(&self, since: Option<Instant>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = since;
    }

    fn waits_since(&self) -> Option<Instant> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The parts of the node that show the conditions.
#[derive(Debug)]
pub(super) struct Signs {
    pub(super) clock: Clock,
    pub(super) data: Arc<DataDir>,
    pub(super) gate: DiskGate,
    pub(super) probe: DiskProbe,
    pub(super) partitions: watch::Receiver<PartitionTable>,
    pub(super) peers: Peers,
    pub(super) upkeep: Upkeep,
}

#[derive(Debug)]
pub(super) struct Conditions {
    signs: Signs,
    /// The number of writes so far that found the disk full.
    full_writes: u64,
    full: Spell,
    slow: Spell,
    without_majority: Spell,
    failing: Spell,
    pace: Pace,
    /// The number of partitions that had no majority when they were last counted.
    lacking: usize,
}

impl Conditions {
    pub(super) fn new(signs: Signs) -> Self {
        Self {
            signs,
            full_writes: 0,
            full: Spell::new(Duration::ZERO),
            slow: Spell::new(Duration::ZERO),
            without_majority: Spell::new(PATIENCE),
            failing: Spell::new(PATIENCE),
            pace: Pace::default(),
            lacking: 0,
        }
    }

    /// Checks the conditions until `stop`, and tells health why a partition does not open.
    pub(super) async fn watch(mut self, description: ClusterDescription, stop: impl Future<Output = ()>) {
        tokio::pin!(stop);
        if is_simulated() {
            // Nobody reads the log of a simulated node.
            return stop.await;
        }
        loop {
            tokio::select! {
                () = &mut stop => return,
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
            }
            self.check(self.signs.clock.instant());
            // Health names a full disk anyway.
            let failure =
                self.signs.upkeep.with(|failing| failing.get(OPENING).cloned()).filter(|_| !self.full.is_met());
            description.set_problems(&NodeProblem::PARTITION_NOT_OPENED, Vec::from_iter(failure));
        }
    }

    fn check(&mut self, now: Instant) {
        let is_full = self.check_disk(now);
        let here = self.signs.partitions.borrow().open.len();
        if self.pace.is_due(here, self.lacking > 0) {
            self.lacking = self.without_majority();
        }
        let open = self.lacking;
        match self.without_majority.observe(now, open) {
            Some(Turn::Begins) => tracing::warn!(
                "{open} of the {here} partitions on this node have had no majority of their replicas for {} s: nothing can \
                 be written to them; start the nodes that are down ('highwater cluster health' names them)",
                PATIENCE.as_secs()
            ),
            Some(Turn::Ends { lasted, most }) => {
                tracing::info!(partitions = most, ?lasted, "every partition on this node has a majority again");
            }
            None => {}
        }
        // Work that fails because the disk is full needs no line of its own.
        if !is_full {
            self.check_upkeep(now);
        }
    }

    /// Checks for a full and for a slow disk. Returns whether the disk is full.
    fn check_disk(&mut self, now: Instant) -> bool {
        let (gate, below) = (&self.signs.gate, self.signs.gate.check());
        let full_writes = self.signs.data.flusher().full_writes();
        let refused = full_writes - std::mem::replace(&mut self.full_writes, full_writes);
        match (self.full.observe(now, usize::from(below.is_err() || refused > 0)), below) {
            (Some(Turn::Begins), Err(below)) => tracing::error!("the disk is full, so records are refused: {below}"),
            (Some(Turn::Begins), Ok(())) => tracing::error!(
                free_bytes = gate.free_bytes(),
                "the disk has refused writes as full; check whether another program fills it, and for a disk quota on \
                 the data directory"
            ),
            (Some(Turn::Ends { lasted, .. }), _) => {
                tracing::info!(free_bytes = gate.free_bytes(), ?lasted, "the disk has enough free space again");
            }
            (None, _) => {}
        }
        let waits = self.signs.probe.waits_since().map(|since| now.saturating_duration_since(since));
        match self.slow.observe(now, usize::from(waits.is_some_and(|waits| waits >= SLOW_WRITE))) {
            Some(Turn::Begins) => tracing::warn!(
                "the disk is slow: a small write has taken {} s so far. Writes are acknowledged only once they are \
                 on disk, so clients and other nodes wait; check the disk, and what else writes to it",
                waits.unwrap_or_default().as_secs()
            ),
            Some(Turn::Ends { lasted, .. }) => tracing::info!(?lasted, "the disk is fast again"),
            None => {}
        }
        self.full.is_met()
    }

    fn check_upkeep(&mut self, now: Instant) {
        let (failing, example) = self.signs.upkeep.with(|failing| {
            let example = failing.iter().next().map(|(what, error)| format!("{what}: {error}"));
            (failing.len(), example.unwrap_or_default())
        });
        match self.failing.observe(now, failing) {
            Some(Turn::Begins) => tracing::error!(
                failing,
                example,
                "periodic partition maintenance has been failing for {} s, and is retried every few seconds",
                PATIENCE.as_secs()
            ),
            Some(Turn::Ends { lasted, most }) => {
                tracing::info!(partitions = most, ?lasted, "periodic partition maintenance succeeds again");
            }
            None => {}
        }
    }

    /// Returns the number of partitions here whose replicas have no majority.
    fn without_majority(&self) -> usize {
        let partitions = self.signs.partitions.borrow();
        partitions.open.values().filter(|open| !self.has_majority(open.replica())).count()
    }

    /// Returns whether a replica leads a majority, or its leader is alive. Without a majority, no other leader is elected
    /// when the last one is gone, and the replica still names that one.
    fn has_majority(&self, replica: &Replica) -> bool {
        let led = replica.current_leadership();
        match led.other_leader() {
            Some(leader) => self.signs.peers.heard(leader).is_some_and(|ago| ago < LEADER_SILENCE),
            None => led.is_leader && replica.is_in_touch(),
        }
    }
}
