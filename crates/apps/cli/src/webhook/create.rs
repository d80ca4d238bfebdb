//! `highwater webhook create`: creates or replaces a webhook, and says what it will send.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use highwater_client::{Admin, NewWebhook, QueueStart, SavedWebhook};
use highwater_notation::shown::shell_word;

use super::report::{QueueRow, WebhookRow};
use super::secrets;
use crate::console::remark;
use crate::error::{About as _, CliError};
use crate::output::{OutputArgs, Page, Report, row};
use crate::queue::STARTS;
use crate::text::{count, parse_duration};
use crate::topic_arg::TopicArg;

/// Arguments of `webhook create`.
#[derive(Debug, Args)]
#[command(after_help = "A new queue group retries for about three days; 'highwater queue set' changes that.")]
pub(crate) struct CreateArgs {
    /// The name of the webhook
    #[arg(value_name = "WEBHOOK")]
    name: String,
    /// The topic of its messages
    #[arg(long)]
    topic: TopicArg,
    /// The URL that receives each message by POST
    #[arg(long)]
    url: String,
    /// Its queue group [default: the name of the webhook]
    #[arg(short, long)]
    group: Option<String>,
    /// Where a new group starts [default: start]
    #[arg(long, value_name = "PLACE", value_parser = STARTS.parser())]
    from: Option<QueueStart>,
    /// The timeout of a call, up to 15m [default: 15s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// The maximum number of concurrent calls, up to 256 [default: 8]
    #[arg(long, value_name = "N")]
    parallel: Option<u32>,
    /// A header for each call, as 'Name: value'; its value is never shown again. May be repeated
    #[arg(short = 'H', long)]
    header: Vec<String>,
    /// A file with one such header per line, which keeps them out of the shell's history
    #[arg(long, value_name = "FILE")]
    header_file: Option<PathBuf>,
    /// A file with the secret: whsec_ and 24 to 64 bytes in base64 [default: a generated one]
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Replace the webhook if it exists. It keeps its secret and its headers unless they are given
    #[arg(long)]
    replace: bool,
    /// Remove the headers of the webhook that is replaced
    #[arg(long, requires = "replace", conflicts_with_all = ["header", "header_file"])]
    no_headers: bool,
    #[command(flatten)]
    output: OutputArgs,
}

impl CreateArgs {
    fn webhook(&self) -> Result<NewWebhook, CliError> {
        let mut new =
            NewWebhook::new(&self.name, self.topic.name.as_str(), &self.url).start(self.from.unwrap_or_default());
        new = self.group.iter().fold(new, NewWebhook::group);
        new = self.timeout.into_iter().fold(new, NewWebhook::timeout);
        new = self.parallel.into_iter().fold(new, NewWebhook::parallel);
        if let Some(path) = &self.secret_file {
            new = new.secret(secrets::read_secret(path)?);
        }
        if self.no_headers || self.header_file.is_some() || !self.header.is_empty() {
            new = new.headers(secrets::headers(&self.header, self.header_file.as_deref())?);
        }
        Ok(new)
    }
}

/// Creates or replaces the webhook, and prints it.
pub(super) async fn run(admin: &Admin, args: CreateArgs) -> Result<(), CliError> {
    let new = args.webhook()?;
    let topic = args.topic.resolve(admin).await?;
    let saved = if args.replace { admin.set_webhook(new).await } else { admin.create_webhook(new).await };
    let saved = saved.about(&topic)?;
    if !saved.is_group_new && args.from.is_some() {
        remark("the queue group already existed and keeps its position; --from is only for new groups");
    }
    args.output.print(&Saved::new(saved))
}

row! {
    struct Saved(saved: SavedWebhook) {
        #[serde(flatten)]
        settings: WebhookRow = WebhookRow::new(saved.webhook),
        queue: QueueRow = QueueRow::new(saved.queue),
        is_new: bool = saved.is_new,
        is_group_new: bool = saved.is_group_new,
        secret: Option<String> = saved.secret,
    }
}

impl Report for Saved {
    fn table(&self, _: Page) -> String {
        let WebhookRow { webhook, topic, group, url, .. } = &self.settings;
        let verb = if self.is_new { "created" } else { "replaced" };
        let mut lines = vec![format!("{verb} {webhook}, which sends the messages of {topic} to {url}")];
        lines.extend(self.secret.iter().map(|secret| format!("its secret is {secret}, which is shown only now")));
        lines.push(format!("a message is dead after {}", self.queue.retries()));
        lines.push(match self.queue.backlog {
            0 => "it will send only new messages".to_owned(),
            backlog => format!("it will send {} from before now", count(backlog, "message")),
        });
        if self.queue.backlog > 0 && (self.is_new || self.is_group_new) {
            lines
                .push("to send only new messages, run these commands, and create it again with --from end:".to_owned());
            lines.push(format!("  highwater webhook delete {webhook} --yes"));
            lines.push(format!("  highwater queue delete {topic} --group {} --yes", shell_word(group)));
        }
        lines.join("\n") + "\n"
    }
}
