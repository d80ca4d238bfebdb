//! The rules about permissions: who may do what.

use highwater_proto::v1;
use highwater_types::access::{ANY, CLUSTER_NAME};
use highwater_types::{AccessRule, Operation, ResourceKind};

use super::Admin;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::{wire_structs, wire_values};

/// One regular expression of a permission that was set through RabbitMQ's management API, or imported.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PermissionPattern {
    /// The user.
    pub user: String,
    /// The virtual host.
    pub vhost: String,
    /// Set for a topic permission, which restricts the routing keys of this exchange.
    pub exchange: Option<String>,
    /// `configure`, `write` or `read`.
    pub operation: String,
    /// The expression, which may match any part of a name.
    pub pattern: String,
}

wire_structs! {
    PermissionPattern => PermissionPattern { user, vhost, exchange, operation, pattern }
}

impl Admin {
    /// Adds ACL rules. Existing rules are unchanged.
    ///
    /// # Errors
    /// Fails if a rule is invalid, or if the request fails; then none is added.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::{AccessRule, Operation, ResourceKind};
    /// admin.add_rules(vec![AccessRule::allow("billing", Operation::Write, ResourceKind::Topic, "orders")]).await
    /// # }
    /// ```
    pub async fn add_rules(&self, rules: Vec<AccessRule>) -> Result<(), RequestError> {
        let message = v1::AddRulesRequest { rules: rules.into_iter().map(to_wire).collect() };
        self.call(RetryPolicy::Idempotent, message, |_| ()).await
    }

    /// Removes ACL rules. Streams that depend on them end within seconds.
    ///
    /// # Errors
    /// Fails if the request fails. A rule that does not exist is not an error.
    pub async fn remove_rules(&self, rules: Vec<AccessRule>) -> Result<(), RequestError> {
        let message = v1::RemoveRulesRequest { rules: rules.into_iter().map(to_wire).collect() };
        self.call(RetryPolicy::Idempotent, message, |_| ()).await
    }

    /// Returns all ACL rules, sorted by user.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_rules(&self) -> Result<Vec<AccessRule>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListRulesRequest {}, |answer| answer.rules).await
    }

    /// Returns the permissions that users have beside the rules, sorted by user.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_permissions(&self) -> Result<Vec<PermissionPattern>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListRulesRequest {}, |answer| answer.permissions).await
    }
}

fn to_wire(rule: AccessRule) -> v1::AccessRule {
    let AccessRule { user, resource, name, is_prefix, operation, host, is_denied } = rule;
    let (resource, operation) = (resource.number(), operation.number());
    v1::AccessRule { user, resource, name, prefix: is_prefix, operation, host, denied: is_denied }
}

wire_values! {
    rule: v1::AccessRule => AccessRule = {
        let resource = ResourceKind::from_number(rule.resource).ok_or("the resource of a rule")?;
        let operation = Operation::from_number(rule.operation).ok_or("the operation of a rule")?;
        let name = if resource == ResourceKind::Cluster { CLUSTER_NAME.to_owned() } else { rule.name };
        let host = if rule.host.is_empty() { ANY.to_owned() } else { rule.host };
        let (is_prefix, is_denied) = (rule.prefix, rule.denied);
        Ok(AccessRule { user: rule.user, resource, name, is_prefix, operation, host, is_denied })
    };
}
