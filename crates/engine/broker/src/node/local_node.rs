//! This node as other nodes see it: its data directory, its addresses, and its place in a cluster.

use std::sync::Arc;

use highwater_metadata::NodeRegistration;
use highwater_storage::{DataDir, Identity};
use highwater_types::NodeUuid;
use tokio::sync::watch;

use super::formation::ClusterOptions;
use super::{NodeOptions, StartError, on_disk};
use crate::peer::Hello;

/// This node, before it has a place in a cluster and after.
#[derive(Debug)]
pub(super) struct LocalNode {
    data: Arc<DataDir>,
    options: ClusterOptions,
    /// The address for clients.
    address: String,
    /// The UUID of the data directory, if the node gets its place by an offer.
    new_uuid: NodeUuid,
    replicas_max: usize,
    identity: watch::Sender<Option<Identity>>,
}

impl LocalNode {
    pub(super) fn new(data: Arc<DataDir>, options: &NodeOptions) -> Self {
        Self {
            identity: watch::Sender::new(data.identity()),
            data,
            options: options.cluster.clone(),
            address: options.address.clone(),
            new_uuid: NodeUuid::new(options.clock.unique_id()),
            replicas_max: options.policy.replicas_per_node_max,
        }
    }

    pub(super) fn data(&self) -> Arc<DataDir> {
        Arc::clone(&self.data)
    }

    pub(super) fn options(&self) -> &ClusterOptions {
        &self.options
    }

    /// Returns the address for clients.
    pub(super) fn address(&self) -> &str {
        &self.address
    }

    pub(super) fn new_uuid(&self) -> NodeUuid {
        self.new_uuid
    }

    /// Returns the identity in the data directory; `None` while the node has no place in a cluster.
    pub(super) fn identity(&self) -> Option<Identity> {
        *self.identity.borrow()
    }

    /// Waits until this node has a place in a cluster.
    pub(super) async fn wait_for_identity(&self) -> Identity {
        let mut identities = self.identity.subscribe();
        match identities.wait_for(Option::is_some).await.map(|identity| *identity) {
            Ok(Some(identity)) => identity,
            // Cannot happen, because `self` holds the sender.
            Ok(None) | Err(_) => std::future::pending().await,
        }
    }

    /// Accepts a place in a cluster, durably.
    pub(super) async fn set_identity(&self, identity: Identity) -> Result<Identity, StartError> {
        let data = self.data();
        on_disk(move || Ok(data.set_identity(identity)?)).await?;
        self.identity.send_replace(Some(identity));
        Ok(identity)
    }

    /// Returns the greeting with which this node introduces itself on a new link.
    pub(super) fn hello(&self) -> Hello {
        match self.identity() {
            Some(Identity { cluster, node, uuid }) => {
                Hello { cluster: Some(cluster), node: Some(node), ..Hello::new(uuid) }
            }
            None => Hello::new(self.new_uuid),
        }
    }

    /// Returns the registration of this node in the cluster's metadata.
    pub(super) fn registration(&self, identity: Identity) -> NodeRegistration {
        NodeRegistration {
            node: identity.node,
            uuid: identity.uuid,
            address: self.address.clone(),
            peer_address: self.options.peer_address.clone(),
            rack: self.options.rack.clone(),
            kafka_address: self.options.kafka_address.clone(),
            kafka_listeners: self.options.kafka_listeners.clone(),
            grpc_listeners: self.options.grpc_listeners.clone(),
            replicas_max: Some(self.replicas_max),
        }
    }
}
