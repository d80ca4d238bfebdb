//! Collects the AMQP connections of all nodes.

use std::time::Duration;

use futures_util::future::join_all;
use highwater_metadata::Access;
use highwater_proto::{methods, v1};
use highwater_types::{FeatureLevel, Operation};

use crate::forward::{Leader, Traffic};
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
        let (image, mut silent_nodes) = (self.router.image(), Vec::new());
        // Below this level no node takes such connections, and some do not know the call.
        if self.may_ask_others() && image.feature_level() >= FeatureLevel::NINE {
            let others = image.nodes().filter(|it| it.node != self.router.node());
            let others: Vec<_> = others.map(|it| Leader { node: it.node, address: it.address.clone() }).collect();
            let nodes = self.nodes();
            let ask =
                |other| nodes.call(other, Traffic::Other, methods::LIST_CONNECTIONS, request.clone(), NODE_TIMEOUT);
            let calls: Vec<_> = others.iter().map(ask).collect();
            for (answer, other) in join_all(calls).await.into_iter().zip(&others) {
                match answer {
                    Ok(answer) => connections.extend(answer.connections),
                    Err(_) => silent_nodes.push(other.node.get()),
                }
            }
        }
        let sees_all = self.may(&Access::cluster(Operation::Describe));
        connections.retain(|it| {
            (sees_all || it.user.as_deref() == self.login().name())
                && request.vhost.as_ref().is_none_or(|vhost| *vhost == it.vhost)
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
