//! `FindCoordinator`: finds the node that coordinates a group, a transactional id, or a partition of a share group.

use std::time::Duration;

use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep};

use crate::call::Call;
use crate::context::{Broker, Context, node_number};
use crate::error::{KafkaCode, Refusal, code_of, message_of};
use crate::fault::cluster_refusal;
use crate::rejection::rejected;
use crate::transactions;
use crate::transactions::stalls::Stalls;
use crate::wire::{Malformed, Reader, Writer};

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

/// The time that a request waits for the election of a coordinator.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);
const ELECTION_CHECK_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) async fn answer(mut call: Call, context: &Context, stalls: &mut Stalls) -> Result<Writer, Malformed> {
    let version = call.version;
    let (kind, keys) = read(&mut call.body, version)?;
    let mut results = Vec::with_capacity(keys.len());
    let deadline = context.client.clock().instant() + ELECTION_TIMEOUT;
    for key in keys {
        consume_budget().await;
        let found = find(kind, &key, &call, deadline, context).await;
        let found = found.map_err(|refusal| Refusal { code: refusal.code.in_find_coordinator(), ..refusal });
        // librdkafka does not use the versions with several keys.
        if kind == GROUP && version < 4 && code_of(&found) == KafkaCode::COORDINATOR_NOT_AVAILABLE.number() {
            stalls.note_failed_search();
        }
        results.push((key, found));
    }
    let mut body = call.writer();
    if version >= 1 {
        body.i32(0);
    }
    match version >= 4 {
        true => body.structs(results, |body, (key, found)| {
            body.text(&key);
            write_place(body, &found);
            body.i16(code_of(&found));
            body.nullable_text(message_of(&found));
        }),
        false => results.iter().for_each(|(_, found)| {
            body.i16(code_of(found));
            if version >= 1 {
                body.nullable_text(message_of(found));
            }
            write_place(&mut body, found);
        }),
    }
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16) -> Result<(i8, Vec<String>), Malformed> {
    let first = if version < 4 { vec![body.text()?] } else { Vec::new() };
    let kind = if version >= 1 { body.i8()? } else { GROUP };
    let keys = if version >= 4 { body.array(Reader::text)? } else { first };
    body.tags()?;
    Ok((kind, keys))
}

async fn find(kind: i8, key: &str, call: &Call, deadline: Instant, context: &Context) -> Result<Broker, Refusal> {
    let coordinator = loop {
        let coordinator = match kind {
            GROUP => context.client.find_group_coordinator(key).await.map_err(rejected)?,
            TRANSACTION => {
                context.client.find_transaction_coordinator(key).await.map_err(transactions::refused(false))?
            }
            SHARE if call.version >= 6 => context.client.find_share_state(key).await.map_err(cluster_refusal)?,
            _ => return Err(Refusal::new(KafkaCode::INVALID_REQUEST, format!("{kind} is not a type of coordinator"))),
        };
        if coordinator.is_some() || context.client.clock().instant() >= deadline {
            break coordinator;
        }
        sleep(ELECTION_CHECK_INTERVAL).await;
    };
    let broker = |node| context.brokers(call.listener.as_deref()).into_iter().find(|broker| broker.node == node);
    let none = || Refusal::new(KafkaCode::COORDINATOR_NOT_AVAILABLE, "there is no coordinator at the moment");
    coordinator.and_then(broker).ok_or_else(none)
}

fn write_place(body: &mut Writer, found: &Result<Broker, Refusal>) {
    let broker = found.as_ref().ok();
    body.i32(broker.map_or(-1, |broker| node_number(broker.node)));
    body.text(broker.map_or("", |broker| broker.host.as_str()));
    body.i32(broker.map_or(-1, |broker| broker.port));
}
