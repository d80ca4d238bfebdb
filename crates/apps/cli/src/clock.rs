//! The clocks: the only module of the command line tool that reads the time.
//!
//! Owns: the monotonic clock for measurements and progress, the wall clock for relative times such as `15m ago`, and
//! unique names.
//!
//! Never: sets the timestamps of records. The client does that, and the server has its own clock.
#![allow(clippy::disallowed_methods, reason = "this is the clock")]

use std::time::{Instant, SystemTime};

use highwater_types::Timestamp;

/// Returns the monotonic time.
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Returns the date and time of this machine.
pub(crate) fn wall() -> Timestamp {
    SystemTime::now().into()
}

/// Returns a name that starts with `prefix` and that no other run on this machine uses.
pub(crate) fn unique_name(prefix: &str) -> String {
    format!("{prefix}-{}-{}", wall(), std::process::id())
}
