//! The trace of a run with virtual times: always a fingerprint, and the lines on request.

use std::cell::RefCell;
use std::fmt;
use std::io::Write;

thread_local! {
    static TRACE: RefCell<Trace> = const { RefCell::new(Trace { now: 0, fingerprint: 0, shows: false, lines: Vec::new() }) };
}

struct Trace {
    now: u64,
    fingerprint: u64,
    shows: bool,
    /// The fingerprints after each line, to find where two runs of one seed differ.
    lines: Vec<u64>,
}

/// Begins a trace on this thread. With `shows`, every line is printed at once.
pub fn begin(shows: bool) {
    TRACE.set(Trace { now: 0, fingerprint: 0xcbf2_9ce4_8422_2325, shows, lines: Vec::new() });
}

/// Sets the virtual time.
pub fn set_now(now: u64) {
    TRACE.with_borrow_mut(|trace| trace.now = now);
}

pub fn now() -> u64 {
    TRACE.with_borrow(|trace| trace.now)
}

/// Adds a line to the trace.
pub fn put(line: fmt::Arguments<'_>) {
    TRACE.with_borrow_mut(|trace| {
        let line = format!("{:>7} ms  {line}", trace.now);
        for byte in line.bytes() {
            trace.fingerprint = (trace.fingerprint ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        trace.lines.push(trace.fingerprint);
        if trace.shows {
            let _nobody_reads = writeln!(std::io::stderr(), "{line}");
        }
    });
}

/// Returns the fingerprint of the trace since [`begin`], and the fingerprints after each line.
pub fn end() -> (u64, Vec<u64>) {
    TRACE.with_borrow_mut(|trace| (trace.fingerprint, std::mem::take(&mut trace.lines)))
}

/// Adds a formatted line to the trace.
macro_rules! note {
    ($($arg:tt)*) => { $crate::trace::put(format_args!($($arg)*)) };
}
pub(crate) use note;
