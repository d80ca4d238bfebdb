//! The token that a worker settles a message with: the partition and the queue's own token.

use bytes::{BufMut, Bytes, BytesMut};
use highwater_api_core::error::{ApiError, Result};
use highwater_groups::queue::AckToken;
use highwater_proto::v1;
use highwater_types::PartitionId;

const PARTITION_BYTES: usize = 4;

pub(crate) const UNSENT: v1::outcome::Kind = v1::outcome::Kind::Release(v1::Release { unsent: true });

pub(crate) fn outcome(partition: PartitionId, token: AckToken, kind: v1::outcome::Kind) -> v1::Outcome {
    v1::Outcome { token: to_wire([(partition, token)].into_iter()).next().unwrap_or_default(), kind: Some(kind) }
}

/// Encodes tokens, in order, with their partition, which tells where to settle them. The results are slices of one
/// buffer.
pub(crate) fn to_wire(tokens: impl ExactSizeIterator<Item = (PartitionId, AckToken)>) -> std::vec::IntoIter<Bytes> {
    const TOKEN_BYTES: usize = PARTITION_BYTES + AckToken::BYTES;
    let mut bytes = BytesMut::with_capacity(TOKEN_BYTES * tokens.len());
    for (partition, token) in tokens {
        bytes.put_u32_le(partition.get());
        bytes.put_slice(&token.to_bytes());
    }
    let all = bytes.freeze();
    all.chunks(TOKEN_BYTES).map(|one| all.slice_ref(one)).collect::<Vec<_>>().into_iter()
}

/// Decodes a token that a worker sent.
pub(crate) fn from_wire(bytes: &[u8]) -> Result<(PartitionId, AckToken)> {
    let parts = bytes.split_first_chunk::<PARTITION_BYTES>();
    let parts = parts.and_then(|(partition, rest)| Some((u32::from_le_bytes(*partition), AckToken::from_bytes(rest)?)));
    match parts {
        Some((partition, token)) => Ok((PartitionId::new(partition), token)),
        None => Err(ApiError::invalid("invalid message token: use the token that came with the message")),
    }
}
