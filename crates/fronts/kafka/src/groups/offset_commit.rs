//! `OffsetCommit` and `TxnOffsetCommit`: commit the offsets of a consumer group.

use highwater_service::{GroupCommit, GroupOffset, InTransaction, Membership, OffsetTopics, Rejection, Subject};
use highwater_types::ErrorCode;

use super::read_membership;
use crate::api::Api;
use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of};
use crate::rejection::rejected;
use crate::transactions::read_producer;
use crate::wire::{Malformed, Reader, Writer};

/// The offsets, with the numbers of their partitions.
type Offsets = OffsetTopics<(i32, GroupOffset)>;

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (version, is_transactional) = (call.version, call.api == Api::TxnOffsetCommit);
    let read = if is_transactional { read_in_transaction } else { read };
    let (commit, offsets) = read(&mut call.body, version)?;
    let results = context.client.commit_group_offsets(commit, offsets).await;
    let mut body = call.writer();
    if version >= 3 || is_transactional {
        body.i32(0);
    }
    let knows_epochs = if is_transactional { version >= 6 } else { version >= 9 };
    body.structs(results, |body, (topic, partitions)| {
        body.topic(&topic);
        body.structs(partitions, |body, (partition, committed)| {
            body.i32(partition);
            body.i16(code_of(&committed.map_err(|rejection| refusal_of(rejection, knows_epochs))));
        });
    });
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16) -> Result<(GroupCommit, Offsets), Malformed> {
    let (group, by) = (body.text()?, read_member(body, version >= 7)?);
    let retention_ms = if (2..=4).contains(&version) { u64::try_from(body.i64()?).ok() } else { None };
    Ok((GroupCommit { group, by, retention_ms, within: None }, read_offsets(body, version >= 6, version >= 10)?))
}

fn read_in_transaction(body: &mut Reader, version: i16) -> Result<(GroupCommit, Offsets), Malformed> {
    let (id, group, producer) = (body.text()?, body.text()?, read_producer(body)?);
    let by = if version >= 3 { read_member(body, true)? } else { None };
    let within = Some(InTransaction { id, producer, adds_group: version >= 5 });
    Ok((GroupCommit { group, by, retention_ms: None, within }, read_offsets(body, version >= 2, version >= 6)?))
}

/// Without a generation the commit is not made as a member, whatever member id the request has.
fn read_member(body: &mut Reader, has_instance: bool) -> Result<Option<Membership>, Malformed> {
    Ok(Some(read_membership(body, has_instance)?).filter(|by| by.generation >= 0))
}

fn read_offsets(body: &mut Reader, has_epochs: bool, has_ids: bool) -> Result<Offsets, Malformed> {
    let offset = |body: &mut Reader| {
        let (partition, offset) = (body.i32()?, body.i64()?);
        let leader_epoch = if has_epochs { body.leader_epoch()? } else { None };
        Ok((partition, GroupOffset { offset, leader_epoch, metadata: body.nullable_text()?.unwrap_or_default() }))
    };
    let topics = body.structs(|body| Ok((body.topic(has_ids)?, body.structs(offset)?)))?;
    body.tags()?;
    Ok(topics)
}

fn refusal_of(rejection: Rejection, knows_epochs: bool) -> Refusal {
    match (rejection.subject, rejection.error.code) {
        // For Kafka's clients the group is fine, but they are not among its members.
        (Subject::Group, ErrorCode::GroupNotEmpty) => {
            Refusal::new(KafkaCode::UNKNOWN_MEMBER_ID, rejection.error.message)
        }
        (Subject::StaleEpoch, _) if !knows_epochs => rejection.error.into(),
        _ => rejected(rejection),
    }
}
