//! The operations for RabbitMQ's management routes that have no request in `highwater.v1`; the others are in `calls`.

use futures_util::future::BoxFuture;
use highwater_proto::v1;
use highwater_types::NodeId;

use super::Client;
use crate::Result;
use crate::topology::VirtualHost;

impl Client {
    /// Does the same as [`Client::virtual_host`], with the errors of the protocols other than AMQP.
    pub fn managed_host(&self, name: &str) -> Result<VirtualHost> {
        self.0.managed_host(name)
    }

    /// Adds their counts to those listed queues that the client may see, so that a front can first select a page.
    pub fn count_named_queues<'a>(&'a self, queues: &'a mut [v1::NamedQueue]) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.0.count_named_queues(queues))
    }

    /// Returns the nodes that refuse messages for lack of space. Needs no permission, because any publisher learns that.
    pub fn nodes_with_full_disk(&self) -> BoxFuture<'_, Result<Vec<NodeId>>> {
        Box::pin(async move {
            self.0.check_contact("nodes_with_full_disk")?;
            let reports = self.0.cluster_description.nodes().await?.into_values();
            Ok(reports.filter(|report| report.is_disk_full).map(|report| report.node).collect())
        })
    }
}
