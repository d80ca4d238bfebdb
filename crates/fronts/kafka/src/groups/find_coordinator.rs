//! `FindCoordinator`: finds the node that coordinates a consumer group or a transactional id.

use std::time::Duration;

use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep};

use crate::call::Call;
use crate::context::{Broker, Context, node_number};
use crate::error::{KafkaCode, Refusal, code_of, message_of};
use crate::rejection::rejected;
use crate::transactions;
use crate::wire::{Malformed, Reader, Writer};

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// The time that a request waits for the election of a coordinator. After three refusals, which take it a third of a
/// second, librdkafka stops asking, and `send_offsets_to_transaction` never returns.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);
const ELECTION_CHECK_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let (kind, keys) = read(&mut call.body, version)?;
    let mut results = Vec::with_capacity(keys.len());
    let deadline = context.client.clock().instant() + ELECTION_TIMEOUT;
    for key in keys {
        consume_budget().await;
        let found = find(kind, &key, call.listener.as_deref(), deadline, context).await;
        let found = found.map_err(|refusal| Refusal { code: refusal.code.in_find_coordinator(), ..refusal });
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

async fn find(
    kind: i8,
    key: &str,
    listener: Option<&str>,
    deadline: Instant,
    context: &Context,
) -> Result<Broker, Refusal> {
    let coordinator = loop {
        let coordinator = match kind {
            GROUP => context.client.find_group_coordinator(key).await.map_err(rejected)?,
            TRANSACTION => {
                context.client.find_transaction_coordinator(key).await.map_err(transactions::refused(false))?
            }
            _ => {
                return Err(Refusal::new(KafkaCode::INVALID_REQUEST, "only groups and transactions have coordinators"));
            }
        };
        if coordinator.is_some() || context.client.clock().instant() >= deadline {
            break coordinator;
        }
        sleep(ELECTION_CHECK_INTERVAL).await;
    };
    let broker = |node| context.brokers(listener).into_iter().find(|broker| broker.node == node);
    let none = || Refusal::new(KafkaCode::COORDINATOR_NOT_AVAILABLE, "there is no coordinator at the moment");
    coordinator.and_then(broker).ok_or_else(none)
}

fn write_place(body: &mut Writer, found: &Result<Broker, Refusal>) {
    let broker = found.as_ref().ok();
    body.i32(broker.map_or(-1, |broker| node_number(broker.node)));
    body.text(broker.map_or("", |broker| broker.host.as_str()));
    body.i32(broker.map_or(-1, |broker| broker.port));
}
