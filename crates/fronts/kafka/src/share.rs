//! Share groups (KIP-932).

pub(super) mod members;
pub(super) mod offsets;
pub(super) mod records;
