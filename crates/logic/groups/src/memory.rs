//! What the parts of a group take of the memory of its coordinator's leader, which has members both in the image and in their
//! sessions. `tests/shares.rs` compares these figures with the memory of a process.

/// A group without members and offsets.
pub(crate) const GROUP_BYTES: usize = 2 << 10;
/// A member or a reserved id, with the longest ids, but without its protocols and topics.
pub(crate) const MEMBER_BYTES: usize = 4 << 10;
/// The tables of a group with members, each of which begins with room for eleven.
pub(crate) const TABLES_BYTES: usize = 6 << 10;
/// A topic or a protocol of a member, without its name; or a topic with offsets.
pub(crate) const ITEM_BYTES: usize = 256;
/// A partition that the server assigns.
pub(crate) const PARTITION_BYTES: usize = 256;
/// An offset, without its text.
pub(crate) const OFFSET_BYTES: usize = 176;

/// Returns the memory of a member's topics or protocols with texts of these lengths.
pub(crate) fn items_bytes(lengths: impl IntoIterator<Item = usize>) -> usize {
    lengths.into_iter().map(|length| ITEM_BYTES + 2 * length).sum()
}
