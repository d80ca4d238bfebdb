//! Time and random IDs: the one place of a node that gets either from the machine.
//!
//! Owns: the node's time, which stamps and ages everything that has a date; the monotonic clock for deadlines; and the
//! random IDs that a node creates. All other code receives a [`Clock`], or a value that came from one.
//!
//! Invariant: the node's time goes back only when it follows a clock that was set back by more than two seconds.
#![allow(clippy::disallowed_methods, reason = "this is the clock")]

mod node_time;
mod test_clock;

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use highwater_types::{NodeId, Timestamp};
use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;
use uuid::Uuid;

pub use self::node_time::{Jump, Times};
use self::node_time::{NodeTime, Reading, STEP_MS_MAX};
pub use self::test_clock::{Advances, CatchUp, TestClock};

/// The value of `decided_at` that no clock shows.
const UNDECIDED: i64 = i64::MIN;

/// A clock. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Clock(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    source: Source,
    time: Mutex<NodeTime>,
    /// The last time of the node, and the system time at which it was decided. They spare most calls the lock.
    /// Only a trusted time is kept here.
    decided: AtomicI64,
    decided_at: AtomicI64,
    test_clock: Option<Arc<TestClock>>,
}

#[derive(Debug)]
enum Source {
    System,
    /// A simulated machine: its clocks in milliseconds, and the number and the seed of its IDs.
    Simulated {
        system: AtomicI64,
        uptime: AtomicI64,
        ids: AtomicU64,
        seed: u64,
    },
}

impl Source {
    fn system_ms(&self) -> i64 {
        match self {
            Self::System => Timestamp::from(SystemTime::now()).as_ms(),
            Self::Simulated { system, .. } => system.load(Ordering::Relaxed),
        }
    }

    /// Unlike the monotonic clock, the uptime includes the time for which the machine was suspended.
    fn uptime_ms(&self) -> i64 {
        match self {
            Self::System => {
                let uptime = clock_gettime(ClockId::Boottime);
                uptime.tv_sec * 1_000 + uptime.tv_nsec / 1_000_000
            }
            Self::Simulated { uptime, .. } => uptime.load(Ordering::Relaxed),
        }
    }

    /// Reads both clocks at one moment. A thread that is stopped between the two would see a step.
    fn read(&self) -> Reading {
        loop {
            let (uptime, system) = (self.uptime_ms(), self.system_ms());
            if self.uptime_ms() - uptime <= 1 {
                return Reading { system, uptime };
            }
        }
    }
}

impl Clock {
    /// Returns the machine's clock.
    pub fn system() -> Self {
        Self::of(Source::System, None)
    }

    /// Returns the machine's clock with a [`TestClock`], through which the test of an application moves the node's time.
    pub fn for_tests() -> Self {
        Self::of(Source::System, Some(Arc::new(TestClock::new())))
    }

    /// Returns a clock that stands at `start` until [`Clock::advance`] moves it. Its IDs are the same in every run.
    ///
    /// Its monotonic time is the runtime's, which a test can pause and move separately.
    pub fn manual(start: Timestamp) -> Self {
        Self::simulated(0, start)
    }

    /// Does the same for one of several simulated machines. Its IDs come from `seed`.
    pub fn simulated(seed: u64, start: Timestamp) -> Self {
        let (system, uptime) = (AtomicI64::new(start.as_ms()), AtomicI64::new(0));
        Self::of(Source::Simulated { system, uptime, ids: AtomicU64::new(0), seed }, None)
    }

    fn of(source: Source, test_clock: Option<Arc<TestClock>>) -> Self {
        let time = Mutex::new(NodeTime::new(source.read()));
        Self(Arc::new(Inner {
            source,
            time,
            decided: AtomicI64::new(0),
            decided_at: AtomicI64::new(UNDECIDED),
            test_clock,
        }))
    }

    /// Returns the node's time: that of the system clock, unless that has just jumped or the other nodes disagree. A
    /// single node follows a jump ahead at once, so use [`Clock::trusted`] to delete by age.
    pub fn now(&self) -> Timestamp {
        self.times().now
    }

