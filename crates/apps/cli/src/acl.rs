//! `highwater acl allow|deny|remove|list`: says what users may do.

use std::net::IpAddr;
use std::str::FromStr;

use clap::{Args, Subcommand};
use highwater_client::{AccessRule, Admin, Operation, PermissionPattern, ResourceKind};
use highwater_types::access::{ANY, CLUSTER_NAME, ROLE_PREFIX};
use serde::Serialize;

use crate::args::OnCluster;
use crate::console::remark;
use crate::error::CliError;
use crate::nearest::nearest;
use crate::output::{OutputArgs, Page, Report, Table};

const HELP: &str = "\
Examples:
  highwater acl allow billing write topic:orders
  highwater acl allow team read 'topic:orders.*' 'group:team-*'
  highwater acl allow ops alter cluster

A trailing '*' matches every name with that prefix. The operations read, write, delete and alter include describe.";

/// The subcommands of `highwater acl`.
#[derive(Debug, Subcommand)]
pub(crate) enum AclVerb {
    /// Allow a user to do something
    #[command(after_help = HELP)]
    Allow(RuleArgs),
    /// Deny a user an operation, even if another rule allows it
    #[command(after_help = HELP)]
    Deny(RuleArgs),
    /// Remove rules, both allow and deny
    #[command(visible_alias = "rm", alias = "delete")]
    Remove(RuleArgs),
    /// List the rules
    #[command(visible_alias = "ls")]
    List {
        /// Only the rules for this user [default: all]
        #[arg(value_name = "USER")]
        name: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// Rules about one operation of one user.
#[derive(Debug, Args)]
pub(crate) struct RuleArgs {
    /// The user, role:NAME for all users with a role, '*' for everybody
    #[arg(value_name = "USER")]
    name: String,
    /// read, write, create, delete, alter, describe, describe-configs, alter-configs, idempotent-write or all
    #[arg(value_parser = operation)]
    operation: Operation,
    /// topic:NAME, group:NAME, transactional-id:NAME or cluster
    #[arg(required = true)]
    resources: Vec<Resource>,
    /// Only for clients at this IP address
    #[arg(long, value_name = "ADDRESS")]
    host: Option<IpAddr>,
    #[command(flatten)]
    output: OutputArgs,
}

/// The resource of a rule.
#[derive(Clone, Debug)]
struct Resource {
    kind: ResourceKind,
    name: String,
}

impl FromStr for Resource {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == ResourceKind::Cluster.name() {
            return Ok(Self { kind: ResourceKind::Cluster, name: CLUSTER_NAME.to_owned() });
        }
        let named = text.split_once(':').filter(|(_, name)| !name.is_empty());
        let known = named.and_then(|(kind, name)| Some((ResourceKind::from_name(kind)?, name)));
        match known.filter(|(kind, _)| *kind != ResourceKind::Cluster) {
            Some((kind, name)) => Ok(Self { kind, name: name.to_owned() }),
            None => Err("expected topic:NAME, group:NAME, transactional-id:NAME or cluster".to_owned()),
        }
    }
}

fn operation(text: &str) -> Result<Operation, String> {
    let names = || Operation::ALL.iter().map(|operation| operation.name()).collect::<Vec<_>>().join(", ");
    Operation::from_name(text).ok_or_else(|| format!("the operations are {}", names()))
}

impl RuleArgs {
    /// Returns the rules that allow it.
    fn rules(&self) -> Result<Vec<AccessRule>, CliError> {
        let rule = |Resource { kind, name }: &Resource| {
            if self.operation != Operation::All && !kind.operations().contains(&self.operation) {
                let names: Vec<_> = kind.operations().iter().map(|operation| operation.name()).collect();
                let message =
                    format!("a {kind} has no operation '{}'; its operations are {}", self.operation, names.join(", "));
                return Err(CliError::Usage(message));
            }
            let rule = AccessRule::allow(&self.name, self.operation, *kind, name);
            Ok(AccessRule { host: self.host.map_or_else(|| ANY.to_owned(), |host| host.to_string()), ..rule })
        };
        self.resources.iter().map(rule).collect()
    }
}

/// A rule as it is printed.
#[derive(Debug, Serialize)]
struct RuleRow {
    user: String,
    rule: &'static str,
    operation: String,
    resource: String,
    host: String,
}

impl From<AccessRule> for RuleRow {
    fn from(rule: AccessRule) -> Self {
        let resource = rule.resource_text();
        let operation = rule.operation.to_string();
        let host = rule.host;
        Self { user: rule.user, rule: if rule.is_denied { "deny" } else { "allow" }, operation, resource, host }
    }
}

impl From<PermissionPattern> for RuleRow {
    fn from(PermissionPattern { user, vhost, exchange, operation, pattern, .. }: PermissionPattern) -> Self {
        let (rule, resource) = match exchange {
            Some(exchange) => ("topic-permission", format!("vhost:{vhost} exchange:{exchange} '{pattern}'")),
            None => ("permission", format!("vhost:{vhost} '{pattern}'")),
        };
        Self { user, rule, operation, resource, host: ANY.to_owned() }
    }
}

impl Report for Vec<RuleRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "there are no rules, so only administrators have access\n".to_owned();
        }
        let cells = self.iter().map(|row| (&row.user, row.rule, &row.operation, &row.resource, &row.host));
        Table::new(["USER", "RULE", "OPERATION", "RESOURCE", "HOST"]).rows(cells).render(page)
    }
}

