//! Tells a quiet log from a busy one. A single append does not show that, because a stream also arrives in small batches.

use highwater_types::Timestamp;

/// The most bytes per second of a quiet log. It bounds what the lane writes twice.
const QUIET_BYTES_MAX: u64 = 512 << 10;

/// The bytes that were appended in the current second, and in the one before it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rate {
    second: i64,
    bytes: u64,
    bytes_before: u64,
}

impl Rate {
    pub(super) const fn note(&mut self, bytes: u64, now: Timestamp) {
        let second = now.as_ms() / 1_000;
        if second != self.second {
            *self = Self { second, bytes: 0, bytes_before: if second - 1 == self.second { self.bytes } else { 0 } };
        }
        self.bytes += bytes;
    }

    pub(super) fn is_quiet(self) -> bool {
        self.bytes.max(self.bytes_before) <= QUIET_BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_quiet_again_after_a_whole_second_with_few_bytes() {
        let mut rate = Rate::default();
        let appends = [(0, 300), (900, 300), (1_900, 1), (2_000, 1), (2_100, 600), (9_000, 1)];
        let are_quiet = appends.map(|(ms, kib)| {
            rate.note(kib << 10, Timestamp::from_ms(ms));
            rate.is_quiet()
        });
        assert_eq!(are_quiet, [true, false, false, true, false, true]);
    }
}
