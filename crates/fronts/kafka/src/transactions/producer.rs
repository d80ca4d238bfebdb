//! `AddPartitionsToTxn`, `AddOffsetsToTxn` and `EndTxn`.

use highwater_service::{Rejection, Subject};

use super::{read_producer, refused, write_producer};
use crate::call::Call;
use crate::context::Context;
use crate::error::{Refusal, code_of};
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

/// Adds all partitions of the request, or none.
pub(crate) async fn add_partitions(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (id, producer) = (call.body.text()?, read_producer(&mut call.body)?);
    let topics = call.body.array(Reader::topic_partitions)?;
    call.body.tags()?;
    let results = context.client.add_partitions_to_transaction(&id, producer, topics).await;
    let mut body = call.writer();
    body.i32(0);
    body.topics(results, |body, (index, joined)| {
        body.i32(index);
        body.i16(code_of(&joined.map_err(|rejection| refusal_of(rejection, call.version))));
    });
    body.tags();
    Ok(body)
}

pub(crate) async fn add_offsets(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (id, producer, group) = (call.body.text()?, read_producer(&mut call.body)?, call.body.text()?);
    call.body.tags()?;
    let joined = context.client.add_group_to_transaction(&id, producer, &group).await;
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&joined.map_err(|rejection| refusal_of(rejection, call.version))));
    body.tags();
    Ok(body)
}

pub(crate) async fn end(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (id, producer, is_commit) = (call.body.text()?, read_producer(&mut call.body)?, call.body.bool()?);
    call.body.tags()?;
    let raises_epoch = call.version >= 5;
    let next = context.client.end_transaction(&id, producer, is_commit, raises_epoch).await;
    let (next, mut body) = (next.map_err(refused(call.version >= 2)), call.writer());
    body.i32(0);
    body.i16(code_of(&next));
    if raises_epoch {
        write_producer(&mut body, next.ok());
    }
    body.tags();
    Ok(body)
}

fn refusal_of(rejection: Rejection, version: i16) -> Refusal {
    match rejection.subject {
        Subject::Transaction => refused(version >= 2)(rejection.error),
        _ => rejected(rejection),
    }
}
