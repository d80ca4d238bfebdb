//! Creates, configures, pauses, purges and deletes queue groups, and runs or cancels single messages.

use highwater_proto::v1;
use highwater_service::queues::{ATTACHED_KIND, is_declared_kind};
use highwater_web::groups::QueueCounts;
use highwater_web::problem::{Problem, Result};
use maud::html;
use serde::Deserialize;

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;
use crate::pages::{Message, Queue};
use crate::queue_settings::Edited;
use crate::records::{self, Place};
use crate::widgets::counted;

async fn counts(client: &Client, topic: &str, group: &str) -> Result<QueueCounts> {
    let request = v1::DescribeQueueRequest { topic: topic.to_owned(), group: group.to_owned(), partition: None };
    Ok(QueueCounts::of(&client.describe_queue(request).await?))
}

/// Returns the names of a queue. The action reports one that does not exist.
pub(super) async fn listed(client: &Client, topic: &str, group: &str) -> Result<v1::QueueListing> {
    let all = client.list_queues(v1::ListQueuesRequest { topic: topic.to_owned(), ..Default::default() }).await?.queues;
    let unknown = || v1::QueueListing { name: group.to_owned(), ..Default::default() };
    Ok(all.into_iter().find(|queue| queue.group == group).unwrap_or_else(unknown))
}

/// Returns whether the messages that wait in a queue are the dead letters of other queues.
async fn is_dead_letter_queue(client: &Client, topic: &str, group: &str) -> Result<bool> {
    let request = v1::DescribeQueueSetupRequest { topic: topic.to_owned(), group: group.to_owned() };
    Ok(client.describe_queue_setup(request).await?.role() == v1::QueueRole::DeadLetters)
}

/// Has the fields `topic` and `group`, those of the settings, and for a new queue `from`.
#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct SetQueue(Vec<(String, String)>);

impl SetQueue {
    fn field(&self, wanted: &str) -> &str {
        self.0.iter().find(|(name, _)| name == wanted).map_or("", |(_, value)| value)
    }
}

impl Action for SetQueue {
    const PATH: &'static str = "/console/queue/set";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        let command = Command::new("queue set", &[self.field("topic")]).option("group", self.field("group"));
        let options = Edited::of(&self.0).unwrap_or_default().options;
        let command = options.iter().fold(command, |command, (name, value)| command.option(name, value));
        command.option("from", self.field("from")).line()
    }

    fn next(&self) -> String {
        Queue::address(self.field("topic"), self.field("group"))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let (topic, group, from) = (self.field("topic").to_owned(), self.field("group").to_owned(), self.field("from"));
        let Edited { settings, options } = Edited::of(&self.0)?;
        if from.is_empty() {
            // Fails if the queue was deleted meanwhile, which would otherwise be created again.
            counts(client, &topic, &group).await?;
            if options.is_empty() {
                return Ok("No setting was changed.".to_owned());
            }
        } else {
            let existing =
                client.list_queues(v1::ListQueuesRequest { topic: topic.clone(), ..Default::default() }).await?;
            if existing.queues.iter().any(|queue| queue.group == group) {
                return Err(Problem::invalid(format!(
                    "{topic} has a queue {group} already; change its settings on its page"
                )));
            }
        }
        let request = v1::SetQueueRequest {
            topic,
            group,
            settings: Some(settings),
            from_end: from == "end",
            ..Default::default()
        };
        let names: Vec<&str> = options.iter().map(|(name, _)| *name).collect();
        Ok(match client.set_queue(request).await?.is_new {
            true => "Created the queue.".to_owned(),
            false => format!("Changed {}.", names.join(", ")),
        })
    }
}

#[derive(Deserialize)]
pub(crate) struct PurgeQueue {
    topic: String,
    group: String,
}

impl PurgeQueue {
    async fn purge(&self, client: &Client, validate_only: bool) -> Result<u64> {
        let (topic, group) = (self.topic.clone(), self.group.clone());
        Ok(client.purge_queue(v1::PurgeQueueRequest { topic, group, partition: None, validate_only }).await?.purged)
    }
}

