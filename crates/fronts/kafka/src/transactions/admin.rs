//! `ListTransactions`, `DescribeTransactions`, and `WriteTxnMarkers`, with which Kafka's tool aborts a transaction.

use std::collections::BTreeMap;

use highwater_proto::v1;
use highwater_types::ErrorCode;
use tokio::task::coop::consume_budget;

use super::{read_producer, refused};
use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of};
use crate::rejection::rejected;
use crate::repeated::distinct;
use crate::wire::{Malformed, Reader, Writer};

/// The states by which Kafka can filter. No transaction here has one of the last two.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

/// Lists the transactional ids that this node coordinates; tools ask every node.
pub(crate) async fn list(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (states, producers) = (call.body.array(Reader::text)?, call.body.array(Reader::i64)?);
    let age_ms_min = if call.version >= 1 { call.body.i64()? } else { -1 };
    let pattern = if call.version >= 2 { call.body.nullable_text()? } else { None };
    call.body.tags()?;
    let pattern = pattern.filter(|pattern| !pattern.is_empty());
    let listed = context.client.list_coordinated_transactions(pattern).await.map_err(rejected);
    let code = code_of(&listed);
    let mut found = listed.unwrap_or_default();
    let now_ms = context.client.clock().real().trusted.as_ms();
    found.retain(|one| {
        (states.is_empty() || states.contains(&one.state))
            && (producers.is_empty() || producers.contains(&one.producer_id))
            && (age_ms_min < 0 || now_ms.saturating_sub(one.began_at_ms) > age_ms_min)
    });
    let mut body = call.writer();
    body.i32(0);
    body.i16(code);
    let unknown: Vec<_> = states.iter().filter(|state| !STATES.contains(&state.as_str())).collect();
    body.array(unknown, |body, state| body.text(state));
    body.structs(found, |body, one| {
        body.text(&one.transactional_id);
        body.i64(one.producer_id);
        body.text(&one.state);
    });
    body.tags();
    Ok(body)
}

pub(crate) async fn describe(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let mut results = BTreeMap::new();
    for id in distinct(call.body.array(Reader::text)?) {
        consume_budget().await;
        let request = v1::DescribeTransactionRequest { transactional_id: id.clone() };
        let found = context.client.describe_transaction(request).await.map_err(|failure| match failure.code {
            ErrorCode::UnknownTransactionalId => Refusal::new(KafkaCode::TRANSACTIONAL_ID_NOT_FOUND, failure.message),
            _ => refused(true)(failure),
        });
        results.insert(id, found);
    }
    call.body.tags()?;
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (id, found)| {
        body.i16(code_of(&found));
        body.text(&id);
        write(body, found.ok().and_then(|found| found.transaction).unwrap_or_default());
    });
    body.tags();
    Ok(body)
}

fn write(body: &mut Writer, transaction: v1::Transaction) {
    body.text(&transaction.state);
    body.i32(transaction.timeout_ms.try_into().unwrap_or(i32::MAX));
    body.i64(transaction.began_at_ms);
    body.i64(transaction.producer_id);
    body.i16(transaction.producer_epoch.try_into().unwrap_or(i16::MAX));
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for at in transaction.partitions {
        topics.entry(at.topic).or_default().push(at.partition.cast_signed());
    }
    body.structs(topics, |body, (topic, partitions)| {
        body.text(&topic);
        body.array(partitions, Writer::i32);
    });
}

pub(crate) async fn write_markers(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let markers = call.body.structs(|body| {
        let marker = (read_producer(body)?, body.bool()?, body.array(Reader::topic_partitions)?);
        let _coordinator_epoch = body.i32()?;
        if call.version >= 2 {
            // It tells Kafka how to recognize the late marker of a coordinator. Here only operators send markers, and
            // they must name the very epoch of the open transaction.
            let _transaction_version = body.i8()?;
        }
        Ok(marker)
    })?;
    call.body.tags()?;
    let mut codes = Vec::new();
    for (producer, is_commit, topics) in &markers {
        for (topic, partitions) in topics {
            for partition in partitions {
                consume_budget().await;
                let ended = context.client.end_transaction_in_partition(topic, *partition, *producer, *is_commit).await;
                codes.push(code_of(&ended.map_err(rejected)));
            }
        }
    }
    let (mut body, mut codes) = (call.writer(), codes.into_iter());
    body.structs(markers, |body, (producer, _, topics)| {
        body.i64(producer.id.get());
        body.topics(topics, |body, partition| {
            body.i32(partition);
            body.i16(codes.next().unwrap_or_default());
        });
    });
    body.tags();
    Ok(body)
}
