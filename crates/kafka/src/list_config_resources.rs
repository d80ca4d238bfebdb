//! `ListConfigResources`: lists the resources with settings that can be changed, which are the topics.

use highwater_service::topics::TopicView;

use super::call::Call;
use super::context::Context;
use super::describe_configs::{BROKER, GROUP, TOPIC};
use super::error::{KafkaCode, Refusal, code_of};
use super::fault::cluster_refusal;
use super::wire::{Malformed, Reader, Writer};

/// Resource types of Kafka that do not exist here.
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;

pub(super) fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    // The first version requests only the settings of client metrics.
    let kinds = if version >= 1 { call.body.array(Reader::i8)? } else { vec![CLIENT_METRICS] };
    call.body.tags()?;
    let found = context.client.configurable_topics().map_err(cluster_refusal).and_then(|all| select(&kinds, all));
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&found));
    body.structs(found.unwrap_or_default(), |body, topic| {
        body.text(topic.name());
        if version >= 1 {
            body.i8(TOPIC);
        }
    });
    body.tags();
    Ok(body)
}

/// Returns the topics, if they are requested; an empty list of types means all types.
fn select(kinds: &[i8], topics: Vec<TopicView>) -> Result<Vec<TopicView>, Refusal> {
    let unknown = |kind: &&i8| ![TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP].contains(kind);
    if let Some(kind) = kinds.iter().find(unknown) {
        return Err(Refusal::new(KafkaCode::UNSUPPORTED_VERSION, format!("unknown resource type {kind}")));
    }
    if !kinds.is_empty() && !kinds.contains(&TOPIC) {
        return Ok(Vec::new());
    }
    Ok(topics)
}
