//! Collects the AMQP connections of all nodes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use highwater_proto::{methods, v1};
use highwater_types::FeatureLevel;

use crate::messaging::ConnectionInfo;
use crate::{Result, Service};

const NODE_TIMEOUT: Duration = Duration::from_secs(3);

impl Service {
    pub(crate) async fn list_connections(
        &self,
        request: v1::ListConnectionsRequest,
    ) -> Result<v1::ListConnectionsResponse> {
        request.vhost.as_deref().map(|name| self.managed_host(name)).transpose()?;
        let mut connections: Vec<_> = self.local_connections().into_iter().map(listed).collect();
        // Below this level no node takes such connections, and some do not know the call.
        let (answers, silent_nodes) =
            self.ask_other_nodes(FeatureLevel::NINE, methods::LIST_CONNECTIONS, &request, NODE_TIMEOUT).await;
        connections.extend(answers.into_iter().flat_map(|answer| answer.connections));
        connections.retain(|it| {
            self.sees_connection(it.user.as_deref()) && request.vhost.as_ref().is_none_or(|vhost| *vhost == it.vhost)
        });
        connections.sort_by_key(|it| (it.node, it.number));
        Ok(v1::ListConnectionsResponse { connections, silent_nodes })
    }
}

fn listed(connection: ConnectionInfo) -> v1::AmqpConnection {
    let consumers = connection.consumers.into_iter().map(|it| v1::AmqpConsumer {
        channel: it.channel.into(),
        tag: it.tag.to_string(),
        queue: it.queue,
        prefetch: it.prefetch.into(),
        needs_ack: it.needs_ack,
        exclusive: it.is_exclusive,
        unacked: Some(it.unacked.load(Ordering::Relaxed)),
    });
    v1::AmqpConnection {
        node: connection.id.node.get(),
        number: connection.id.number,
        vhost: connection.vhost.to_string(),
        user: connection.user,
        address: connection.peer.address.map(|address| address.to_string()).unwrap_or_default(),
        name: connection.peer.name,
        product: connection.peer.product,
        encrypted: connection.peer.is_encrypted,
        connected_at_ms: connection.since.as_ms(),
        channels: connection.channels as u64,
        consumers: consumers.collect(),
        blocked_by: connection.blocking.reason(),
    }
}
