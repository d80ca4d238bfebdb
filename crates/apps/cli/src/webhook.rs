//! `highwater webhook create|list|show|test|rotate|delete`: manages the webhooks that send messages to URLs.

mod create;
mod report;
mod secrets;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use highwater_client::{Admin, Timestamp, Webhook};
use serde_json::json;

use self::create::CreateArgs;
use self::report::{CallRow, Description, WebhookRow};
use crate::args::OnCluster;
use crate::console::remark;
use crate::error::CliError;
use crate::output::{OutputArgs, OutputForm, print_json, print_line};
use crate::text::{parse_duration, rounded_duration, time};

/// The subcommands of `highwater webhook`.
#[derive(Debug, Subcommand)]
pub(crate) enum WebhookVerb {
    /// Create a webhook, or replace one
    Create(CreateArgs),
    /// List the webhooks
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Show a webhook, its backlog and its last calls
    #[command(alias = "describe")]
    Show(Named),
    /// Send a signed test call, and show the response
    Test(Named),
    /// Replace the secret; for a while, calls are signed with both
    Rotate {
        #[command(flatten)]
        webhook: Named,
        /// How long the old secret still signs; 0s revokes it at once [default: 24h]
        #[arg(long, value_name = "TIME", value_parser = parse_duration)]
        overlap: Option<Duration>,
        /// A file with the new secret: whsec_ and 24 to 64 bytes in base64 [default: a generated one]
        #[arg(long, value_name = "FILE")]
        secret_file: Option<PathBuf>,
    },
    /// Delete a webhook; its queue group stays
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        #[command(flatten)]
        webhook: Named,
        /// Confirm the deletion
        #[arg(short, long)]
        yes: bool,
    },
}

/// The arguments of every subcommand about an existing webhook.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The webhook
    #[arg(value_name = "WEBHOOK")]
    name: String,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs a subcommand of `highwater webhook`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<WebhookVerb>) -> Result<(), CliError> {
    if let WebhookVerb::Delete { webhook, yes: false } = &verb {
        return Err(CliError::NeedsYes(format!("deletes the webhook {} with its secret and headers", webhook.name)));
    }
    let admin = connect.admin().await?;
    match verb {
        WebhookVerb::Create(args) => create::run(&admin, args).await,
        WebhookVerb::List(output) => {
            output.print(&admin.list_webhooks().await?.into_iter().map(WebhookRow::new).collect::<Vec<_>>())
        }
        WebhookVerb::Show(webhook) => show(&admin, webhook).await,
        WebhookVerb::Test(webhook) => test(&admin, webhook).await,
        WebhookVerb::Rotate { webhook, overlap, secret_file } => {
            let secret = secret_file.as_deref().map(secrets::read_secret).transpose()?;
            rotate(&admin, webhook, secret.as_deref(), overlap).await
        }
        WebhookVerb::Delete { webhook: Named { name, output }, .. } => {
            let Webhook { topic, group, sns_topic, .. } = existing(&admin, &name).await?;
            admin.delete_webhook(&name).await?;
            let text = match sns_topic {
                Some(topic) => format!("deleted {name}, a subscription of the SNS topic {topic}, with its messages"),
                None => format!("deleted {name}; its queue group {group} of topic {topic} stays"),
            };
            output.done(format_args!("{text}"), &json!({"webhook": name, "deleted": true}))
        }
    }
}

/// Returns a webhook, or the error with the exit code for something that does not exist.
async fn existing(admin: &Admin, name: &str) -> Result<Webhook, CliError> {
    let found = admin.list_webhooks().await?.into_iter().find(|webhook| webhook.name == name);
    found.ok_or_else(|| CliError::NotThere(format!("there is no webhook '{name}'; 'highwater webhook list' shows all")))
}

async fn show(admin: &Admin, Named { name, output }: Named) -> Result<(), CliError> {
    existing(admin, &name).await?;
    let (description, calls) = tokio::join!(admin.describe_webhook(&name), admin.list_webhook_calls(&name));
    let calls = calls.inspect_err(|error| remark(format_args!("the last calls cannot be listed: {error}")));
    output.print(&Description::new(description?, calls.ok()))
}

async fn test(admin: &Admin, Named { name, output }: Named) -> Result<(), CliError> {
    existing(admin, &name).await?;
    let call = CallRow::new(admin.test_webhook(&name).await?);
    match (output.output, call.status.filter(|_| call.error.is_none())) {
        (OutputForm::Json, _) => print_json(&call)?,
        (OutputForm::Table, Some(status)) => {
            let duration = rounded_duration(call.duration_ms.max(1));
            print_line(format_args!("the test call succeeded: HTTP {status} after {duration}"))?;
        }
        (OutputForm::Table, None) => {}
    }
    // The reason quotes the receiver, whose text must not control the terminal.
    call.error.map_or(Ok(()), |reason| Err(CliError::TestCall(reason.replace(char::is_control, " "))))
}

async fn rotate(
    admin: &Admin,
    Named { name, output }: Named,
    secret: Option<&str>,
    overlap: Option<Duration>,
) -> Result<(), CliError> {
    existing(admin, &name).await?;
    let rotated = admin.rotate_webhook_secret(&name, secret, overlap).await?;
    let new = match &rotated.secret {
        Some(secret) => format!("the new secret of {name} is {secret}, which is shown only now"),
        None => format!("{name} has the new secret"),
    };
    let until = rotated.webhook.overlap_until;
    let old = match until {
        Some(until) => format!("calls are also signed with the old secret until {}", time(until)),
        None => "calls are no longer signed with an old secret".to_owned(),
    };
    let object = json!({"webhook": name, "secret": rotated.secret, "overlap_until_ms": until.map(Timestamp::as_ms)});
    output.done(format_args!("{new}\n{old}"), &object)
}
