//! Output for people on standard error: remarks, and the progress of long operations.
//!
//! Invariant: progress is shown only on a terminal, only after one second, and never on standard output.

use std::fmt;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

use highwater_notation::shown::printable_lines;

use crate::clock;
use crate::output::Page;
use crate::text::count;

/// The interval between updates of the progress line.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// Writes one line to standard error, or several if a terminal is too narrow. Errors are ignored, because standard error
/// may be closed.
pub(crate) fn remark(text: impl fmt::Display) {
    styled_remark(&printable_lines(&text.to_string()));
}

/// Does the same without escaping, for a text with colours. The caller escapes what it quotes from the cluster.
pub(crate) fn styled_remark(text: &str) {
    let text = Page::stderr().wrap(text);
    let _ = writeln!(io::stderr().lock(), "{text}");
}

/// The progress of a long operation. The line disappears when this value is dropped.
#[derive(Debug)]
pub(crate) struct Progress {
    verb: &'static str,
    started: Instant,
    next_at: Option<Instant>,
    is_shown: bool,
}

impl Progress {
    /// Starts measuring. `verb` is the past participle in "12 records `verb`".
    pub(crate) fn start(verb: &'static str) -> Self {
        let started = clock::now();
        let next_at = io::stderr().is_terminal().then(|| started + 2 * PROGRESS_INTERVAL);
        Self { verb, started, next_at, is_shown: false }
    }

    /// Starts measuring an operation that writes its result to standard output. Nothing is shown between its lines: only
    /// if they go to a file or a pipe.
    pub(crate) fn beside_output(verb: &'static str) -> Self {
        let mut progress = Self::start(verb);
        progress.next_at = progress.next_at.filter(|_| !io::stdout().is_terminal());
        progress
    }

    /// Shows the number of records and bytes if the interval has passed. Cheap, but not cheap enough to call for every
    /// record.
    pub(crate) fn show(&mut self, records: u64, bytes: u64) {
        self.update(|progress, now| progress.summary(records, bytes, now));
    }

    /// Does the same with a number of messages.
    pub(crate) fn show_messages(&mut self, messages: u64) {
        self.update(|progress, now| {
            let (verb, seconds) = (progress.verb, progress.seconds(now));
            format!("{messages} messages {verb} in {seconds:.1} s: {:.0} messages/s", messages as f64 / seconds)
        });
    }

    /// Does the same, given the number of records that are left to examine.
    pub(crate) fn show_part(&mut self, messages: u64, left: u64) {
        self.update(|progress, now| {
            format!("{messages} messages {} in {:.0} s; up to {left} to go", progress.verb, progress.seconds(now))
        });
    }

    fn update(&mut self, text: impl FnOnce(&Self, Instant) -> String) {
        let now = clock::now();
        if self.next_at.is_none_or(|at| now < at) {
            return;
        }
        self.next_at = Some(now + PROGRESS_INTERVAL);
        self.is_shown = true;
        let mut stderr = io::stderr().lock();
        let _ = write!(stderr, "\r\x1b[K{}", text(self, now));
        let _ = stderr.flush();
    }

    /// Ends the operation. Returns a summary: the number of records, and the rate.
    pub(crate) fn finish(self, records: u64, bytes: u64) -> String {
        self.summary(records, bytes, clock::now())
    }

    fn summary(&self, records: u64, bytes: u64, now: Instant) -> String {
        let (verb, seconds) = (self.verb, self.seconds(now));
        format!(
            "{} ({}) {verb} in {seconds:.2} s: {:.0} records/s, {:.1} MB/s",
            count(records, "record"),
            megabytes(bytes),
            records as f64 / seconds,
            bytes as f64 / 1e6 / seconds
        )
    }

    fn seconds(&self, now: Instant) -> f64 {
        (now - self.started).as_secs_f64().max(1e-9)
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.is_shown {
            let _ = write!(io::stderr().lock(), "\r\x1b[K");
        }
    }
}

fn megabytes(bytes: u64) -> String {
    match bytes {
        0..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{:.1} kB", bytes as f64 / 1e3),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_says_how_many_and_how_fast() {
        let summary = |verb, records, bytes, elapsed| {
            let progress = Progress::start(verb);
            progress.summary(records, bytes, progress.started + elapsed)
        };
        let text = summary("acknowledged", 2_000, 3_000_000, Duration::from_secs(2));
        assert_eq!(text, "2000 records (3.0 MB) acknowledged in 2.00 s: 1000 records/s, 1.5 MB/s");
        assert!(summary("read", 1, 5, Duration::ZERO).starts_with("1 record (5 B) read"));
    }
}
