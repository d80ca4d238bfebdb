//! Collects the panics of a run, because a panicking task is silent otherwise.
//!
//! openraft's debug assertions are active in the simulation. One of them is known to be wrong: a deposed leader's
//! replication task may request a reversed range. In a release build that becomes a heartbeat, which the follower
//! rejects because of its vote. The panic ends only that task; it is counted, but not treated as an error.

use std::cell::RefCell;
use std::sync::Once;

const KNOWN: &[&str] = &["stream_state.rs:228"];

thread_local! {
    static SEEN: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    static WATCHED: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// Collects the panics on its thread while it exists.
pub struct Watch;

impl Drop for Watch {
    fn drop(&mut self) {
        WATCHED.set(false);
        if std::thread::panicking() {
            // The simulation itself has failed.
            eprintln!("{:#?}", SEEN.take());
        }
    }
}

/// Starts to collect the panics on this thread.
pub fn watch() -> Watch {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if WATCHED.get() {
                let at = panic.location().map(ToString::to_string).unwrap_or_default();
                let words = panic.payload_as_str().unwrap_or("?").to_owned();
                SEEN.with_borrow_mut(|seen| seen.push(format!("{at}: {words}")));
            } else {
                usual(panic);
            }
        }));
    });
    SEEN.take();
    WATCHED.set(true);
    Watch
}

/// Returns the panics since the last call: the messages of real ones, and the number of known false alarms.
pub fn take() -> (Vec<String>, u64) {
    let (known, ours): (Vec<String>, Vec<String>) =
        SEEN.take().into_iter().partition(|words| KNOWN.iter().any(|known| words.contains(known)));
    (ours, known.len() as u64)
}
