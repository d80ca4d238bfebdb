//! The flow control of a stream of records: how many bytes the server may send ahead.
//!
//! Owns: the count of bytes that were taken and not yet returned as credit. Pure.
//!
//! Invariant: the credit at the server, the bytes that wait, and the bytes to be returned add up to the window, so the
//! memory in use exceeds the window by at most the last batch.

/// With less credit the server would have to wait after every message.
pub(crate) const CREDIT_BYTES_MIN: usize = 64 * 1024;

/// The credit of successive streams.
#[derive(Debug, Default)]
pub(crate) struct Credit {
    window: i64,
    /// Bytes that were taken and not yet returned as credit; negative if more bytes wait than the window allows.
    unreturned: i64,
}

impl Credit {
    pub(crate) fn new(window_bytes: usize) -> Self {
        Self { window: i64::try_from(window_bytes).unwrap_or(i64::MAX), unreturned: 0 }
    }

    /// Returns the most bytes that the server may send ahead.
    pub(crate) fn window(&self) -> usize {
        usize::try_from(self.window).unwrap_or(usize::MAX)
    }

    /// Returns the credit for a new stream, while `waiting_bytes` of the previous stream are still waiting.
    pub(crate) fn begin(&mut self, waiting_bytes: usize) -> u64 {
        let room = self.window - i64::try_from(waiting_bytes).unwrap_or(i64::MAX);
        self.unreturned = room.min(0);
        room.max(0).unsigned_abs()
    }

    /// Notes that the program has taken this many bytes, or that they were dropped.
    pub(crate) fn take(&mut self, bytes: usize) {
        self.unreturned = self.unreturned.saturating_add(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    pub(crate) fn is_due(&self) -> bool {
        // Half a window is often enough that the server never waits, and seldom enough to cost nothing.
        self.unreturned > 0 && self.unreturned.saturating_mul(2) >= self.window
    }

    /// Returns the credit that the server gets back now.
    pub(crate) fn take_due(&mut self) -> Option<u64> {
        self.is_due().then(|| std::mem::take(&mut self.unreturned).unsigned_abs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credit_is_returned_when_half_a_window_was_taken() {
        let mut credit = Credit::new(100);
        assert_eq!(credit.begin(0), 100);
        credit.take(49);
        assert_eq!(credit.take_due(), None);
        credit.take(1);
        assert_eq!((credit.take_due(), credit.take_due()), (Some(50), None));
    }

    #[test]
    fn waiting_bytes_count_when_a_stream_begins() {
        let mut credit = Credit::new(100);
        assert_eq!(credit.begin(60), 40);
        credit.take(60);
        assert_eq!(credit.take_due(), Some(60), "the server has the whole window again");
        assert_eq!(credit.begin(1_000), 0, "a batch larger than the window waits");
        credit.take(1_000);
        assert_eq!(credit.take_due(), Some(100), "the window does not grow");
    }
}
