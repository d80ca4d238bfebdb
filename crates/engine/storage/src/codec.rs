//! Parts that the binary formats of this crate share: fields, lengths, entry ids and checksums.
//!
//! Never: knows the layout of a file.

use bytes::{Buf, BufMut};
use highwater_types::EntryId;

/// Returns the `N` bytes from `at` on, or `None` if `bytes` is too short.
pub(crate) fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

/// Takes the next `N` bytes from `input`, or `None` if fewer are left.
pub(crate) fn take<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, rest) = input.split_first_chunk()?;
    *input = rest;
    Some(*taken)
}

/// Converts a length to its form on disk. The caller has limited it to far below 4 GiB.
pub(crate) fn length_on_disk(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or_else(|_| unreachable!("a length of {bytes} on disk"))
}

/// Writes an entry id as its term and index.
pub(crate) fn put_id(out: &mut impl BufMut, id: EntryId) {
    out.put_u64_le(id.term.get());
    out.put_u64_le(id.index.get());
}

/// Reads an entry id that [`put_id`] has written.
pub(crate) fn get_id(from: &mut impl Buf) -> Option<EntryId> {
    Some(EntryId::new(from.try_get_u64_le().ok()?, from.try_get_u64_le().ok()?))
}

/// Returns the CRC-32 of `parts`, one after another. `seed` is 0 or the checksum of what precedes them.
pub fn checksum(seed: u32, parts: &[&[u8]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(seed);
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize()
}

/// Stores the checksum of all other bytes in the four bytes at `at`, and returns it. Returns `None` if `bytes` is too
/// short.
pub fn put_checksum(bytes: &mut [u8], at: usize) -> Option<u32> {
    let (before, rest) = bytes.split_at_mut_checked(at)?;
    let (stored, after) = rest.split_first_chunk_mut()?;
    let checksum = checksum(0, &[before, after]);
    *stored = checksum.to_le_bytes();
    Some(checksum)
}

/// Returns the checksum that [`put_checksum`] has stored at `at`; `None` if the other bytes do not match it.
pub(crate) fn verified_checksum(bytes: &[u8], at: usize) -> Option<u32> {
    let (before, rest) = bytes.split_at_checked(at)?;
    let (stored, after) = rest.split_first_chunk()?;
    let stored = u32::from_le_bytes(*stored);
    (checksum(0, &[before, after]) == stored).then_some(stored)
}
