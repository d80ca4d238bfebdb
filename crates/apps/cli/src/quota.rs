//! `highwater quota set|remove|list`: limits what clients may use of each node.

use std::collections::BTreeMap;
use std::str::FromStr;

use clap::{Args, Subcommand};
use highwater_client::{Quota, QuotaEntity, QuotaKind};
use highwater_server::config::ByteSize;
use serde::Serialize;
use serde_json::json;

use crate::args::OnCluster;
use crate::error::CliError;
use crate::output::{OutputArgs, Page, Report, Table};

const HELP: &str = "\
Examples:
  highwater quota set user:billing producer_byte_rate=1MiB request_rate=100
  highwater quota set 'user:*' consumer_byte_rate=10MiB
  highwater quota set 'ip:*' connection_creation_rate=20

The clients are user:NAME, client:ID, both with a comma between, or ip:ADDRESS. A '*' is the default for clients with \
no quota of their own. Every limit is per second and per node.";

/// The subcommands of `highwater quota`.
#[derive(Debug, Subcommand)]
pub(crate) enum QuotaVerb {
    /// Set quota limits for clients; their other limits are unchanged
    #[command(after_help = HELP)]
    Set {
        #[command(flatten)]
        clients: Clients,
        /// The limits, such as producer_byte_rate=1MiB
        #[arg(value_name = "LIMIT=VALUE", required = true)]
        limits: Vec<Limit>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Remove all limits of a quota
    #[command(visible_alias = "rm", alias = "delete")]
    Remove {
        #[command(flatten)]
        clients: Clients,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the quotas
    #[command(visible_alias = "ls")]
    List(OutputArgs),
}

/// The clients that share a quota.
#[derive(Debug, Args)]
pub(crate) struct Clients {
    /// user:NAME, client:ID, user:NAME,client:ID or ip:ADDRESS
    #[arg(value_name = "CLIENTS", value_parser = entity)]
    entity: QuotaEntity,
}

fn entity(text: &str) -> Result<QuotaEntity, String> {
    let mut entity = QuotaEntity::default();
    for part in text.split(',') {
        let expected = || "expected user:NAME, client:ID, user:NAME,client:ID or ip:ADDRESS".to_owned();
        let (kind, name) = part.split_once(':').filter(|(_, name)| !name.is_empty()).ok_or_else(expected)?;
        let field = match kind {
            "user" => &mut entity.user,
            "client" => &mut entity.client_id,
            "ip" => &mut entity.ip,
            _ => return Err(expected()),
        };
        *field = Some(if name == "*" { String::new() } else { name.to_owned() });
    }
    Ok(entity)
}

/// A limit with its value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit(QuotaKind, u64);

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, value) = text.split_once('=').ok_or("expected LIMIT=VALUE, such as request_rate=100")?;
        let names = || QuotaKind::ALL.map(QuotaKind::name).join(", ");
        let kind = QuotaKind::from_name(name).ok_or_else(|| format!("the limits are {}", names()))?;
        let ByteSize(value) = value.parse().map_err(|error| format!("{value:?}: {error}"))?;
        Ok(Self(kind, value))
    }
}

#[derive(Debug, Serialize)]
struct QuotaRow {
    clients: String,
    limits: BTreeMap<&'static str, u64>,
}

impl From<Quota> for QuotaRow {
    fn from(Quota { entity, limits }: Quota) -> Self {
        let limits = limits.into_iter().map(|(kind, limit)| (kind.name(), limit)).collect();
        Self { clients: entity.to_string(), limits }
    }
}

impl Report for Vec<QuotaRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "there are no quotas\n".to_owned();
        }
        let limits =
            self.iter().flat_map(|row| row.limits.iter().map(move |(name, limit)| (&row.clients, *name, *limit)));
        Table::new(["CLIENTS", "LIMIT", "PER SECOND"]).rows(limits).render(page)
    }
}

/// Runs a subcommand of `highwater quota`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<QuotaVerb>) -> Result<(), CliError> {
    let admin = connect.admin().await?;
    match verb {
        QuotaVerb::Set { clients: Clients { entity }, limits, output } => {
            let set: BTreeMap<_, _> = limits.iter().map(|Limit(kind, limit)| (kind.name(), *limit)).collect();
            let changes = limits.iter().map(|Limit(kind, limit)| (*kind, Some(*limit)));
            admin.alter_quota(entity.clone(), changes).await?;
            output
                .done(format_args!("set the quota of {entity}"), &json!({"clients": entity.to_string(), "limits": set}))
        }
        QuotaVerb::Remove { clients: Clients { entity }, output } => {
            let is_of_clients = |kind: &QuotaKind| (*kind == QuotaKind::ConnectionCreationRate) == entity.ip.is_some();
            let kinds = QuotaKind::ALL.into_iter().filter(is_of_clients);
            admin.alter_quota(entity.clone(), kinds.map(|kind| (kind, None))).await?;
            output.done(format_args!("{entity} has no quota"), &json!({"clients": entity.to_string(), "deleted": true}))
        }
        QuotaVerb::List(output) => {
            let quotas = admin.list_quotas().await?;
            output.print(&quotas.into_iter().map(QuotaRow::from).collect::<Vec<_>>())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_read_as_they_are_printed() {
        for (text, printed) in [("user:ann", "user:ann"), ("client:app,user:*", "user:*,client:app"), ("ip:*", "ip:*")]
        {
            assert_eq!(entity(text).unwrap().to_string(), printed);
        }
        for wrong in ["", "ann", "user:", "group:a", "user:a,b"] {
            assert!(entity(wrong).is_err(), "{wrong}");
        }
    }
}
