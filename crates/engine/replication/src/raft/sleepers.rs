//! The Raft groups that sleep between a leader's node and a follower's node. Each of the two has its own list.
//!
//! A sleeping group is neither checked nor listed in heartbeats. Instead, the leader's node sends a *pulse* with a digest of
//! its list, and each pulse counts as a heartbeat of all groups. A replica that wakes, or is closed, only leaves its own
//! list. If the digests differ for long, both nodes wake that part of their lists. So no message about waking can be lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_storage::LogKey;
use tokio::time::Instant;

use super::election_timer::IdleState;
use crate::runtime::pseudo_random;
use crate::sync::lock;

/// The number of parts of a list, each with its own digest.
pub(super) const BUCKETS: usize = 64;

/// The time without a pulse after which the followers' timers run again. It is less than they wait for a leader.
pub(super) const PULSE_TIMEOUT: Duration = Duration::from_millis(600);

/// The number of differing digests in a row at which a bucket wakes. A write makes one differ until it has arrived.
const MISMATCHES_MAX: u8 = 3;

pub(super) type Digests = [u32; BUCKETS];

/// One node's list. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct Sleepers(Arc<Mutex<List>>);

#[derive(Debug)]
struct List {
    buckets: [Bucket; BUCKETS],
    /// When the last pulse arrived; on the leader's node, when the last one was sent that was answered.
    pulsed_at: Option<Instant>,
    /// True once the missing pulses have been reported.
    is_silent: bool,
}

impl Default for List {
    fn default() -> Self {
        Self { buckets: std::array::from_fn(|_| Bucket::default()), pulsed_at: None, is_silent: false }
    }
}

#[derive(Debug, Default)]
struct Bucket {
    hashes: BTreeMap<LogKey, u32>,
    digest: u32,
    mismatches: u8,
}

impl Bucket {
    fn set(&mut self, key: LogKey, hash: Option<u32>) {
        let before = match hash {
            Some(hash) => self.hashes.insert(key, hash),
            None => self.hashes.remove(&key),
        };
        self.digest ^= before.unwrap_or(0) ^ hash.unwrap_or(0);
    }
}

/// A replica's place in a list, until this is dropped.
#[derive(Debug)]
pub(super) struct Sleep {
    list: Sleepers,
    key: LogKey,
}

impl Sleep {
    pub(super) fn pulsed_at(&self) -> Option<Instant> {
        lock(&self.list.0).pulsed_at
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.list.set(self.key, None);
    }
}

impl Sleepers {
    /// The replica must have dropped its earlier place.
    pub(super) fn add(&self, key: LogKey, idle: IdleState) -> Sleep {
        let hash = pseudo_random(pseudo_random(hash_of(key).into(), idle.term.get()), idle.last.get());
        self.set(key, Some(u32::try_from(hash >> 32).unwrap_or_default()));
        Sleep { list: self.clone(), key }
    }

    fn set(&self, key: LogKey, hash: Option<u32>) {
        if let Some(bucket) = lock(&self.0).buckets.get_mut(hash_of(key) as usize % BUCKETS) {
            bucket.set(key, hash);
        }
    }

    /// Returns `None` if no group sleeps.
    pub(super) fn digests(&self) -> Option<Digests> {
        let list = lock(&self.0);
        let has_some = list.buckets.iter().any(|bucket| !bucket.hashes.is_empty());
        has_some.then(|| list.buckets.each_ref().map(|bucket| bucket.digest))
    }

    /// Returns the buckets that have to wake after a pulse with these digests.
    pub(super) fn compare(&self, theirs: &Digests) -> BTreeSet<u32> {
        let mut differing = BTreeSet::new();
        for (number, (bucket, theirs)) in (0..).zip(lock(&self.0).buckets.iter_mut().zip(theirs)) {
            bucket.mismatches = if bucket.digest == *theirs { 0 } else { bucket.mismatches + 1 };
            // A node that has started again has empty buckets, and nothing to lose by waking them.
            if bucket.mismatches >= MISMATCHES_MAX || bucket.mismatches > 0 && bucket.hashes.is_empty() {
                bucket.mismatches = 0;
                differing.insert(number);
            }
        }
        differing
    }

    pub(super) fn keys_in(&self, numbers: &BTreeSet<u32>) -> Vec<LogKey> {
        let list = lock(&self.0);
        let buckets = numbers.iter().filter_map(|number| list.buckets.get(*number as usize));
        buckets.flat_map(|bucket| bucket.hashes.keys().copied()).collect()
    }

    pub(super) fn note_pulse(&self, at: Instant) {
        let mut list = lock(&self.0);
        list.pulsed_at = list.pulsed_at.max(Some(at));
        list.is_silent = false;
    }

    /// Returns all groups when the pulses have stopped, and then none until they have come and stopped again.
    pub(super) fn take_silent(&self, now: Instant) -> Vec<LogKey> {
        let mut list = lock(&self.0);
        if list.is_silent || list.pulsed_at.is_some_and(|at| now < at + PULSE_TIMEOUT) {
            return Vec::new();
        }
        list.is_silent = true;
        list.buckets.iter().flat_map(|bucket| bucket.hashes.keys().copied()).collect()
    }
}

fn hash_of(key: LogKey) -> u32 {
    crc32fast::hash(&key.to_bytes())
}

#[cfg(test)]
mod tests {
    use highwater_types::{LogIndex, Term};

    use super::*;

    const IDLE: IdleState = IdleState { term: Term::new(4), last: LogIndex::new(9) };

    fn key(number: u32) -> LogKey {
        LogKey::new([1; 16], number)
    }

    fn list(count: u32) -> (Sleepers, Vec<Sleep>) {
        let list = Sleepers::default();
        let places = (0..count).map(|number| list.add(key(number), IDLE)).collect();
        (list, places)
    }

    #[test]
    fn only_a_lasting_difference_wakes_and_only_its_bucket() {
        let (leading, mut led) = list(1_000);
        let (following, mut followed) = list(1_000);
        let pulse = || following.compare(&leading.digests().unwrap());
        drop(led.pop());
        assert!(pulse().is_empty());
        drop(followed.pop());
        assert!((0..10).all(|_| pulse().is_empty()), "the write has arrived");

        drop(led.pop());
        assert!(pulse().is_empty() && pulse().is_empty());
        let woken = following.keys_in(&pulse());
        assert!(woken.contains(&key(998)) && woken.len() < 40, "{}", woken.len());
    }

    #[test]
    fn another_state_and_a_restart_are_differences() {
        let (leading, _led) = list(1);
        let following = Sleepers::default();
        assert_eq!(following.compare(&leading.digests().unwrap()).len(), 1);
        let _older = following.add(key(0), IdleState { last: LogIndex::new(8), ..IDLE });
        assert_ne!(following.digests(), leading.digests());
    }
}
