//! `AddPartitionsToTxn`, `AddOffsetsToTxn` and `EndTxn`.

use highwater_service::{PartitionResults, Rejection, Subject};
use highwater_types::ErrorCode;
use tokio::task::coop::consume_budget;

use super::{read_producer, refused, write_producer};
use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of};
use crate::fault::cluster_refusal;
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

/// Adds all partitions of the request, or none.
pub(crate) async fn add_partitions(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    if call.version >= 4 {
        return add_for_broker(call, context).await;
    }
    let id = call.body.text()?;
    let producer = read_producer(&mut call.body)?;
    let topics = call.body.array(Reader::topic_partitions)?;
    call.body.tags()?;
    let results = context.client.add_partitions_to_transaction(&id, producer, topics).await;
    let mut body = call.writer();
    body.i32(0);
    write_added(&mut body, results, call.version);
    body.tags();
    Ok(body)
}

/// Answers the versions with which a broker adds or verifies the partitions of several transactions.
async fn add_for_broker(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let transactions = call.body.structs(|body| {
        Ok((body.text()?, read_producer(body)?, body.bool()?, body.array(Reader::topic_partitions)?))
    })?;
    call.body.tags()?;
    let add_all = async {
        let mut results = Vec::with_capacity(transactions.len());
        for (id, producer, only_verifies, topics) in transactions {
            consume_budget().await;
            let added = context.client.add_partitions_for_broker(&id, producer, topics, only_verifies).await;
            results.push((id, added.map_err(cluster_refusal)?));
        }
        Ok::<_, Refusal>(results)
    };
    let results = add_all.await;
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&results));
    body.structs(results.unwrap_or_default(), |body, (id, added)| {
        body.text(&id);
        write_added(body, added, call.version);
    });
    body.tags();
    Ok(body)
}

fn write_added(body: &mut Writer, results: PartitionResults<()>, version: i16) {
    let refusal = |rejection: Rejection| match rejection.error.code {
        // Only a verification fails in this way.
        ErrorCode::TransactionNotOpen => Refusal::new(KafkaCode::TRANSACTION_ABORTABLE, rejection.error.message),
        _ => refusal_of(rejection, version),
    };
    body.topics(results, |body, (index, joined)| {
        body.i32(index);
        body.i16(code_of(&joined.map_err(refusal)));
    });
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
    let next = next.map_err(|failure| match failure.code {
        // The request that was to begin the transaction was lost. `INVALID_TXN_STATE` would be fatal, and success would
        // be untrue for a client that means its last commit. After this code, librdkafka goes on with a new epoch.
        ErrorCode::TransactionNotOpen if !is_commit => Refusal::new(KafkaCode::UNKNOWN_PRODUCER_ID, failure.message),
        _ => refused(call.version >= 2)(failure),
    });
    let mut body = call.writer();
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
