//! Receipt handles and the ids of messages. Both follow from the topic and the offset, so neither is stored.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use highwater_service::queues::AckToken;
use highwater_service::sqs::SqsQueue;
use highwater_service::sqs::record::id_at;
use highwater_types::TopicId;

use super::{ErrorKind, Result, Sent, SqsError};

/// Amazon's sequence numbers have 20 digits, and programs compare them as text.
pub(super) const FIRST_SEQUENCE: u64 = 10_u64.pow(19);

pub(super) fn sent(queue: &SqsQueue, offset: u64) -> Sent {
    Sent { id: id_at(queue, offset), sequence: queue.is_fifo.then(|| FIRST_SEQUENCE.saturating_add(offset)) }
}

pub(super) fn receipt_of(topic: TopicId, token: AckToken) -> String {
    let token = token.to_bytes();
    BASE64_URL_SAFE_NO_PAD.encode([&checksum(topic, &token)[..], &token].concat())
}

pub(super) fn token_of(topic: TopicId, receipt: &str) -> Result<AckToken> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(receipt).unwrap_or_default();
    let checked = bytes.split_first_chunk().filter(|(sum, token)| **sum == checksum(topic, token));
    checked.and_then(|(_, token)| AckToken::from_bytes(token)).ok_or_else(|| invalid(receipt))
}

pub(super) fn invalid(receipt: &str) -> SqsError {
    let text = format!("The input receipt handle \"{receipt}\" is not a valid receipt handle.");
    SqsError::new(ErrorKind::ReceiptHandleIsInvalid, text)
}

/// A handle deletes its offset even without a lease, so a damaged one, or that of another queue, has to be recognized.
fn checksum(topic: TopicId, token: &[u8]) -> [u8; 4] {
    let mut sum = crc32fast::Hasher::new();
    sum.update(&topic.to_bytes());
    sum.update(token);
    sum.finalize().to_le_bytes()
}
