//! `DescribeCluster`: lists the nodes.

use super::call::Call;
use super::context::{Broker, Context, node_number};
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::operations::of_cluster;
use super::wire::{Malformed, Writer};

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(super) fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let has_operations = call.body.bool()?;
    let endpoint = if version >= 1 { call.body.i8()? } else { BROKERS };
    let has_fenced = if version >= 2 { call.body.bool()? } else { false };
    call.body.tags()?;
    let checked = match endpoint {
        BROKERS => Ok(()),
        CONTROLLERS => {
            let message = "controllers have no listener of their own; every node answers here";
            Err(Refusal::new(KafkaCode::MISMATCHED_ENDPOINT_TYPE, message))
        }
        other => {
            let message = format!("unknown endpoint type {other}");
            Err(Refusal::new(KafkaCode::UNSUPPORTED_ENDPOINT_TYPE, message))
        }
    };
    let cluster = context.client.cluster_view();
    let mut brokers = if checked.is_ok() { Broker::all_of(&cluster, call.listener.as_deref()) } else { Vec::new() };
    brokers.retain(|broker| has_fenced || !broker.is_fenced);
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&checked));
    body.nullable_text(message_of(&checked));
    if version >= 1 {
        body.i8(BROKERS);
    }
    body.text(&cluster.id().unwrap_or_default());
    body.i32(cluster.controller.map_or(-1, node_number));
    body.structs(brokers, |body, broker| {
        body.i32(node_number(broker.node));
        body.text(&broker.host);
        body.i32(broker.port);
        body.nullable_text(broker.rack.as_deref());
        if version >= 2 {
            body.bool(broker.is_fenced);
        }
    });
    body.i32(of_cluster(has_operations, context));
    body.tags();
    Ok(body)
}
