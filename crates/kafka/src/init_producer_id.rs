//! `InitProducerId`: allocates an id for an idempotent producer, or starts an instance of a transactional one.

use highwater_service::append::allocate_producer_id;
use highwater_service::error::ApiError;
use highwater_service::transactions::Producer;
use highwater_types::Operation;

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
        None => match context.check_cluster(Operation::IdempotentWrite) {
            Ok(()) => {
                allocate_producer_id(&context.service).await.map(|(id, epoch)| Producer { id, epoch }).map_err(refused)
            }
            Err(refusal) => Err(refusal),
        },
        Some(id) => {
            let started = context.service.init_transactions(&id, timeout_ms, current).await;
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

fn refused(failure: ApiError) -> Refusal {
    Refusal::new(KafkaCode::in_init_producer_id(failure.code), failure.message)
}
