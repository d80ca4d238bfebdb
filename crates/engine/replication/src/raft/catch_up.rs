//! Limits the rate at which this node brings replicas up to date that are far behind: new ones, ones that were down,
//! and ones that start with an empty log after damage.
//!
//! Owns: the rate, shared by all Raft groups of the node, and the decision which appends it applies to.
//! Never: slows down a replica that keeps up, or buffers anything: the sender waits with its bytes.
//!
//! While producers write, only a [`share`] of the limit is used, or a little more than the rate of the producers if that
//! is higher: a replica that is filled more slowly than its log grows never catches up.
//!
//! An append counts as catching up once the same replica was sent more than [`GRACE_BYTES`] in a row that the Raft
//! group had already committed without it. A replica that keeps up receives entries before they are committed, and one
//! that is only slightly slower than the others stays within the grace. A replica with an empty log has no grace.

mod share;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use self::share::Share;
use crate::clock::Clock;
use crate::sync::lock;

/// The number of committed bytes that a replica may lack without being far behind: a few times what is in flight to it.
const GRACE_BYTES: u64 = 16 * 1024 * 1024;

/// The burst that is allowed after idle time, as time at the current rate.
const BURST: Duration = Duration::from_millis(5);

/// The period over which the rate of the producers is measured.
const WINDOW: Duration = Duration::from_secs(1);
/// Below both of these rates, the limit is not lowered. The cluster's own entries stay below them.
const IDLE_BYTES_PER_SECOND: u64 = 1024 * 1024;
const IDLE_APPENDS_PER_SECOND: u64 = 20;

/// The catch-up limit of a node. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(crate) struct CatchUp(Option<Arc<Inner>>);

#[derive(Debug)]
struct Inner {
    /// The limit while producers are idle.
    bytes_per_second_max: u64,
    clock: Clock,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The time at which everything admitted so far has been sent at the limited rate.
    paid_until: Option<Instant>,
    live: LiveTraffic,
    share: Share,
}

/// The traffic to replicas that keep up, which is what producers write.
#[derive(Debug, Default)]
struct LiveTraffic {
    began: Option<Instant>,
    /// Since then.
    sum: Traffic,
    per_second: Traffic,
}

#[derive(Clone, Copy, Debug, Default)]
struct Traffic {
    bytes: u64,
    appends: u64,
}

impl LiveTraffic {
    fn note(&mut self, bytes: u64, now: Instant) {
        self.end_window(now);
        self.sum.bytes = self.sum.bytes.saturating_add(bytes);
        self.sum.appends += 1;
    }

    /// Computes the rates anew if the window is over.
    fn end_window(&mut self, now: Instant) {
        let took = now.duration_since(*self.began.get_or_insert(now));
        if took >= WINDOW {
            let rate = |sum: u64| u64::try_from(u128::from(sum) * 1_000_000 / took.as_micros()).unwrap_or(u64::MAX);
            let per_second = Traffic { bytes: rate(self.sum.bytes), appends: rate(self.sum.appends) };
            *self = Self { began: Some(now), sum: Traffic::default(), per_second };
        }
    }
}

impl CatchUp {
    /// Returns a limit that never makes a sender wait.
    pub(crate) const fn unlimited() -> Self {
        Self(None)
    }

    /// Returns a limit of `bytes_per_second` while producers are idle.
    pub(crate) fn at(bytes_per_second: u64, clock: Clock) -> Self {
        let bytes_per_second_max = bytes_per_second.max(1);
        Self(Some(Arc::new(Inner { bytes_per_second_max, clock, state: Mutex::default() })))
    }

    /// Waits until `bytes` may be sent. Callers are served in the order of their calls.
    async fn wait_for_turn(&self, bytes: u64) {
        let Some(inner) = &self.0 else { return };
        let turn = inner.reserve_turn(bytes);
        if turn > inner.clock.instant() {
            tokio::time::sleep_until(turn).await;
        }
    }
}

impl Inner {
    /// Reserves the next free time for `bytes`, and returns when it begins.
    fn reserve_turn(&self, bytes: u64) -> Instant {
        let now = self.clock.instant();
        let mut state = lock(&self.state);
        state.live.end_window(now);
        let share = state.share.for_piece(now);
        let rate = self.rate_beside(state.live.per_second, share);
        let rested = now.checked_sub(BURST).unwrap_or(now);
        let turn = state.paid_until.map_or(rested, |paid| paid.max(rested));
        let micros = u128::from(bytes) * 1_000_000 / u128::from(rate);
        state.paid_until = Some(turn + Duration::from_micros(u64::try_from(micros).unwrap_or(u64::MAX)));
        turn
    }

    /// Returns the limit, in bytes per second, while producers write so much in a second.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, clippy::cast_precision_loss, reason = "a rate")]
    fn rate_beside(&self, live: Traffic, share: f64) -> u64 {
        if live.bytes < IDLE_BYTES_PER_SECOND && live.appends < IDLE_APPENDS_PER_SECOND {
            return self.bytes_per_second_max;
        }
        let above = live.bytes.saturating_add(live.bytes / 4);
        let shared = (self.bytes_per_second_max as f64 * share) as u64;
        above.max(shared).clamp(1, self.bytes_per_second_max)
    }

