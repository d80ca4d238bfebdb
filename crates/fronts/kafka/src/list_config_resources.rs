//! `ListConfigResources`: lists the resources that have settings: topics, nodes, and the groups that have set any.

use super::call::Call;
use super::context::{Context, node_number};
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
    let found = find(&kinds, context);
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&found));
    body.structs(found.unwrap_or_default(), |body, (kind, name)| {
        body.text(&name);
        if version >= 1 {
            body.i8(kind);
        }
    });
    body.tags();
    Ok(body)
}

/// Returns the resources of these types; an empty list of types means all types.
fn find(kinds: &[i8], context: &Context) -> Result<Vec<(i8, String)>, Refusal> {
    let topics = context.client.configurable_topics().map_err(cluster_refusal)?;
    let groups = context.client.configured_groups().map_err(cluster_refusal)?;
    let unknown = |kind: &&i8| ![TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP].contains(kind);
    if let Some(kind) = kinds.iter().find(unknown) {
        return Err(Refusal::new(KafkaCode::UNSUPPORTED_VERSION, format!("unknown resource type {kind}")));
    }
    let topics = topics.iter().map(|topic| (TOPIC, topic.name().to_owned()));
    let nodes = context.brokers(None).into_iter().map(|broker| (BROKER, node_number(broker.node).to_string()));
    let all = topics.chain(nodes).chain(groups.into_iter().map(|group| (GROUP, group)));
    Ok(all.filter(|(kind, _)| kinds.is_empty() || kinds.contains(kind)).collect())
}
