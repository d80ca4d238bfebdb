//! Share groups (KIP-932).

pub(super) mod records;
