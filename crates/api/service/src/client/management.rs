//! The operations for RabbitMQ's management routes that are no plain calls of `highwater.v1`; those are in `calls`.

use futures_util::future::BoxFuture;
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_routing::limit::Limits;
use highwater_types::Operation::Alter;
use highwater_types::{FeatureLevel, NodeId};

use super::Client;
use crate::Result;
use crate::management::{
    BindingFilter, Definitions, Demand, LimitChange, ListRoom, Permission, Reach, ReadFile, Scope, TaggedUser,
    UserChange, about_permission, about_scope,
};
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

    /// Returns the wanted bindings that the client may see, beginning with those of the default exchange.
    pub fn select_bindings<'a>(
        &'a self,
        vhost: Option<String>,
        is_wanted: BindingFilter<'a>,
    ) -> BoxFuture<'a, Result<Vec<v1::Binding>>> {
        Box::pin(self.0.select_bindings(vhost, is_wanted))
    }

    /// Returns the named queues that the client may see, without their arguments and policies.
    pub fn queue_outlines(&self) -> BoxFuture<'_, Result<Vec<v1::NamedQueue>>> {
        Box::pin(self.0.queue_outlines())
    }

    /// Does a front's work on a list in bounded memory, without holding up other requests. `build` may be called twice.
    pub fn build_list<'a, T: Send + 'a>(
        &'a self,
        build: &'a (dyn Fn(&mut ListRoom) -> Result<T> + Sync),
    ) -> BoxFuture<'a, Result<T>> {
        Box::pin(self.0.build_list(build))
    }

    /// Adds their counts to those listed queues that the client may see, so that a front can first select a page.
    pub fn count_named_queues<'a>(&'a self, queues: &'a mut [v1::NamedQueue]) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.0.count_named_queues(queues))
    }

    /// Returns whether the cluster can have policies, and settings of virtual hosts.
    pub fn has_policies(&self) -> bool {
        self.0.is_at(FeatureLevel::SEVENTEEN)
    }

    /// Returns the tags of the client's own user.
    pub fn own_tags(&self) -> Vec<String> {
        self.0.own_tags()
    }

    pub fn tagged_users(&self) -> Result<Vec<TaggedUser>> {
        self.0.check("list_users", &Access::accounts()).map(|()| self.0.tagged_users())
    }

    /// Creates or changes a user, and returns whether it is new.
    pub fn put_user(&self, change: UserChange) -> BoxFuture<'_, Result<bool>> {
        self.altering("put_user", change.about(), self.0.put_user(change))
    }

    /// Deletes a user with the rules that name it.
    pub fn remove_user_with_rules<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        self.altering("delete_user", format!("user:{name}"), self.0.remove_user_with_rules(name))
    }

    /// Returns the permissions and topic permissions of all users.
    pub fn permissions(&self) -> Result<Vec<Permission>> {
        self.0.check("list_rules", &Access::accounts()).map(|()| self.0.permissions())
    }

    /// Replaces a permission, and returns whether there was none.
    pub fn set_permissions(&self, permission: Permission) -> BoxFuture<'_, Result<bool>> {
        self.altering("set_permissions", about_permission(&permission), self.0.set_permission(permission))
    }

    pub fn clear_permissions(&self, scope: Scope) -> BoxFuture<'_, Result<()>> {
        self.altering("clear_permissions", about_scope(&scope), self.0.clear_permission(scope))
    }

    pub fn set_limit(&self, change: LimitChange) -> BoxFuture<'_, Result<()>> {
        self.altering("set_limit", change.about(), self.0.change_account(change.into()))
    }

    /// Returns the users that have limits, if the client has a tag for the management API or may see users.
    pub fn user_limits(&self) -> Vec<(String, Limits)> {
        if !self.0.is_manager() && !self.0.may(&Access::accounts()) {
            return Vec::new();
        }
        let limited = self.0.tagged_users().into_iter().filter(|user| !user.limits.is_empty());
        limited.map(|user| (user.name, user.limits)).collect()
    }

    /// Does the same as [`Client::close_client`], but a user with a tag for the management API may close its own.
    pub fn close_managed_client(
        &self,
        request: v1::CloseClientRequest,
    ) -> BoxFuture<'_, Result<v1::CloseClientResponse>> {
        Box::pin(async move {
            let alter = Access::cluster(Alter);
            if self.0.is_manager() && !self.0.may(&alter) {
                let listed = self.list_clients(v1::ListClientsRequest::default()).await?.connections;
                if listed.iter().any(|it| it.id == request.id && it.user.as_deref() == self.user()) {
                    let grant = self.0.grant("close_client", &[alter], &|| format!("connection:{}", request.id));
                    return grant.end(self.0.close_client(request).await);
                }
            }
            self.close_client(request).await
        })
    }

    /// Checks that the client may use a route of the management API, before the body of its request is read.
    pub fn check_manager(&self, demand: &Demand<'_>, path: &str) -> Result<Reach> {
        self.0.check_manager(demand, path)
    }

    /// Does work that needs the permission to alter the cluster.
    fn altering<'a, T: Send>(
        &'a self,
        action: &'static str,
        about: String,
        work: impl Future<Output = Result<T>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T>> {
        Box::pin(async move {
            let grant = self.0.authorize(action, &[Access::cluster(Alter)], &|| about.clone())?;
            grant.end(self.0.unless_isolated(action, std::pin::pin!(work)).await)
        })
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
