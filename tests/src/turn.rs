//! Limits how many tests run real processes at the same time. Most other tests wait, so more of them run than there are
//! cores; nodes that get too little of the processor would elect new leaders.

use std::cell::Cell;
use std::sync::{Condvar, Mutex, PoisonError};

/// The number of tests with real processes that run at the same time.
const TURNS: isize = 4;

/// Negative while tests that began before [`take_all`] still run.
static FREE: Mutex<isize> = Mutex::new(TURNS);
static FREED: Condvar = Condvar::new();

thread_local! {
    static TURN: Turn = Turn::wait();
}

/// The number of turns that a test holds.
struct Turn(Cell<isize>);

impl Turn {
    fn wait() -> Self {
        let free = FREE.lock().unwrap_or_else(PoisonError::into_inner);
        let mut free = FREED.wait_while(free, |free| *free <= 0).unwrap_or_else(PoisonError::into_inner);
        *free -= 1;
        Self(Cell::new(1))
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        *FREE.lock().unwrap_or_else(PoisonError::into_inner) += self.0.get();
        FREED.notify_all();
    }
}

/// Waits until this test may start processes. Its turn ends with its thread: each test has one.
///
/// Call this before taking a lock for which tests with a turn may wait. Otherwise they could hold every turn, and wait for
/// a test that needs one.
pub fn wait() {
    TURN.with(|_| ());
}

/// Like [`wait`], but no other test gets a turn until this one has ended. Those that have one go on.
pub fn take_all() {
    TURN.with(|turn| *FREE.lock().unwrap_or_else(PoisonError::into_inner) -= TURNS - turn.0.replace(TURNS));
}
