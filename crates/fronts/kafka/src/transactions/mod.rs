//! Kafka's transactions. `producer` has the requests of producers to their coordinator, `admin` those of tools.
//!
//! In version 1 of the protocol a producer adds partitions and groups to its transaction by requests of their own. In
//! version 2 its batches and offsets add them, and each transaction has its own epoch. The version of each request says
//! which one a client speaks.

pub(super) mod admin;
pub(super) mod producer;
pub(super) mod stalls;

use highwater_service::{ApiError, Producer};
use highwater_types::{ErrorCode, ProducerEpoch, ProducerId};

use crate::error::{KafkaCode, Refusal};
use crate::wire::{Malformed, Reader, Writer};

pub(super) fn read_producer(body: &mut Reader) -> Result<Producer, Malformed> {
    Ok(Producer { id: ProducerId::new(body.i64()?), epoch: ProducerEpoch::new(body.i16()?) })
}

pub(super) fn write_producer(body: &mut Writer, producer: Option<Producer>) {
    body.i64(producer.map_or(-1, |producer| producer.id.get()));
    body.i16(producer.map_or(-1, |producer| producer.epoch.get()));
}

/// Returns the conversion of a coordinator's failures. Only newer versions of a request know `PRODUCER_FENCED`.
pub(super) fn refused(knows_fenced: bool) -> impl Fn(ApiError) -> Refusal {
    move |failure| {
        let code = match failure.code {
            ErrorCode::ProducerFenced if knows_fenced => KafkaCode::PRODUCER_FENCED,
            ErrorCode::TransactionEnding => KafkaCode::CONCURRENT_TRANSACTIONS,
            ErrorCode::InvalidConfig => KafkaCode::INVALID_TRANSACTION_TIMEOUT,
            // Clients give up after this code; after most others they retry until their timeout.
            ErrorCode::PermissionDenied | ErrorCode::Unsupported => KafkaCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            ErrorCode::NotLeader => KafkaCode::NOT_COORDINATOR,
            code if code.is_retryable() => KafkaCode::COORDINATOR_NOT_AVAILABLE,
            code => code.into(),
        };
        Refusal::new(code, failure.message)
    }
}
