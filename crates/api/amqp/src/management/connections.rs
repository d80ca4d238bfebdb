//! Collects the AMQP connections of all nodes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use highwater_api_core::Result;
use highwater_proto::{methods, v1};
use highwater_routing::table::Value;
use highwater_types::FeatureLevel;

use super::text_of;
use crate::AmqpService;
use crate::messaging::{ChannelInfo, ConnectionInfo};

const NODE_TIMEOUT: Duration = Duration::from_secs(3);

impl AmqpService {
    pub async fn list_connections(&self, request: v1::ListConnectionsRequest) -> Result<v1::ListConnectionsResponse> {
        request.vhost.as_deref().map(|name| self.managed_host(name)).transpose()?;
        let local = || self.local_connections().into_iter().map(|it| listed(it, request.with_channels));
        let is_wanted = |it: &v1::AmqpConnection| {
            self.sees_connection(it.user.as_deref()) && request.vhost.as_ref().is_none_or(|vhost| *vhost == it.vhost)
        };
        // Two nodes that have their turns would wait for each other.
        let mut connections: Vec<_> = if self.is_of_cluster() {
            local().filter(is_wanted).collect()
        } else {
            self.build_list(&|room| room.collect(local().filter(is_wanted))).await?
        };
        // Below this level no node takes such connections, and some do not know the call.
        let (answers, silent_nodes) =
            self.ask_other_nodes(FeatureLevel::NINE, methods::LIST_CONNECTIONS, &request, NODE_TIMEOUT).await;
        connections.extend(answers.into_iter().flat_map(|answer| answer.connections).filter(is_wanted));
        connections.sort_by_key(|it| (it.node, it.number));
        Ok(v1::ListConnectionsResponse { connections, silent_nodes })
    }
}

fn listed_channel(it: &ChannelInfo) -> v1::AmqpChannel {
    v1::AmqpChannel {
        number: it.number.into(),
        prefetch: it.prefetch.load(Ordering::Relaxed).into(),
        shared_prefetch: it.shared_prefetch.load(Ordering::Relaxed).into(),
        confirms: it.has_confirms.load(Ordering::Relaxed),
        transactional: it.is_transactional.load(Ordering::Relaxed),
        unacked: it.unacked.load(Ordering::Relaxed) as u64,
        unconfirmed: it.unconfirmed.load(Ordering::Relaxed) as u64,
    }
}

fn listed(connection: ConnectionInfo, with_channels: bool) -> v1::AmqpConnection {
    let consumers = connection.consumers.into_iter().map(|it| v1::AmqpConsumer {
        channel: it.channel.into(),
        tag: it.tag.to_string(),
        queue: it.queue,
        prefetch: it.prefetch.into(),
        needs_ack: it.needs_ack,
        exclusive: it.is_exclusive,
        unacked: Some(it.unacked.load(Ordering::Relaxed)),
        arguments: text_of(
            &it.arguments.iter().map(|(name, value)| ((*name).to_owned(), Value::I64(*value))).collect(),
        ),
    });
    v1::AmqpConnection {
        node: connection.id.node.get(),
        number: connection.id.number,
        vhost: connection.vhost.to_string(),
        user: connection.user,
        address: connection.peer.address.map(|address| address.to_string()).unwrap_or_default(),
        name: connection.peer.name,
        product: connection.peer.product,
        container: connection.peer.container,
        encrypted: connection.peer.is_encrypted,
        connected_at_ms: connection.since.as_ms(),
        channels: connection.channels.len() as u64,
        open_channels: connection.channels.iter().filter(|_| with_channels).map(|it| listed_channel(it)).collect(),
        claimed_user: connection.peer.claimed_user,
        local_address: connection.peer.local_address.map(|address| address.to_string()).unwrap_or_default(),
        consumers: consumers.collect(),
        blocked_by: connection.blocking.reason(),
    }
}
