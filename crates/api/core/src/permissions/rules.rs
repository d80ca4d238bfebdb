//! The rules about permissions, as operators manage them.

use highwater_metadata::Command;
use highwater_proto::v1;
use highwater_types::access::{ANY, CLUSTER_NAME};
use highwater_types::{AccessRule, Operation, ResourceKind};

use crate::Service;
use crate::error::{ApiError, Result};

/// Selects rules. Without a value, a field selects all.
#[derive(Clone, Debug, Default)]
pub struct RuleFilter {
    pub user: Option<String>,
    pub resource: Option<ResourceKind>,
    /// The name of the resource, as it is in the rule.
    pub name: Option<String>,
    /// Selects also the rules about other names that concern this one: all, and prefixes of it.
    pub has_matches: bool,
    /// Whether the rule is about a prefix.
    pub is_prefix: Option<bool>,
    pub operation: Option<Operation>,
    /// The address.
    pub host: Option<String>,
    /// Whether the rule denies.
    pub is_denied: Option<bool>,
}

impl RuleFilter {
    fn selects(&self, rule: &AccessRule) -> bool {
        let has_name = |name: &String| match self.has_matches {
            true if rule.is_prefix => name.starts_with(&rule.name),
            true => rule.name == *name || rule.name == ANY,
            false => rule.name == *name,
        };
        self.user.as_ref().is_none_or(|user| rule.user == *user)
            && self.resource.is_none_or(|resource| rule.resource == resource)
            && self.name.as_ref().is_none_or(has_name)
            && self.is_prefix.is_none_or(|is_prefix| rule.is_prefix == is_prefix)
            && self.operation.is_none_or(|operation| rule.operation == operation)
            && self.host.as_ref().is_none_or(|host| rule.host == *host)
            && self.is_denied.is_none_or(|is_denied| rule.is_denied == is_denied)
    }
}

impl Service {
    /// Returns the selected rules, sorted by user.
    pub fn rules(&self, filter: &RuleFilter) -> Vec<AccessRule> {
        self.router.image().rules().iter().filter(|rule| filter.selects(rule)).cloned().collect()
    }

    /// Adds rules. If one of them is invalid, none is added.
    pub async fn add_rules(&self, rules: Vec<AccessRule>) -> Result<()> {
        if !rules.is_empty() {
            self.change_access(Command::AddRules { rules }).await?;
        }
        Ok(())
    }

    pub async fn remove_access_rules(&self, rules: Vec<AccessRule>) -> Result<()> {
        if !rules.is_empty() {
            self.change_access(Command::RemoveRules { rules }).await?;
        }
        Ok(())
    }

    /// Does the same for a request of `highwater.v1`.
    pub async fn remove_rules(&self, request: v1::RemoveRulesRequest) -> Result<v1::RemoveRulesResponse> {
        self.remove_access_rules(from_wire(request.rules)?).await?;
        Ok(v1::RemoveRulesResponse {})
    }
}

pub fn from_wire(rules: Vec<v1::AccessRule>) -> Result<Vec<AccessRule>> {
    let rule = |rule: v1::AccessRule| {
        let unknown =
            || ApiError::invalid("a rule has a resource type or an operation that this version does not support");
        let resource = ResourceKind::from_number(rule.resource).ok_or_else(unknown)?;
        let operation = Operation::from_number(rule.operation).ok_or_else(unknown)?;
        let is_whole = resource == ResourceKind::Cluster && rule.name.is_empty();
        let name = if is_whole { CLUSTER_NAME.to_owned() } else { rule.name };
        let host = if rule.host.is_empty() { ANY.to_owned() } else { rule.host };
        let v1::AccessRule { user, prefix, denied, .. } = rule;
        Ok(AccessRule { user, resource, name, is_prefix: prefix, operation, host, is_denied: denied })
    };
    rules.into_iter().map(rule).collect()
}

pub fn to_wire(rule: AccessRule) -> v1::AccessRule {
    let AccessRule { user, resource, name, is_prefix, operation, host, is_denied } = rule;
    v1::AccessRule {
        user,
        resource: resource.number(),
        name: if resource == ResourceKind::Cluster { String::new() } else { name },
        prefix: is_prefix,
        operation: operation.number(),
        host: if host == ANY { String::new() } else { host },
        denied: is_denied,
    }
}

/// Returns the rules of a request as the command line writes them.
pub(super) fn shown(rules: &[v1::AccessRule]) -> String {
    listed(&from_wire(rules.to_vec()).unwrap_or_default())
}

/// Returns rules as the command line writes them.
pub fn listed(rules: &[AccessRule]) -> String {
    rules.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
