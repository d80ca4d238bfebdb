//! Producer ids: one for all partitions of a producer, and new ones for partitions that lost it.

use highwater_proto::v1::InitProducerRequest;
use highwater_types::{ProducerEpoch, ProducerId};

use super::window::Identity;
use crate::client::Shared;
use crate::request::{RequestError, RetryPolicy, request};

/// Requests an identity that no other producer has.
pub(super) async fn new_identity(client: &Shared) -> Result<Identity, RequestError> {
    // If the answer is lost and the request is repeated, the first id stays unused, which is harmless.
    let answer = request(client, RetryPolicy::Idempotent, InitProducerRequest {}).await?;
    let incomplete = RequestError::Incomplete { request: "init_producer", missing: "a producer id and epoch" };
    let epoch = i16::try_from(answer.producer_epoch).ok().filter(|&epoch| epoch >= 0).ok_or(incomplete.clone())?;
    if answer.producer_id < 0 {
        return Err(incomplete);
    }
    Ok(Identity { id: ProducerId::new(answer.producer_id), epoch: ProducerEpoch::new(epoch) })
}
