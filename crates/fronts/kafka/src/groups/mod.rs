//! Kafka's protocols for consumer groups, with one file per API.

pub(super) mod consumer_describe;
pub(super) mod consumer_heartbeat;
pub(super) mod delete;
pub(super) mod describe;
pub(super) mod find_coordinator;
pub(super) mod heartbeat;
pub(super) mod join;
pub(super) mod leave;
pub(super) mod list;
pub(super) mod offset_commit;
pub(super) mod offset_delete;
pub(super) mod offset_fetch;
pub(super) mod sync;

use highwater_runtime::admission::BytePermit;
use highwater_service::{ApiError, MemberIds, Membership, Rejection, Subject, Waiting};

use super::context::Context;
use super::error::{KafkaCode, Refusal};
use super::wire::{Malformed, Reader, Writer};

/// Converts a failure at a coordinator to a code after which clients search for the coordinator again.
pub(super) fn refused(failure: ApiError) -> Refusal {
    Refusal::new(KafkaCode::of_coordinator(failure.code), failure.message)
}

/// Reads a member id, and an instance id if the version of the request has one.
fn read_ids(body: &mut Reader, has_instance: bool) -> Result<MemberIds, Malformed> {
    Ok(MemberIds { member: body.text()?, instance: if has_instance { body.nullable_text()? } else { None } })
}

/// Reads the generation and the ids of the member that sent a request.
fn read_membership(body: &mut Reader, has_instance: bool) -> Result<Membership, Malformed> {
    Ok(Membership { generation: body.i32()?, ids: read_ids(body, has_instance)? })
}

/// Writes a member id, and the instance id if the version of the answer has one.
fn write_ids(body: &mut Writer, ids: &MemberIds, has_instance: bool) {
    body.text(&ids.member);
    if has_instance {
        body.nullable_text(ids.instance.as_deref());
    }
}

/// Runs a request with so many items that waits for other members. It gives up the permit of its frame, which they need.
async fn waiting<T>(
    context: &Context,
    permit: BytePermit,
    items: usize,
    operation: impl Future<Output = Result<T, Rejection>>,
) -> Result<T, Rejection> {
    let admitted = context.client.admit_waiting(Waiting::Members, permit.bytes() + items * Waiting::ITEM_BYTES);
    let _memory = admitted.map_err(|error| Rejection { subject: Subject::Group, error })?;
    drop(permit);
    operation.await
}
