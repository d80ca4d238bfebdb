//! Aborts the tests when a run makes no progress. If a node's tasks keep each other busy, virtual time stands still;
//! the run would never end, and nothing would show which one it is.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, Once};
use std::time::Duration;

/// A step takes about a millisecond. This is real time, because virtual time stands still.
const TIMEOUT: Duration = Duration::from_secs(60);

static STEPS: AtomicU64 = AtomicU64::new(0);
static RUNNING: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());

/// Registers a run with the watchdog until it is dropped.
pub struct Watched(u64);

impl Watched {
    pub fn new(seed: u64) -> Self {
        static WATCH: Once = Once::new();
        WATCH.call_once(|| drop(std::thread::spawn(watch)));
        RUNNING.lock().unwrap().insert(seed);
        Self(seed)
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        RUNNING.lock().unwrap().remove(&self.0);
    }
}

/// Reports that a millisecond of virtual time has passed in a run.
pub fn stepped() {
    STEPS.fetch_add(1, Ordering::Relaxed);
}

#[allow(clippy::disallowed_methods, reason = "real time is what it watches")]
fn watch() {
    let mut before = STEPS.load(Ordering::Relaxed);
    loop {
        std::thread::sleep(TIMEOUT);
        let steps = STEPS.load(Ordering::Relaxed);
        let running = RUNNING.lock().unwrap().clone();
        if steps == before && !running.is_empty() {
            eprintln!("virtual time stands still in seed(s) {running:?}: a node's tasks keep each other busy");
            std::process::abort();
        }
        before = steps;
    }
}
