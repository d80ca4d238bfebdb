//! Collects the panics of a run, because a panicking task is silent otherwise.
//! The debug assertions of openraft and of the steady state are active in the simulation.

use std::cell::RefCell;
use std::sync::Once;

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

/// Returns the messages of the panics since the last call.
pub fn take() -> Vec<String> {
    SEEN.take()
}