    /// Returns the node's time without a jump ahead that may still be corrected.
    pub fn trusted(&self) -> Timestamp {
        self.times().trusted
    }

    /// Returns both times at one moment.
    pub fn times(&self) -> Times {
        let real = self.real();
        let Some(test_clock) = self.test_clock() else { return real };
        let lead_ms = test_clock.lead_ms();
        Times {
            now: real.now.plus_ms(lead_ms),
            trusted: real.trusted.plus_ms(lead_ms),
            jumped_to: real.jumped_to.map(|to| to.plus_ms(lead_ms)),
        }
    }

    /// Returns both times without the lead of a test clock, for credentials and for the sessions of clients.
    pub fn real(&self) -> Times {
        let Inner { source, decided, decided_at, .. } = &*self.0;
        if decided_at.load(Ordering::Acquire) == source.system_ms() {
            return Times::agreed(Timestamp::from_ms(decided.load(Ordering::Relaxed)));
        }
        self.with(|time, now| {
            let times = time.times(now);
            if times.jumped_to.is_none() {
                decided.store(times.now.as_ms(), Ordering::Relaxed);
                decided_at.store(now.system, Ordering::Release);
            }
            times
        })
    }

    /// Returns the node's time, and the other one that may be right: that of the system clock, or that without a jump
    /// which the node follows. A date from another machine is accepted if it fits one of them. Neither includes
    /// the lead of a test clock.
    pub fn candidates(&self) -> [Timestamp; 2] {
        let times = self.real();
        let other = if times.jumped_to.is_some() { times.trusted } else { self.machine() };
        [times.now, other]
    }

    /// Returns the time of the system clock, right or wrong.
    pub fn machine(&self) -> Timestamp {
        Timestamp::from_ms(self.0.source.system_ms())
    }

    /// Returns how far the system clock is ahead of the trusted time in milliseconds, or behind it if negative. `None` if
    /// they agree, and until [`Clock::confirm`].
    pub fn error_ms(&self) -> Option<i64> {
        let error_ms = self.with(|time, now| time.is_confirmed().then(|| now.system - time.trusted(now).as_ms()));
        error_ms.filter(|ms| ms.unsigned_abs() > STEP_MS_MAX)
    }

    /// Returns the jump that a restart has to know of.
    pub fn jump(&self) -> Option<Jump> {
        self.with(NodeTime::jump)
    }

    /// Continues after a run of the node that ended at `last`, and was ignoring `jump`. The system clock may have jumped
    /// since, so the node's time continues at `last` until [`Clock::confirm`].
    pub fn resume(&self, last: Timestamp, jump: Option<Jump>) {
        self.with(|time, now| time.resume(now, last, jump));
    }

    /// Ends the doubt of [`Clock::resume`]: another node has answered, or none is needed.
    pub fn confirm(&self) {
        self.with(|time, _| time.confirm());
    }

    /// Does the same for a cluster of one, which follows a jump ahead at once until another node answers.
    pub fn begin_alone(&self) {
        self.with(|time, _| time.begin_alone());
    }

    /// Returns the time without regard to the other nodes, which is what they are told.
    pub fn own_time(&self) -> Timestamp {
        self.with(NodeTime::own_time)
    }

    /// Returns the uptime of the machine in milliseconds, for [`Clock::hear`].
    pub fn uptime_ms(&self) -> i64 {
        self.0.source.uptime_ms()
    }

    /// Notes the [`Clock::own_time`] of another node, which was requested at the uptime `asked_at_ms`.
    pub fn hear(&self, node: NodeId, theirs: Timestamp, asked_at_ms: i64) {
        self.with(|time, now| time.hear(now, node, theirs, asked_at_ms));
    }

    /// Notes the [`Clock::own_time`] in a request, whose age is unknown. It only counts until [`Clock::confirm`], so that a
    /// follower does not date the entries of that node by the end of its own previous run.
    pub fn hear_late(&self, theirs: Timestamp) {
        self.with(|time, now| time.hear_late(now, theirs));
    }

    /// Forgets the time of the nodes for which `keeps` is false.
    pub fn retain_nodes(&self, keeps: impl Fn(NodeId) -> bool) {
        self.with(|time, _| time.retain_nodes(keeps));
    }

