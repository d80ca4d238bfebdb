//! `InitProducerId`: allocates an id for an idempotent producer, or starts an instance of a transactional one.

use highwater_proto::v1;
use highwater_service::{ApiError, Producer};
use highwater_types::{ErrorCode, ProducerEpoch, ProducerId};

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of};
use super::transactions::{self, read_producer, write_producer};
use super::wire::{Malformed, Writer};

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let transactional_id = call.body.nullable_text()?;
    let timeout_ms = u32::try_from(call.body.i32()?).unwrap_or(0);
    let current =
        (call.version >= 3).then(|| read_producer(&mut call.body)).transpose()?.filter(|own| own.id.get() >= 0);
    call.body.tags()?;
    let allocated = match transactional_id {
        // A client that wants a new epoch of its id gets a new id, which works just as well.
        None => context.client.init_producer(v1::InitProducerRequest {}).await.map(producer_of).map_err(refused),
        Some(id) => {
            let started = context.client.init_transactions(&id, timeout_ms, current).await;
            started.map_err(transactions::refused(call.version >= 4))
        }
    };
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&allocated));
    write_producer(&mut body, allocated.ok());
    body.tags();
    Ok(body)
}

fn producer_of(allocated: v1::InitProducerResponse) -> Producer {
    let epoch = ProducerEpoch::new(allocated.producer_epoch.try_into().unwrap_or(i16::MAX));
    Producer { id: ProducerId::new(allocated.producer_id), epoch }
}

fn refused(failure: ApiError) -> Refusal {
    let code = match failure.code {
        ErrorCode::PermissionDenied => KafkaCode::CLUSTER_AUTHORIZATION_FAILED,
        code => KafkaCode::in_init_producer_id(code),
    };
    Refusal::new(code, failure.message)
}
