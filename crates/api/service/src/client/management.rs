//! The operations for RabbitMQ's management routes that are no plain calls of `highwater.v1`; those are in `calls`.

use futures_util::future::BoxFuture;
use highwater_api_amqp::management::{
    BindingFilter, Definitions, Demand, LimitChange, ListRoom, Permission, Reach, ReadFile, Scope, TaggedUser,
    UserChange, about_permission, about_scope,
};
use highwater_api_amqp::virtual_host::VirtualHost;
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_routing::limit::Limits;
use highwater_types::Operation::Alter;
use highwater_types::{FeatureLevel, NodeId};

use super::Client;
use crate::Result;

impl Client {
    pub fn export_definitions(&self, request: v1::ExportDefinitionsRequest) -> BoxFuture<'_, Result<Definitions>> {
        Box::pin(async move {
            let grant = self.0.authorize_request("export_definitions", &request)?;
            grant.end(self.0.amqp().definitions(request.vhost).await)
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
            let amqp = self.0.amqp();
            grant.end(self.0.unless_isolated(action, std::pin::pin!(amqp.import_definitions(request, read))).await)
        })
    }

    /// Does the same as [`Client::virtual_host`], with the errors of the protocols other than AMQP.
    pub fn managed_host(&self, name: &str) -> Result<VirtualHost> {
        self.0.amqp().managed_host(name)
    }

    /// Returns the wanted bindings that the client may see, beginning with those of the default exchange.
    pub fn select_bindings<'a>(
        &'a self,
        vhost: Option<String>,
        is_wanted: BindingFilter<'a>,
    ) -> BoxFuture<'a, Result<Vec<v1::Binding>>> {
        Box::pin(async move { self.0.amqp().select_bindings(vhost, is_wanted).await })
    }

    /// Returns the named queues that the client may see, without their arguments and policies.
    pub fn queue_outlines(&self) -> BoxFuture<'_, Result<Vec<v1::NamedQueue>>> {
        Box::pin(async move { self.0.amqp().queue_outlines().await })
    }

    /// Does a front's work on a list in bounded memory, without holding up other requests. `build` may be called twice.
    pub fn build_list<'a, T: Send + 'a>(
        &'a self,
        build: &'a (dyn Fn(&mut ListRoom) -> Result<T> + Sync),
    ) -> BoxFuture<'a, Result<T>> {
        Box::pin(async move { self.0.amqp().build_list(build).await })
    }

    /// Adds their counts to those listed queues that the client may see, so that a front can first select a page.
    pub fn count_named_queues<'a>(&'a self, queues: &'a mut [v1::NamedQueue]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.0.amqp().count_named_queues(queues).await })
    }

    /// Returns whether the cluster can have policies, and settings of virtual hosts.
    pub fn has_policies(&self) -> bool {
        self.0.is_at(FeatureLevel::SEVENTEEN)
    }

    /// Returns the tags of the client's own user.
    pub fn own_tags(&self) -> Vec<String> {
        self.0.amqp().own_tags()
    }

    pub fn tagged_users(&self) -> Result<Vec<TaggedUser>> {
        self.0.check("list_users", &Access::accounts()).map(|()| self.0.amqp().tagged_users())
    }

    /// Creates or changes a user, and returns whether it is new.
    pub fn put_user(&self, change: UserChange) -> BoxFuture<'_, Result<bool>> {
        self.altering("put_user", change.about(), async move { self.0.amqp().put_user(change).await })
    }

    /// Deletes a user with the rules that name it.
    pub fn remove_user_with_rules<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        self.altering(
            "delete_user",
            format!("user:{name}"),
            async move { self.0.amqp().remove_user_with_rules(name).await },
        )
    }

    /// Returns the permissions and topic permissions of all users.
    pub fn permissions(&self) -> Result<Vec<Permission>> {
        self.0.check("list_rules", &Access::accounts()).map(|()| self.0.amqp().permissions())
    }

    /// Replaces a permission, and returns whether there was none.
    pub fn set_permissions(&self, permission: Permission) -> BoxFuture<'_, Result<bool>> {
        self.altering("set_permissions", about_permission(&permission), async move {
            self.0.amqp().set_permission(permission).await
        })
    }

    pub fn clear_permissions(&self, scope: Scope) -> BoxFuture<'_, Result<()>> {
        self.altering(
            "clear_permissions",
            about_scope(&scope),
            async move { self.0.amqp().clear_permission(scope).await },
        )
    }

    pub fn set_limit(&self, change: LimitChange) -> BoxFuture<'_, Result<()>> {
        self.altering("set_limit", change.about(), async move { self.0.amqp().change_account(change.into()).await })
    }

    /// Returns the users that have limits, if the client has a tag for the management API or may see users.
    pub fn user_limits(&self) -> Vec<(String, Limits)> {
        if !self.0.amqp().is_manager() && !self.0.may(&Access::accounts()) {
            return Vec::new();
        }
        let limited = self.0.amqp().tagged_users().into_iter().filter(|user| !user.limits.is_empty());
        limited.map(|user| (user.name, user.limits)).collect()
    }

    /// Does the same as [`Client::close_client`], but a user with a tag for the management API may close its own.
    pub fn close_managed_client(
        &self,
        request: v1::CloseClientRequest,
    ) -> BoxFuture<'_, Result<v1::CloseClientResponse>> {
        Box::pin(async move {
            let alter = Access::cluster(Alter);
            if self.0.amqp().is_manager() && !self.0.may(&alter) {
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
        self.0.amqp().check_manager(demand, path)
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