    fn note_live(&self, bytes: u64) {
        let now = self.clock.instant();
        lock(&self.state).live.note(bytes, now);
    }
}

/// The appends to one replica, as far as they show whether it is catching up.
#[derive(Debug)]
pub(super) struct Progress {
    rate: CatchUp,
    /// The bytes sent in a row that were already committed when they were sent.
    late_bytes: AtomicU64,
}

impl Progress {
    pub(super) const fn new(rate: CatchUp) -> Self {
        Self { rate, late_bytes: AtomicU64::new(0) }
    }

    /// Notes that the replica is new, so that it gets no grace.
    pub(super) fn begin_filling(&self) {
        self.late_bytes.store(GRACE_BYTES, Ordering::Relaxed);
    }

    /// Notes that the replica has acknowledged entries which were not committed when they were sent.
    pub(super) fn note_acknowledged(&self, sent_at: Instant, now: Instant) {
        if let Some(inner) = &self.rate.0 {
            lock(&inner.state).share.note_acknowledged(now.saturating_duration_since(sent_at), now);
        }
    }

    /// Returns whether the replica is so far behind that the limit applies.
    pub(super) fn is_far_behind(&self) -> bool {
        self.late_bytes.load(Ordering::Relaxed) >= GRACE_BYTES
    }

    /// Waits until an append of `bytes` may be sent. `is_late` means that the Raft group has committed all of it
    /// already.
    pub(super) async fn send(&self, bytes: usize, is_late: bool) {
        let bytes = bytes as u64;
        if !is_late {
            self.late_bytes.store(0, Ordering::Relaxed);
            if let Some(inner) = &self.rate.0 {
                inner.note_live(bytes);
            }
            return;
        }
        if self.late_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes > GRACE_BYTES {
            self.rate.wait_for_turn(bytes).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1024 * 1024;

    fn late(progress: &Progress, bytes: usize) -> impl Future<Output = ()> + '_ {
        progress.send(bytes, true)
    }

    #[tokio::test(start_paused = true)]
    async fn replicas_that_are_far_behind_share_one_rate() {
        let rate = CatchUp::at(10 * MIB as u64, Clock::system());
        let (one, other) = (Progress::new(rate.clone()), Progress::new(rate));
        let began = Clock::system().instant();
        for _ in 0..16 {
            late(&one, MIB).await;
            late(&other, MIB).await;
        }
        assert!(began.elapsed() < Duration::from_millis(10), "within the grace: {:?}", began.elapsed());
        for _ in 0..50 {
            late(&one, MIB).await;
            late(&other, MIB).await;
        }
        let took = began.elapsed().as_secs_f64();
        assert!((9.5..=10.1).contains(&took), "100 MiB at 10 MiB/s took {took} s");
    }

    #[tokio::test(start_paused = true)]
    async fn small_replicas_that_are_filled_one_after_another_keep_the_rate() {
        let rate = CatchUp::at(10 * MIB as u64, Clock::system());
        let began = Clock::system().instant();
        for _ in 0..21 {
            let progress = Progress::new(rate.clone());
            progress.begin_filling();
            late(&progress, MIB).await;
        }
        assert!(began.elapsed() > Duration::from_millis(1_900), "{:?}", began.elapsed());
    }

    #[test]
    fn producers_are_left_most_of_it_and_filling_still_ends() {
        let rate = CatchUp::at(256 * MIB as u64, Clock::system());
        let inner = rate.0.unwrap();
        let beside = |live: usize| inner.rate_beside(Traffic { bytes: live as u64, appends: 1 }, 0.125) / MIB as u64;
        assert_eq!(
            inner.rate_beside(Traffic { bytes: 5_000, appends: 50 }, 0.125),
            32 * MIB as u64,
            "small records count too"
        );
        assert_eq!(beside(0), 256);
        assert_eq!(beside(10 * MIB), 32);
        assert_eq!(beside(100 * MIB), 125, "more than the log grows meanwhile");
        assert_eq!(beside(1_000 * MIB), 256);
    }

    #[tokio::test(start_paused = true)]
    async fn the_rate_of_producers_is_measured_and_forgotten_again() {
        let rate = CatchUp::at(256 * MIB as u64, Clock::system());
        let live = Progress::new(rate.clone());
        for _ in 0..21 {
            live.send(10 * MIB, false).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let inner = rate.0.clone().unwrap();
        let measured = inner.state.lock().unwrap().live.per_second.bytes / MIB as u64;
        assert!((90..=110).contains(&measured), "{measured} MiB/s of 100");
        tokio::time::sleep(3 * WINDOW).await;
        inner.reserve_turn(1);
        tokio::time::sleep(2 * WINDOW).await;
        inner.reserve_turn(1);
        assert_eq!(inner.state.lock().unwrap().live.per_second.bytes, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_keeps_up_never_waits() {
        let progress = Progress::new(CatchUp::at(1, Clock::system()));
        let began = Clock::system().instant();
        for _ in 0..1_000 {
            for _ in 0..15 {
                late(&progress, MIB).await;
            }
            progress.send(MIB, false).await;
        }
        assert_eq!(began.elapsed(), Duration::ZERO);
    }
}
