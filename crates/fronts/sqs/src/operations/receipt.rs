//! Receipt handles and the ids of messages. Both follow from the position of the message, so neither is stored.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use highwater_service::queues::AckToken;
use highwater_service::sqs::record::id_at;
use highwater_service::sqs::{Position, SqsQueue};
use highwater_types::PartitionId;

use super::{ErrorKind, Result, Sent, SqsError};

/// Amazon's sequence numbers have 20 digits, and programs compare them as text.
pub(super) const FIRST_SEQUENCE: u64 = 10_u64.pow(19);
/// Keeps the numbers of different partitions apart. They only have to ascend within a message group.
const SEQUENCES_PER_PARTITION: u64 = 10_u64.pow(14);

pub(super) fn sent(queue: &SqsQueue, Position { partition, offset }: Position) -> Sent {
    let first = FIRST_SEQUENCE + u64::from(partition.get()) * SEQUENCES_PER_PARTITION;
    Sent { id: id_at(queue, partition, offset), sequence: queue.is_fifo.then(|| first.saturating_add(offset)) }
}

/// A handle is a checksum, the token and, unless it is the first one, the partition.
pub(super) fn receipt_of(queue: &SqsQueue, partition: PartitionId, token: AckToken) -> String {
    let number = partition.get().to_le_bytes();
    let number = if partition.get() > 0 { &number[..] } else { &[] };
    let token = token.to_bytes();
    let sum = checksum(queue, &[&token, number]);
    BASE64_URL_SAFE_NO_PAD.encode([&sum[..], &token, number].concat())
}

pub(super) fn token_of(queue: &SqsQueue, receipt: &str) -> Result<(PartitionId, AckToken)> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(receipt).unwrap_or_default();
    let checked = bytes.split_first_chunk().filter(|(sum, content)| **sum == checksum(queue, &[content]));
    checked.and_then(|(_, content)| decode(content)).ok_or_else(|| invalid(receipt))
}

fn decode(content: &[u8]) -> Option<(PartitionId, AckToken)> {
    let (token, rest) = content.split_at_checked(AckToken::BYTES)?;
    let partition = if rest.is_empty() { 0 } else { u32::from_le_bytes(rest.try_into().ok()?) };
    Some((PartitionId::new(partition), AckToken::from_bytes(token)?))
}

pub(super) fn invalid(receipt: &str) -> SqsError {
    let text = format!("The input receipt handle \"{receipt}\" is not a valid receipt handle.");
    SqsError::new(ErrorKind::ReceiptHandleIsInvalid, text)
}

/// A handle deletes its offset even without a lease, so a damaged one, or that of another queue, has to be recognized.
fn checksum(queue: &SqsQueue, content: &[&[u8]]) -> [u8; 4] {
    let mut sum = crc32fast::Hasher::new();
    sum.update(&queue.topic.to_bytes());
    if let Some(group) = &queue.named_group {
        sum.update(group.as_bytes());
        // Its topic outlives it, and may get another queue with the same name.
        sum.update(&queue.created_at.as_ms().to_le_bytes());
    }
    content.iter().for_each(|part| sum.update(part));
    sum.finalize().to_le_bytes()
}
