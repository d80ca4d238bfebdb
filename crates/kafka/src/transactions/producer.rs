//! `AddPartitionsToTxn`, `AddOffsetsToTxn` and `EndTxn`.

use highwater_service::permissions::Access;
use highwater_types::Operation;

use super::{read_producer, refused, write_producer};
use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of};
use crate::groups;
use crate::wire::{Malformed, Reader, Writer};

/// Adds all partitions of the request, or none.
pub(crate) async fn add_partitions(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (id, producer) = (call.body.text()?, read_producer(&mut call.body)?);
    let topics = call.body.array(Reader::topic_partitions)?;
    call.body.tags()?;
    let locate = |(topic, partitions): (String, Vec<i32>)| {
        let found = partitions.into_iter().map(|index| (index, context.partition_at(Operation::Write, &topic, index)));
        (topic.clone(), found.collect::<Vec<_>>())
    };
    let located: Vec<_> = topics.into_iter().map(locate).collect();
    let joined = match located.iter().flat_map(|(_, partitions)| partitions).map(|(_, at)| at.clone().ok()).collect() {
        Some(all) => {
            context.service.join_transaction(&id, producer, all, true).await.map_err(refused(call.version >= 2))
        }
        None => Err(Refusal::new(KafkaCode::OPERATION_NOT_ATTEMPTED, "another partition was refused")),
    };
    let mut body = call.writer();
    body.i32(0);
    body.topics(located, |body, (index, at)| {
        body.i32(index);
        body.i16(if at.is_ok() { code_of(&joined) } else { code_of(&at) });
    });
    body.tags();
    Ok(body)
}

pub(crate) async fn add_offsets(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (id, producer, group) = (call.body.text()?, read_producer(&mut call.body)?, call.body.text()?);
    call.body.tags()?;
    let joined = async {
        context.service.check("TRANSITIONAL", &Access::group(Operation::Read, &group)).map_err(groups::refused)?;
        let joined = context.service.join_offsets(&id, producer, &groups::group_id(&group)?, true).await;
        joined.map_err(refused(call.version >= 2))
    };
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&joined.await));
    body.tags();
    Ok(body)
}

pub(crate) async fn end(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (id, producer, is_commit) = (call.body.text()?, read_producer(&mut call.body)?, call.body.bool()?);
    call.body.tags()?;
    let raises_epoch = call.version >= 5;
    let next = context.service.end_transaction(&id, producer, is_commit, raises_epoch).await;
    let (next, mut body) = (next.map_err(refused(call.version >= 2)), call.writer());
    body.i32(0);
    body.i16(code_of(&next));
    if raises_epoch {
        write_producer(&mut body, next.ok());
    }
    body.tags();
    Ok(body)
}
