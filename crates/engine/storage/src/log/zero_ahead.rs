//! Writes zeros ahead of a log whose producers wait for small batches, while the disk has nothing else to do. One sync
//! then converts the extents for many appends (`docs/adr/010`).

use super::Inner;
use super::writer::Writer;
use crate::disk::write_zeros;
use crate::locks::lock;
use crate::{FileError, FileStep};

/// Above this size of a round, writing its bytes twice takes longer than converting their extents.
const ROUND_BYTES_MAX: u64 = 72 << 10;

/// A step is for as many rounds as were small in a row, up to this number. Each step costs a slow sync, for which an
/// append may have to wait.
const STEP_ROUNDS_MAX: u32 = 128;
const STEP_BYTES_MIN: u64 = 256 << 10;
const STEP_BYTES_MAX: u64 = 2 << 20;

/// The most bytes that are written while appends wait for the writer's lock.
const PIECE_BYTES: u64 = 64 << 10;

/// The latest rounds of a log, as far as all of them were small and waited for.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SmallRounds {
    count: u32,
    last_bytes: u64,
}

impl SmallRounds {
    pub(super) fn note(&mut self, bytes: u64, is_awaited: bool) {
        if bytes > 0 {
            let is_small = is_awaited && bytes <= ROUND_BYTES_MAX;
            *self = Self { count: if is_small { self.count.saturating_add(1) } else { 0 }, last_bytes: bytes };
        }
    }

    fn step_bytes(self) -> u64 {
        (self.last_bytes * u64::from(self.count.min(STEP_ROUNDS_MAX))).clamp(STEP_BYTES_MIN, STEP_BYTES_MAX)
    }
}

impl Inner {
    /// Writes a step of zeros if the next round would reach space that was never written.
    pub(super) fn zero_ahead(&self) -> Result<(), FileError> {
        let Some(pieces) = self.pieces_due(&lock(&self.writer)) else { return Ok(()) };
        for _ in 0..pieces {
            let writer = &mut *lock(&self.writer);
            let Some(active) = writer.active.as_mut().filter(|_| !writer.is_closed) else { break };
            if active.space.file.is_pooled() {
                break;
            }
            if active.space.open().is_err() {
                // The next reservation reports it.
                break;
            }
            let start = active.zeroed_below.max(active.position);
            let end = (start + 1).next_multiple_of(PIECE_BYTES).min(active.space.allocated());
            write_zeros(&*active.space.file, start..end).map_err(FileError::io(FileStep::Write, &active.space.path))?;
            active.zeroed_below = end;
            active.is_dirty |= start < end;
            active.copy = Vec::new();
            self.announce(writer);
        }
        Ok(())
    }

    fn pieces_due(&self, writer: &Writer) -> Option<u64> {
        let (active, rounds) = (writer.active.as_ref()?, writer.small_rounds);
        let gains = active.space.overwrites_in_place && !active.space.is_recycled();
        let is_due = rounds.count >= self.options().zero_after_rounds
            && active.position + rounds.last_bytes > active.zeroed_below;
        (gains && is_due).then(|| rounds.step_bytes().div_ceil(PIECE_BYTES))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step_kib_after(rounds: u32, round_kib: u64) -> u64 {
        let mut small = SmallRounds::default();
        (0..rounds).for_each(|_| small.note(round_kib << 10, true));
        small.step_bytes() >> 10
    }

    #[test]
    fn a_step_grows_with_the_rounds_up_to_a_limit() {
        assert_eq!([16, 64, 128, 1_000].map(|rounds| step_kib_after(rounds, 8)), [256, 512, 1_024, 1_024]);
        assert_eq!(step_kib_after(1_000, 1), 256);
        assert_eq!(step_kib_after(1_000, 64), 2_048);
    }
}
