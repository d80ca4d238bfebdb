//! `highwater access-key create|list|delete`: manages the keys with which the clients of SQS and SNS log in.

use clap::Subcommand;
use highwater_client::{AccessKey, AccessKeyCredentials, Timestamp};
use serde::Serialize;
use serde_json::json;

use crate::args::OnCluster;
use crate::error::CliError;
use crate::output::{OutputArgs, Page, Report, Table};
use crate::token::{Terms, expiry};

/// The subcommands of `highwater access-key`.
#[derive(Debug, Subcommand)]
pub(crate) enum AccessKeyVerb {
    /// Create an access key, and print it as the variables that Amazon's SDKs read
    Create {
        /// The name of the key
        key: String,
        #[command(flatten)]
        terms: Terms,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the access keys
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Delete an access key; long polls that use it end
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        /// The name of the key
        key: String,
        /// Confirm the deletion
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Debug, Serialize)]
struct KeyRow {
    key: String,
    id: String,
    user: String,
    expires_at_ms: Option<i64>,
}

impl From<AccessKey> for KeyRow {
    fn from(AccessKey { name, user, id, expires_at }: AccessKey) -> Self {
        Self { key: name, id, user, expires_at_ms: expires_at.map(Timestamp::as_ms) }
    }
}

impl Report for Vec<KeyRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "there are no access keys\n".to_owned();
        }
        let cells = self.iter().map(|row| (&row.key, &row.id, &row.user, expiry(row.expires_at_ms)));
        Table::new(["KEY", "ID", "USER", "EXPIRES"]).rows(cells).render(page)
    }
}

/// Runs a subcommand of `highwater access-key`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<AccessKeyVerb>) -> Result<(), CliError> {
    match verb {
        AccessKeyVerb::Create { key, terms: Terms { owner, expires }, output } => {
            let admin = connect.admin().await?;
            let AccessKeyCredentials { id, secret } = admin.create_access_key(&key, &owner, expires).await?;
            let text =
                format_args!("# The secret is shown only now.\nAWS_ACCESS_KEY_ID={id}\nAWS_SECRET_ACCESS_KEY={secret}");
            output.done(text, &json!({"key": key, "id": id, "user": owner, "secret": secret}))
        }
        AccessKeyVerb::List(output) => {
            let keys = connect.admin().await?.list_access_keys().await?;
            output.print(&keys.into_iter().map(KeyRow::from).collect::<Vec<_>>())
        }
        AccessKeyVerb::Delete { key, yes: false, .. } => Err(CliError::NeedsYes(format!(
            "deletes the access key {key}, and programs that use it can no longer log in"
        ))),
        AccessKeyVerb::Delete { key, output, .. } => {
            connect.admin().await?.delete_access_key(&key).await?;
            output.done(format_args!("deleted {key}"), &json!({"key": key, "deleted": true}))
        }
    }
}