/// Runs a subcommand of `highwater acl`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<AclVerb>) -> Result<(), CliError> {
    let admin = connect.admin().await?;
    let (output, rules) = match verb {
        AclVerb::Allow(args) => {
            let rules = args.rules()?;
            add(&admin, &args.name, &rules).await?;
            (args.output, rules)
        }
        AclVerb::Deny(args) => {
            let rules: Vec<_> = args.rules()?.into_iter().map(AccessRule::denied).collect();
            add(&admin, &args.name, &rules).await?;
            (args.output, rules)
        }
        AclVerb::Remove(args) => {
            let named = args.rules()?;
            let mut rules = admin.list_rules().await?;
            rules.retain(|rule| named.iter().any(|named| *rule == *named || *rule == named.clone().denied()));
            if rules.is_empty() {
                return Err(CliError::NotThere("there is no such rule; 'highwater acl list' shows them".to_owned()));
            }
            admin.remove_rules(rules.clone()).await?;
            (args.output, rules)
        }
        AclVerb::List { name, output } => {
            let mut rows = Vec::from_iter(admin.list_rules().await?.into_iter().map(RuleRow::from));
            rows.extend(admin.list_permissions().await?.into_iter().map(RuleRow::from));
            rows.retain(|row| name.as_ref().is_none_or(|name| row.user == *name));
            return output.print(&rows);
        }
    };
    output.print(&rules.into_iter().map(RuleRow::from).collect::<Vec<_>>())
}

/// Stores the rules of a user, and warns of those that may not mean what they seem to.
async fn add(admin: &Admin, name: &str, rules: &[AccessRule]) -> Result<(), CliError> {
    admin.add_rules(rules.to_vec()).await?;
    warn_of_unknown(admin, name).await;
    // The name of a group or a transactional id may have a '*', so the cluster cannot refuse such a rule.
    for rule in rules.iter().filter(|rule| rule.has_literal_star()) {
        let resource = rule.resource_text();
        remark(format_args!(
            "warning: '*' is a wildcard only at the end, so '{resource}' matches only names that have a '*' themselves"
        ));
    }
    Ok(())
}

/// Warns of a rule for a user that the cluster does not have. It may still be meant, so it is no error.
async fn warn_of_unknown(admin: &Admin, name: &str) {
    if name == ANY || name.starts_with(ROLE_PREFIX) {
        return;
    }
    // The rule is stored, so a failure to check it is not one of the command.
    let Ok(users) = admin.list_users().await else { return };
    if users.iter().all(|user| user.name != name) {
        let meant = nearest(name, users.iter().map(|user| user.name.as_str()));
        let meant = meant.map(|meant| format!(" (did you mean '{meant}'?)")).unwrap_or_default();
        remark(format_args!(
            "warning: there is no user '{name}'{meant}; the rule applies once it is created, or when a certificate or \
             an identity provider has that name"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resource_is_a_kind_and_a_name() {
        let kind = |text: &str| text.parse::<Resource>().map(|resource| (resource.kind, resource.name));
        assert_eq!(kind("topic:a:b"), Ok((ResourceKind::Topic, "a:b".to_owned())));
        assert_eq!(kind("cluster"), Ok((ResourceKind::Cluster, CLUSTER_NAME.to_owned())));
        for wrong in ["orders", "topic", "topic:", "cluster:other", "queue:a"] {
            assert!(kind(wrong).is_err(), "{wrong}");
        }
    }
}
