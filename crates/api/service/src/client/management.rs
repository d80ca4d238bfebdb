//! The operations for RabbitMQ's management routes that are no plain calls of `highwater.v1`; those are in `calls`.

use futures_util::future::BoxFuture;
use highwater_proto::v1;
use highwater_types::NodeId;

use super::Client;
use crate::Result;
use crate::management::{Definitions, ReadFile};
use crate::topology::VirtualHost;

impl Client {
    pub fn export_definitions(&self, request: v1::ExportDefinitionsRequest) -> BoxFuture<'_, Result<Definitions>> {
        Box::pin(async move {
            let grant = self.0.authorize_request("export_definitions", &request)?;
            grant.end(self.0.definitions(request.vhost).await)
        })
    }

    /// Has `read` declare the contents of a file on a copy of the metadata, and then creates what is missing.
    pub fn import_definitions(
        &self,
        request: v1::ImportDefinitionsRequest,
        read: ReadFile,
    ) -> BoxFuture<'_, Result<v1::ImportDefinitionsResponse>> {
        Box::pin(async move {
            let action = if request.validate_only { "validate_import_definitions" } else { "import_definitions" };
            let grant = self.0.authorize_request(action, &request)?;
            grant.end(self.0.unless_isolated(action, std::pin::pin!(self.0.import_definitions(request, read))).await)
        })
    }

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
