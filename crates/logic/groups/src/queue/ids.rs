//! Names and numbers of queues: workers, reasons, priorities, hashes of keys and tenants, ack tokens.
//!
//! Each type checks or cuts its text once, when a value is created.

use std::num::NonZeroU64;
use std::sync::Arc;

use highwater_types::queue::{PRIORITY_LEVEL_MAX, PRIORITY_MAX};
use highwater_types::wire::{DecodeError, Raw, Value, malformed};
use highwater_types::{Offset, number, text};

use super::limits;
use crate::consumer::ids::checked_text;

checked_text! {
    /// A worker, as it calls itself. In-flight caps count by it, and the journal of a message names it.
    WorkerId, "worker id", 1..=limits::WORKER_ID_BYTES_MAX
}

impl WorkerId {
    /// Returns the placeholder for an unknown worker.
    pub(super) fn unknown() -> Self {
        Self(Arc::from("?"))
    }
}

text! {
    /// The reason that an attempt failed, in the words of the worker. A long text is cut to
    /// [`limits::REASON_BYTES_MAX`] instead of refused, so that its length cannot prevent a failure from being recorded.
    Reason
}

impl Reason {
    /// Wraps a text, cut to the maximum length.
    pub fn new(text: &str) -> Self {
        Self(Arc::from(&text[..text.floor_char_boundary(limits::REASON_BYTES_MAX)]))
    }
}

impl Value for Reason {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.0.as_bytes());
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        raw.text().map(Self::new)
    }
}

/// The priority of a message; the highest is delivered first. The default is [`Priority::DEFAULT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Priority(u8);

impl Priority {
    /// The priority of messages that set none.
    pub const DEFAULT: Self = Self(4);
    /// The highest value of the header `priority`.
    pub const MAX: Self = Self(PRIORITY_MAX);

    /// Returns a priority. A value above the highest becomes the highest.
    pub const fn new(value: u8) -> Self {
        if value > Self::MAX.0 { Self::MAX } else { Self(value) }
    }

    /// Does the same on the wider scale of named queues.
    pub const fn of_level(value: u8) -> Self {
        Self(value)
    }

    /// Returns the priorities from this one down. The usual ones are always among them.
    pub(super) fn descending(self) -> impl Iterator<Item = Self> {
        (0..=self.0.max(PRIORITY_LEVEL_MAX)).rev().map(Self)
    }

    pub const fn get(self) -> u8 {
        self.0
    }
}

impl Default for Priority {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// A hash of a message's key. Two keys with the same hash are ordered as if they were one key, which only delays their
/// messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyHash(NonZeroU64);

impl KeyHash {
    /// The key of every message in a queue that is ordered by partition.
    pub(super) const PARTITION: Self = Self(NonZeroU64::MIN);

    /// Wraps a hash. 0 becomes another value, so that an `Option` of a hash takes no extra memory.
    pub const fn new(hash: u64) -> Self {
        match NonZeroU64::new(hash) {
            Some(hash) => Self(hash),
            None => Self(NonZeroU64::MAX),
        }
    }

    /// Returns the hash of a key.
    pub fn of(key: &[u8]) -> Self {
        Self::new(hash(key))
    }

    pub(super) const fn get(self) -> u64 {
        self.0.get()
    }
}

number! {
    /// A hash of the tenant that a message belongs to; 0 means no tenant.
    Tenant(u64)
}

impl Tenant {
    /// The tenant of all messages that name none.
    pub const NONE: Self = Self(0);

    /// Returns the tenant whose header has this value. An empty one names none.
    pub fn named(value: &[u8]) -> Self {
        if value.is_empty() { Self::NONE } else { Self(hash(value)) }
    }
}

/// Returns the 64-bit FNV-1a hash, which is the same on every node and in every version, as a handover needs.
fn hash(bytes: &[u8]) -> u64 {
    const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;
    bytes.iter().fold(BASIS, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(PRIME))
}

number! {
    /// Random bits that are unique to one [`LeaseTable`](super::LeaseTable) among all queues, so that a token of
    /// another lease table never matches.
    Nonce(u64)
}

number! {
    /// Counts the leases of one lease table.
    Serial(u64)
}

/// The token that a worker presents to settle a message. It is fenced: a token of a lease that ended, or of another
/// worker's lease, has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AckToken {
    /// The message.
    pub offset: Offset,
    /// The lease table that leased it.
    pub nonce: Nonce,
    /// The lease.
    pub serial: Serial,
}

impl Value for AckToken {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.to_bytes());
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        Self::from_bytes(raw.bytes()?).ok_or_else(|| malformed("the token of a message is invalid"))
    }
}

impl AckToken {
    /// The length of an encoded token.
    pub const BYTES: usize = 24;

    /// Encodes the token for a worker, which treats it as opaque.
    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        let numbers = [self.offset.get(), self.nonce.get(), self.serial.get()];
        for (place, byte) in bytes.iter_mut().zip(numbers.into_iter().flat_map(u64::to_le_bytes)) {
            *place = byte;
        }
        bytes
    }

    /// Decodes a token; returns `None` when the bytes are not a valid one.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let bytes: &[u8; Self::BYTES] = bytes.try_into().ok()?;
        let (numbers, _) = bytes.as_chunks::<8>();
        let mut numbers = numbers.iter().map(|number| u64::from_le_bytes(*number));
        Some(Self {
            offset: Offset::new(numbers.next()?)?,
            nonce: Nonce(numbers.next()?),
            serial: Serial(numbers.next()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_comes_back_as_it_went() {
        let token = AckToken { offset: Offset::new(7).unwrap(), nonce: Nonce::new(u64::MAX), serial: Serial::new(3) };
        assert_eq!(AckToken::from_bytes(&token.to_bytes()), Some(token));
        assert_eq!(AckToken::from_bytes(&token.to_bytes()[1..]), None);
        assert_eq!(AckToken::from_bytes(&[0xFF; 24]), None, "the offset is out of range");
    }

    #[test]
    fn a_reason_is_cut_between_characters() {
        let reason = Reason::new(&"ü".repeat(1_000));
        assert_eq!(reason.as_str().len(), limits::REASON_BYTES_MAX);
        assert_eq!(Reason::new(&format!("x{}", "ü".repeat(1_000))).as_str().len(), limits::REASON_BYTES_MAX - 1);
    }
}
