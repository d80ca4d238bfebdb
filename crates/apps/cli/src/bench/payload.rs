//! The payloads of the benchmarks: bytes that no codec can compress, and payloads that carry the time at which they
//! were due.
//!
//! Invariant: two records less than 4 MiB apart share no bytes of the pool, so a batch does not compress either.

use bytes::{Bytes, BytesMut};

const POOL_BYTES: usize = 4 * 1024 * 1024;

/// Generates payloads of one size, as slices of a pool of random bytes.
#[derive(Debug)]
pub(crate) struct Payloads {
    pool: Bytes,
    size: usize,
    at: usize,
}

impl Payloads {
    /// Creates a generator of payloads of `size` bytes.
    pub(crate) fn new(size: usize) -> Self {
        let mut pool = BytesMut::with_capacity(POOL_BYTES + size);
        let mut state = 0x9e37_79b9_7f4a_7c15_u64;
        while pool.len() < POOL_BYTES + size {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            // The multiplication breaks up the linear patterns of the xorshift generator.
            let word = state.wrapping_mul(0x2545_f491_4f6c_dd1d).to_le_bytes();
            pool.extend_from_slice(&word);
        }
        Self { pool: pool.freeze(), size, at: 0 }
    }

    /// Returns the next payload, without copying it.
    pub(crate) fn next(&mut self) -> Bytes {
        if self.at >= POOL_BYTES {
            self.at = 0;
        }
        let payload = self.pool.slice(self.at..self.at + self.size);
        self.at += self.size.max(1);
        payload
    }
}

/// Returns a payload of `size` bytes, at least 8, that begins with the time at which it was due, in microseconds.
pub(crate) fn stamped(due_us: u64, size: usize) -> Bytes {
    let mut payload = BytesMut::with_capacity(size.max(8));
    payload.extend_from_slice(&due_us.to_be_bytes());
    payload.resize(size.max(8), 7);
    payload.freeze()
}

/// Returns the due time of a payload in microseconds; `None` if the payload is too short to carry one.
pub(crate) fn stamp_of(payload: &[u8]) -> Option<u64> {
    payload.first_chunk::<8>().map(|stamp| u64::from_be_bytes(*stamp))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_have_their_size_and_differ() {
        let mut payloads = Payloads::new(1_000);
        let first = payloads.next();
        let second = payloads.next();
        assert_eq!((first.len(), second.len()), (1_000, 1_000));
        assert_ne!(first, second);
        for _ in 0..10_000 {
            assert_eq!(payloads.next().len(), 1_000, "also when the pool wraps around");
        }
    }

    #[test]
    fn an_empty_payload_is_possible() {
        assert!(Payloads::new(0).next().is_empty());
    }

    #[test]
    fn a_stamp_comes_back() {
        assert_eq!(stamp_of(&stamped(123_456, 1_024)), Some(123_456));
        assert_eq!(stamped(1, 3).len(), 8);
        assert_eq!(stamp_of(b"short"), None);
    }
}
