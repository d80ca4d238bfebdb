//! `highwater token create|list|delete`: manages the tokens by which programs log in.

use std::time::Duration;

use clap::{Args, Subcommand};
use highwater_client::{Timestamp, Token};
use serde::Serialize;
use serde_json::json;

use crate::args::OnCluster;
use crate::error::CliError;
use crate::output::{OutputArgs, Page, Report, Table};
use crate::text::{parse_duration, time};

/// The subcommands of `highwater token`.
#[derive(Debug, Subcommand)]
pub(crate) enum TokenVerb {
    /// Create a token, with which a program logs in instead of the user's password
    Create {
        /// The name of the token
        #[arg(value_name = "TOKEN")]
        name: String,
        #[command(flatten)]
        terms: Terms,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the tokens
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Delete a token; connections that use it are closed
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        /// The token
        #[arg(value_name = "TOKEN")]
        name: String,
        /// Confirm the deletion
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// For whom and for how long a token or an access key is valid.
#[derive(Debug, Args)]
pub(crate) struct Terms {
    /// The user who logs in with it
    #[arg(value_name = "USER")]
    pub(crate) owner: String,
    /// The time until it expires, such as 90d [default: never]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) expires: Option<Duration>,
}

#[derive(Debug, Serialize)]
struct TokenRow {
    token: String,
    user: String,
    expires_at_ms: Option<i64>,
}

impl From<Token> for TokenRow {
    fn from(Token { name, user, expires_at }: Token) -> Self {
        Self { token: name, user, expires_at_ms: expires_at.map(Timestamp::as_ms) }
    }
}

impl Report for Vec<TokenRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "there are no tokens\n".to_owned();
        }
        let cells = self.iter().map(|row| (&row.token, &row.user, expiry(row.expires_at_ms)));
        Table::new(["TOKEN", "USER", "EXPIRES"]).rows(cells).render(page)
    }
}

/// Returns the text for the column `EXPIRES`.
pub(crate) fn expiry(at_ms: Option<i64>) -> String {
    at_ms.map_or_else(|| "never".to_owned(), |end| time(Timestamp::from_ms(end)))
}

/// Runs a subcommand of `highwater token`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<TokenVerb>) -> Result<(), CliError> {
    if let TokenVerb::Delete { name, yes: false, .. } = &verb {
        return Err(CliError::NeedsYes(format!(
            "deletes the token {name}, and programs that use it can no longer log in"
        )));
    }
    let admin = connect.admin().await?;
    match verb {
        TokenVerb::Create { name, terms: Terms { owner, expires }, output } => {
            let secret = admin.create_token(&name, &owner, expires).await?;
            let text = format_args!("{owner} can log in with {secret}, which is shown only now");
            output.done(text, &json!({"token": name, "user": owner, "secret": secret}))
        }
        TokenVerb::List(output) => {
            let tokens = admin.list_tokens().await?;
            output.print(&tokens.into_iter().map(TokenRow::from).collect::<Vec<_>>())
        }
        TokenVerb::Delete { name, output, .. } => {
            admin.delete_token(&name).await?;
            output.done(format_args!("deleted {name}"), &json!({"token": name, "deleted": true}))
        }
    }
}
