//! Waits until a leader that was unreachable can be reached again, while another node forwards the requests to it.

use std::sync::Arc;
use std::time::Duration;

use highwater_proto::v1;
use highwater_proto::v1::read_service_client::ReadServiceClient;
use highwater_types::{ErrorCode, limits};

use super::redirected_request;
use crate::backoff::jitter;
use crate::clock;
use crate::connection::Connections;
use crate::error::Failure;
use crate::position::Position;
use crate::topic_partition::TopicPartitionName;

/// The pause between two attempts; it doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The time that the forwarding node may take to name the leader.
const LEADER_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Resolves with the address of the leader once the client can reach it. The leader may have changed by then, so before
/// each attempt `forwarder`, the forwarding node, is queried for it. Without a `partition` the leader stays the same.
pub(super) async fn reachable_leader(
    connections: Arc<Connections>,
    partition: Option<TopicPartitionName>,
    forwarder: Arc<str>,
    mut leader: Arc<str>,
) -> Arc<str> {
    let mut pause = PAUSE_MIN;
    loop {
        tokio::time::sleep(jitter(pause, clock::random())).await;
        pause = (pause * 2).min(PAUSE_MAX);
        if let Some(partition) = &partition {
            leader = leader_of(&connections, partition, &forwarder).await.unwrap_or(leader);
        }
        if leader == forwarder || connections.ensure_reachable(&leader).await.is_ok() {
            return leader;
        }
    }
}

/// Returns the leader's address as `server` knows it: a node that does not lead refuses this read with the address.
async fn leader_of(connections: &Connections, name: &TopicPartitionName, server: &Arc<str>) -> Option<Arc<str>> {
    let request = v1::ReadRequest {
        topic: name.topic.as_str().to_owned(),
        partition: name.partition.get(),
        from: Some(Position::End.to_wire()),
        ..v1::ReadRequest::default()
    };
    let channel = connections.channel(server).ok()?;
    let mut service = ReadServiceClient::new(channel).max_decoding_message_size(limits::MESSAGE_BYTES_MAX);
    let answer = tokio::time::timeout(LEADER_REQUEST_TIMEOUT, service.read(redirected_request(request))).await.ok()?;
    match answer.map_err(|status| Failure::from_status(server, &status)) {
        Ok(_) => Some(Arc::clone(server)),
        Err(Failure::Server(error)) if error.code == ErrorCode::NotLeader => error.leader_address,
        Err(_) => None,
    }
}