    fn with<T>(&self, act: impl FnOnce(&mut NodeTime, Reading) -> T) -> T {
        // Each change leaves a usable state, so a panic elsewhere does no harm.
        let mut time = self.0.time.lock().unwrap_or_else(PoisonError::into_inner);
        self.0.decided_at.store(UNDECIDED, Ordering::Relaxed);
        act(&mut time, self.0.source.read())
    }

    /// Returns the monotonic time, for deadlines and measured durations.
    pub fn instant(&self) -> Instant {
        Instant::now()
    }

    /// Returns the controls of a clock that was created by [`Clock::for_tests`].
    pub fn test_clock(&self) -> Option<&TestClock> {
        self.0.test_clock.as_deref()
    }

    /// Returns how far a test has moved the node's time ahead. A monotonic timer that stands for a time which users
    /// see, such as a lease, has to add it.
    pub fn lead(&self) -> Duration {
        Duration::from_millis(self.lead_ms())
    }

    /// Returns the same in milliseconds.
    pub fn lead_ms(&self) -> u64 {
        self.test_clock().map_or(0, TestClock::lead_ms)
    }

    /// Returns the future advances of a test clock. The caller must keep polling them, because each waits for it.
    pub fn advances(&self) -> Advances {
        self.0.test_clock.as_ref().map(Advances::of).unwrap_or_default()
    }

    /// Lets time pass on a simulated machine. Has no effect on other clocks.
    pub fn advance(&self, by: Duration) {
        if let Source::Simulated { system, uptime, .. } = &self.0.source {
            let ms = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
            self.with(|_, _| [system, uptime].map(|clock| clock.fetch_add(ms, Ordering::Relaxed)));
        }
    }

    /// Sets the clock of a simulated machine, as an operator or a time server might. Has no effect on other clocks.
    pub fn set(&self, time: Timestamp) {
        if let Source::Simulated { system, .. } = &self.0.source {
            system.store(time.as_ms(), Ordering::Relaxed);
        }
    }

    /// Returns an ID that no other node or run has created. The IDs of a simulated machine follow a fixed sequence.
    pub fn unique_id(&self) -> Uuid {
        match &self.0.source {
            Source::System => Uuid::new_v4(),
            Source::Simulated { ids, seed, .. } => next_id(*seed, ids),
        }
    }
}

/// Returns the next ID of the sequence that `seed` begins. `ids` is the number of IDs so far.
fn next_id(seed: u64, ids: &AtomicU64) -> Uuid {
    let count = ids.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
    let bytes = (u128::from(seed) << 64) | u128::from(count);
    uuid::Builder::from_random_bytes(bytes.to_be_bytes()).into_uuid()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_system_clock_does_not_depend_on_the_time_of_the_runtime() {
        let clock = Clock::system();
        let first = clock.now();
        tokio::time::advance(Duration::from_secs(3_600)).await;
        assert!(clock.now().ms_since(first) < 3_600_000);
        assert_eq!((clock.error_ms(), clock.jump()), (None, None));
    }

    #[test]
    fn time_goes_on_while_a_step_is_ignored() {
        let (clock, at) = (Clock::simulated(1, Timestamp::from_ms(50_000)), Timestamp::from_ms);
        assert_eq!(clock.now(), at(50_000));
        clock.set(at(10_000));
        clock.advance(Duration::from_secs(1));
        assert_eq!((clock.candidates(), clock.error_ms()), ([at(51_000), at(11_000)], Some(-40_000)));
        assert_ne!(clock.unique_id(), Clock::simulated(2, Timestamp::default()).unique_id());
    }

    #[test]
    fn a_manual_clock_moves_by_hand_only() {
        let clock = Clock::manual(Timestamp::from_ms(1_000));
        assert_eq!(clock.now(), clock.now());
        clock.clone().advance(Duration::from_secs(2));
        assert_eq!(clock.now(), Timestamp::from_ms(3_000));
        let (first, second) = (clock.unique_id(), clock.unique_id());
        assert_ne!(first, second);
        assert_eq!(Clock::manual(Timestamp::default()).unique_id(), first);
    }
}
