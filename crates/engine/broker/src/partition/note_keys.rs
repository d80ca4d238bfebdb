//! The keys of those notes of streams and sorted sets that a restore or a standby has to know.

use std::ops::Range;

use bytes::Bytes;

/// The key of the note with the time at which a stream's topic is deleted.
pub const EXPIRY_NOTE: Bytes = Bytes::from_static(b"e");
/// The key of the note that this deletion has begun.
pub const EXPIRED_NOTE: Bytes = Bytes::from_static(b"x");
/// The first byte of the keys that consist of a score and a member of a sorted set.
pub const MEMBER_NOTES: u8 = b's';
/// That byte for the members that a standby has saved, and that join the set only at a failover.
pub const SAVED_MEMBER_NOTES: u8 = b'?';

/// Returns the range of the keys with this first byte.
pub fn keys_beginning_with(first: u8) -> Range<Bytes> {
    Bytes::from(vec![first])..Bytes::from(vec![first.saturating_add(1)])
}
