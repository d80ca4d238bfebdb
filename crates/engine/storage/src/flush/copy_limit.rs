//! Chooses between writing twice, through the journal, and writing once (`docs/adr/016`).
//!
//! The journal saves operations and costs bytes. What a disk is short of shows in the writes that pile up during a round:
//! they stay small while it has bandwidth to spare, and grow when it has none. So no setting and no clock is needed.

use std::sync::atomic::{AtomicI64, Ordering};

/// Up to this size, the write of one log in one round costs a disk more as an operation than by its bytes.
pub(crate) const SMALL_WRITE_BYTES_MAX: u64 = 32 << 10;

/// The most bytes that are copied for one log. Such a copy carries small writes over a stall of the disk.
const COPY_BYTES_MAX: u64 = 512 << 10;
/// A single copy may use up this fraction of the balance.
const BALANCE_PER_COPY: u64 = 16;

/// The most bytes that are written twice in vain when a stream of large writes begins.
const BALANCE_MAX: i64 = 32 << 20;
/// The most bytes of small writes that busy logs make without the journal after such a stream has ended.
const BALANCE_MIN: i64 = -(8 << 20);

/// The bytes of recent small writes, less those of recent large ones.
#[derive(Debug, Default)]
pub(crate) struct CopyLimit(AtomicI64);

impl CopyLimit {
    /// Notes the bytes that a round has taken from a log.
    pub(crate) fn note_write(&self, bytes: u64) {
        let change = i64::try_from(bytes).unwrap_or(i64::MAX);
        let change = if bytes <= SMALL_WRITE_BYTES_MAX { change } else { -change };
        let changed = |balance: i64| Some(balance.saturating_add(change).clamp(BALANCE_MIN, BALANCE_MAX));
        let _never_refused = self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, changed);
    }

    /// Returns up to how many pending bytes a log keeps a copy of them for the journal.
    pub(crate) fn bytes_max(&self, is_quiet: bool) -> u64 {
        match u64::try_from(self.0.load(Ordering::Relaxed)) {
            Ok(balance) => (balance / BALANCE_PER_COPY).clamp(SMALL_WRITE_BYTES_MAX, COPY_BYTES_MAX),
            Err(_) if is_quiet => SMALL_WRITE_BYTES_MAX,
            Err(_) => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_writes_earn_large_copies_and_large_writes_end_those_of_busy_logs() {
        let limit = CopyLimit::default();
        let kib_after = |writes: usize, kib: u64| {
            (0..writes).for_each(|_| limit.note_write(kib << 10));
            [true, false].map(|is_quiet| limit.bytes_max(is_quiet) >> 10)
        };
        assert_eq!(kib_after(0, 0), [32, 32]);
        assert_eq!(kib_after(100_000, 4), [512, 512]);
        assert_eq!(kib_after(100, 200), [512, 512], "a stall changes nothing");
        assert_eq!(kib_after(100, 200), [32, 0], "a stream does");
        kib_after(100_000, 200);
        assert_eq!(kib_after(256, 32), [32, 32], "however long it was");
    }
}
