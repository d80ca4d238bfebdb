//! The memory of the outcomes that a worker has sent on its stream.

use bytes::Bytes;
use highwater_api_core::{ApiError, Result, Waiting};
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::ErrorCode;
use prost::Message as _;

use crate::QueueService;

pub(super) enum Admitted {
    Decoded(v1::SettleBatch, Option<BytePermit>),
    /// There was no room, so it waits in its small form. To refuse it would have its messages processed again.
    Encoded {
        batch: Bytes,
        decoded_bytes: usize,
        permit: Option<BytePermit>,
    },
}

impl Admitted {
    pub(super) fn of(service: &QueueService, batch: v1::SettleBatch) -> Result<Self> {
        let decoded_bytes = batch.encoded_len() + batch.outcomes.iter().map(bytes_of).sum::<usize>();
        if let Ok(permit) = service.admit_waiting(Waiting::Outcomes, decoded_bytes) {
            return Ok(Self::Decoded(batch, permit));
        }
        let permit = service.admit_waiting(Waiting::EncodedOutcomes, batch.encoded_len())?;
        Ok(Self::Encoded { batch: batch.encode_to_vec().into(), decoded_bytes, permit })
    }

    /// Returns the outcomes once they have their memory.
    pub(super) async fn decoded(self, service: &QueueService) -> Result<(v1::SettleBatch, Option<BytePermit>)> {
        match self {
            Self::Decoded(batch, permit) => Ok((batch, permit)),
            Self::Encoded { batch, decoded_bytes, permit: _encoded } => {
                let share = service.waiting_share(Waiting::Outcomes);
                let permit = share.acquire(decoded_bytes.min(share.total())).await?;
                let batch = v1::SettleBatch::decode(batch).map_err(|error| {
                    ApiError::new(ErrorCode::Internal, format!("cannot decode the outcomes that have waited: {error}"))
                })?;
                Ok((batch, Some(permit)))
            }
        }
    }
}

fn bytes_of(outcome: &v1::Outcome) -> usize {
    let Some(v1::outcome::Kind::AckAndPublish(ack)) = &outcome.kind else { return Waiting::ANSWERED_ITEM_BYTES };
    let records = ack.publications.iter().filter_map(|publication| publication.record.as_ref());
    let headers: usize = records.map(|record| record.headers.len()).sum();
    (1 + ack.publications.len()) * Waiting::ANSWERED_ITEM_BYTES + headers * Waiting::ITEM_BYTES
}