impl Action for PurgeQueue {
    const PATH: &'static str = "/console/queue/purge";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        Command::new("queue purge", &[&self.topic]).option("group", &self.group).flag("yes", true).line()
    }

    fn next(&self) -> String {
        Queue::address(&self.topic, &self.group)
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let (count, name) = (self.purge(client, true).await?, listed(client, &self.topic, &self.group).await?.name);
        let has_dead_letters = is_dead_letter_queue(client, &self.topic, &self.group).await?;
        let body = html! {
            p.notice.bad {
                @if has_dead_letters {
                    "The dead letters in " b { (name) } " are cancelled, so that they can no longer be redriven: "
                    (counted(count, "dead letter"))
                } @else {
                    "Everything that waits or is delayed in " b { (name) } " is cancelled: " (counted(count, "message"))
                }
                " now, and those that arrive until you confirm. This cannot be undone."
            }
            p {
                "Messages in progress " @if !has_dead_letters { "and dead letters " }
                "remain, except in an SQS queue. The topic and its other queues are not affected."
            }
        };
        Ok(Some(Preview { order: "Purge the queue".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        Ok(format!("Purged {}.", counted(self.purge(client, false).await?, "message")))
    }
}

#[derive(Deserialize)]
pub(crate) struct DeleteQueue {
    topic: String,
    group: String,
}

impl Action for DeleteQueue {
    const PATH: &'static str = "/console/queue/delete";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        Command::new("queue delete", &[&self.topic]).option("group", &self.group).flag("yes", true).line()
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let (counts, queue) =
            (counts(client, &self.topic, &self.group).await?, listed(client, &self.topic, &self.group).await?);
        let of_others = if is_dead_letter_queue(client, &self.topic, &self.group).await? { counts.due } else { 0 };
        let (open, dead) = ((counts.waiting + counts.leased).saturating_sub(of_others), counts.dead + of_others);
        let body = html! {
            p.notice.bad {
                "The queue " b { (queue.name) } " is deleted permanently, with its settings, "
                (counted(open, "open message")) " and " (counted(dead, "dead letter"))
                @if queue.kind == ATTACHED_KIND || !is_declared_kind(&queue.kind) { ". The messages stay in " b { (self.topic) } "." } @else {
                    ". So are its bindings and its topic " b { (self.topic) } ", unless that topic existed before the queue."
                }
            }
            @if let Some(workers) = counts.workers.filter(|workers| *workers > 0 && !is_declared_kind(&queue.kind)) {
                p.notice.warn {
                    "It has " (counted(workers.into(), "worker")) ". Stop the workers first: a worker creates its queue again, \
                    which then delivers all messages of the topic."
                }
            }
        };
        Ok(Some(Preview { order: "Delete the queue".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let (topic, group) = (self.topic.clone(), self.group.clone());
        let name = listed(client, &topic, &group).await?.name;
        client.delete_queue(v1::DeleteQueueRequest { topic, group, partition: None }).await?;
        Ok(format!("Deleted the queue {name} of {}.", self.topic))
    }
}

#[derive(Deserialize)]
pub(crate) struct Pause {
    topic: String,
    group: String,
    #[serde(default)]
    reason: String,
    #[serde(default)]
    resume: bool,
}

impl Action for Pause {
    const PATH: &'static str = "/console/queue/pause";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        let verb = if self.resume { "queue resume" } else { "queue pause" };
        Command::new(verb, &[&self.topic]).option("group", &self.group).option("reason", &self.reason).line()
    }

    fn next(&self) -> String {
        Queue::address(&self.topic, &self.group)
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let (topic, group) = (self.topic.clone(), self.group.clone());
        if self.resume {
            client.resume_queue(v1::ResumeQueueRequest { topic, group, partition: None }).await?;
            return Ok("The queue delivers messages again.".to_owned());
        }
        client
            .pause_queue(v1::PauseQueueRequest { topic, group, reason: self.reason.clone(), partition: None })
            .await?;
        Ok("Paused the queue. Workers can still finish their current messages.".to_owned())
    }
}

/// Makes a message due now, or cancels it.
#[derive(Deserialize)]
pub(crate) struct MoveMessage {
    topic: String,
    group: String,
    partition: u32,
    offset: i64,
    #[serde(default)]
    cancel: bool,
    /// Cancels it even if a worker has it.
    #[serde(default)]
    running: bool,
    /// Leads to the page of the message instead of that of the queue.
    #[serde(default)]
    stay: bool,
}

impl MoveMessage {
    fn place(&self) -> Place<'_> {
        Place { topic: &self.topic, partition: self.partition, offset: self.offset }
    }
}

impl Action for MoveMessage {
    const PATH: &'static str = "/console/queue/message";
    const SECTION: Section = Section::Queues;

    fn command(&self) -> String {
        let (verb, at) = if self.cancel { ("queue cancel", "") } else { ("queue reschedule", "now") };
        let command = Command::new(verb, &[&self.topic]).option("group", &self.group);
        command
            .number("partition", Some(self.partition))
            .option("offset", &self.offset.to_string())
            .option("at", at)
            .flag("running", self.running)
            .line()
    }

    fn next(&self) -> String {
        if self.stay { Message::address(self.place()) } else { Queue::address(&self.topic, &self.group) }
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        if !self.cancel {
            return Ok(None);
        }
        // Who may cancel a message need not be allowed to read it.
        let mut record = self.place().locate(client).await.ok().and_then(|found| found.record);
        client.decode(&self.topic, record.as_mut()).await;
        let name = listed(client, &self.topic, &self.group).await?.name;
        let body = html! {
            p.notice.bad {
                "No worker of " b { (name) } " gets message " (self.partition) " / " (self.offset)
                ". This cannot be undone. It stays in the topic, and other queues are not affected."
                @if self.running { " The worker that has it loses its lease, but may still finish the job." }
            }
            @if let Some(record) = &record { (records::whole(self.place(), record)) }
        };
        Ok(Some(Preview { order: "Cancel the message".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let (topic, group, partition, offset) = (self.topic.clone(), self.group.clone(), self.partition, self.offset);
        if self.cancel {
            let running = self.running;
            client
                .cancel_message(v1::CancelRequest { topic, group, partition, offset, running, ..Default::default() })
                .await?;
            return Ok(format!("Cancelled message {partition} / {offset}."));
        }
        let deliver_at_ms = client.clock().now().as_ms();
        client
            .reschedule_message(v1::RescheduleRequest {
                topic,
                group,
                partition,
                offset,
                deliver_at_ms,
                ..Default::default()
            })
            .await?;
        Ok(format!("Message {partition} / {offset} is due now."))
    }
}
