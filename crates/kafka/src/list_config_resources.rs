//! `ListConfigResources`: lists the resources with settings that can be changed, which are the topics.

use highwater_service::topics;
use highwater_types::Operation;

use super::call::Call;
use super::context::Context;
use super::describe_configs::{BROKER, GROUP, TOPIC};
use super::error::{KafkaCode, Refusal, code_of};
use super::wire::{Malformed, Reader, Writer};

/// Resource types of Kafka that do not exist here.
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;

pub(super) fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    // The first version requests only the settings of client metrics.
    let kinds = if version >= 1 { call.body.array(Reader::i8)? } else { vec![CLIENT_METRICS] };
    call.body.tags()?;
    let found = context.check_cluster(Operation::DescribeConfigs).and_then(|()| find(&kinds, context));
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&found));
    body.structs(found.unwrap_or_default(), |body, name| {
        body.text(&name);
        if version >= 1 {
            body.i8(TOPIC);
        }
    });
    body.tags();
    Ok(body)
}

/// Returns the names of topics, if they are requested; an empty list of types means all types.
fn find(kinds: &[i8], context: &Context) -> Result<Vec<String>, Refusal> {
    let unknown = |kind: &&i8| ![TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP].contains(kind);
    if let Some(kind) = kinds.iter().find(unknown) {
        return Err(Refusal::new(KafkaCode::UNSUPPORTED_VERSION, format!("unknown resource type {kind}")));
    }
    if !kinds.is_empty() && !kinds.contains(&TOPIC) {
        return Ok(Vec::new());
    }
    Ok(topics::list(&context.service, Operation::Describe).iter().map(|topic| topic.name.to_string()).collect())
}
