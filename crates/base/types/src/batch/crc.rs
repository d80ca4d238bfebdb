//! Checksum of a batch: CRC-32C, stored big endian at byte 17, over everything from byte 21 on.

/// Position of the stored checksum.
pub(super) const CRC_AT: usize = 17;
/// Position of the first byte that the checksum covers.
pub(super) const CRC_COVERS_FROM: usize = 21;

/// Returns the CRC-32C (Castagnoli) of `bytes`.
pub(super) fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Returns the checksum stored in a batch; `None` if `bytes` is too short.
pub(super) fn stored(bytes: &[u8]) -> Option<u32> {
    let stored = bytes.get(CRC_AT..CRC_COVERS_FROM)?.first_chunk()?;
    Some(u32::from_be_bytes(*stored))
}

/// Returns the stored and the computed checksum of a batch; `None` if `bytes` is too short.
pub(super) fn checksums(bytes: &[u8]) -> Option<(u32, u32)> {
    Some((stored(bytes)?, crc32c(bytes.get(CRC_COVERS_FROM..)?)))
}

/// Returns whether the checksum of a batch matches its bytes. `bytes` must contain exactly one batch.
#[must_use]
pub fn verify_crc(bytes: &[u8]) -> bool {
    checksums(bytes).is_some_and(|(stored, computed)| stored == computed)
}

/// Stores the checksum of a batch in it, and returns it; `None` if the batch has no whole header.
pub(super) fn renew(batch: &mut [u8]) -> Option<u32> {
    let crc = crc32c(batch.get(CRC_COVERS_FROM..)?);
    batch.get_mut(CRC_AT..CRC_COVERS_FROM)?.copy_from_slice(&crc.to_be_bytes());
    Some(crc)
}
