//! The page of a queue group: its counts, its next messages and its settings.

mod setup;
mod tenants;

use std::cmp::Reverse;

use highwater_proto::v1::{self, MessageState, QueueRole};
use highwater_service::queues::{AMQP_KIND, ATTACHED_KIND, OWN_KIND, REDIS_KIND, SQS_KIND, is_declared_kind};
use highwater_service::summary::QueueSummary;
use highwater_service::topics::check_name;
use highwater_types::{Operation, ResourceKind};
use highwater_web::groups::QueueCounts;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use self::setup::Setup;
use super::{DeadLetters, Message, Messages, Topic};
use crate::action::{folded_form, form};
use crate::actions::{DeleteQueue, Pause, PurgeQueue, SetQueue};
use crate::chart::{backlog_chart, charts, count_chart, rate_chart};
use crate::history::Measure;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::queue_settings::{settings_fields, settings_table};
use crate::records::{self, Place};
use crate::status::{attempts, buttons, state};
use crate::widgets::{address, age, counted, figures, number, or_dash, paged, table, time};

/// The page shows so many messages of each kind. The oldest ones come from so many partitions.
const PEEKED_MESSAGES: u32 = 10;
const PEEKED_PARTITIONS: u32 = 5;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Queue {
    topic: String,
    group: String,
    /// Stands for the two.
    name: String,
    vhost: Option<String>,
}

impl Page for Queue {
    const PATH: &'static str = "/console/queue";
    const SECTION: Section = Section::Queues;

    async fn view(mut self, visit: &Visit) -> Result<View> {
        if self.topic.is_empty() {
            let found = visit
                .client
                .lookup_queue(v1::LookupQueueRequest { name: self.name.clone(), vhost: self.vhost.clone() })
                .await?;
            (self.topic, self.group) = (found.topic, found.group);
        }
        let Self { topic, group, .. } = &self;
        let setup = Setup::load(visit, topic, group).await?;
        let request = v1::DescribeQueueRequest { topic: topic.clone(), group: group.clone(), partition: None };
        let described = visit.client.describe_queue(request).await?;
        let (counts, settings, partitions) =
            (QueueCounts::of(&described), described.settings.unwrap_or_default(), &described.partitions);
        // Dead letters have a page of their own.
        let has_rows = setup.role != QueueRole::DeadLetters;
        let (oldest, delayed) = match has_rows && visit.offers(Operation::Read, ResourceKind::Topic, topic) {
            true => (self.oldest(visit, partitions).await?, self.delayed(visit, counts.delayed).await?),
            false => Default::default(),
        };
        let (may, fixed) = (|operation| visit.offers(operation, ResourceKind::Group, group), self.fields());
        let body = html! {
            #attention data-live { (setup.attention()) }
            p {
                (setup.kind()) (Topic::link(visit, topic)) ". " (rules(&settings, &setup.queue.kind)) " " (setup.dead_letter_target())
            }
            .row {
                a.button href="#settings" { "Settings" }
                a.button href=(Messages::address(topic)) { "Messages" }
                @if may(Operation::Delete) {
                    (form::<PurgeQueue>(visit, &fixed, html! { button { "Purge…" } }))
                    (form::<DeleteQueue>(visit, &fixed, html! { button { "Delete…" } }))
                }
            }
            #pause data-live { (self.pause(visit, partitions)) }
            (setup.replay_forms(visit))
            #state data-live {
                (warnings(partitions, &settings, &setup))
                (self.state(visit, &setup, &counts)?)
            }
            #consumers data-live { (setup.consumers(visit)) }
            #messages data-live { (self.messages(visit, "Oldest due messages", &oldest, setup.role)) }
            #delayed data-live {
                (self.messages(visit, "Next delayed messages", &delayed, setup.role))
                @if !delayed.is_empty() && counts.delayed > delayed.len() as u64 {
                    p.muted {
                        "And " (number(counts.delayed - delayed.len() as u64)) " more. To run or cancel one of them, "
                        a href=(Messages::address(topic)) { "search for it" } " and open it."
                    }
                }
            }
            (setup.bindings(visit))
            h2 { "Partitions" }
            #partitions data-live { (partition_table(visit, partitions, setup.role)) }
            h2 #settings { "Settings" }
            (setup.declaration())
            @if may(Operation::AlterConfigs) {
                (folded_form::<SetQueue>(visit, "Change the settings", &fixed, settings_fields(&settings, |_| true)))
            }
            (settings_table(&settings))
            (tenants::tenant_limits(visit, topic, group, &described.tenant_limits))
        };
        Ok(View::new(format!("Queue {}", setup.queue.name), body))
    }
}

impl Queue {
    pub(crate) fn address(topic: &str, group: &str) -> String {
        address(Self::PATH, &[("topic", topic), ("group", group)])
    }

    pub(crate) fn address_of_name(name: &str, vhost: &str) -> String {
        address(Self::PATH, &[("name", name), ("vhost", vhost)])
    }

    /// Shows the name of a queue, with its topic unless the name tells that.
    pub(super) fn title(queue: &QueueSummary) -> Markup {
        let listing = &queue.listing;
        let topic = if listing.stream.is_empty() { &listing.topic } else { &listing.stream };
        html! { (listing.name) @if !is_declared_kind(&listing.kind) { " on " (topic) } }
    }

    /// Shows the protocol of a queue in a list, and its state unless that is an ordinary one.
    pub(super) fn badges(queue: &QueueSummary) -> Markup {
        let v1::QueueListing { kind, vhost, .. } = &queue.listing;
        html! {
            @if kind != OWN_KIND {
                " " span.muted.small { (kind.to_uppercase()) @if !["", "/"].contains(&vhost.as_str()) { " " (vhost) } }
            }
            @match queue.overview().state.as_str() {
                "idle" | "working" => {}
                "stuck" => { " " span.badge.bad { "stuck" } }
                "dead-letters" => { " " span.badge { "dead-letter queue" } }
                "limited" => { " " span.badge { "at its limit" } }
                "retry" => { " " span.badge { "retry queue" } }
                other => { " " span.badge.warn { (other.replace('-', " ")) } }
            }
        }
    }

    fn state(&self, visit: &Visit, setup: &Setup, counts: &QueueCounts) -> Result<Markup> {
        let name = check_name(&self.topic)?;
        let overview = setup.queue.counts.clone().unwrap_or_default();
        let series = |measure: fn(String) -> Measure| [(name.clone(), measure(self.group.clone()))];
        let backlog = series(Measure::Backlog);
        let now = counts.due + counts.leased;
        let (waiting, backlog) = match setup.role {
            QueueRole::DeadLetters => (0, count_chart(visit, "Dead letters", &backlog, now)),
            QueueRole::Retry => (counts.due, count_chart(visit, "Backlog", &backlog, now)),
            QueueRole::Unspecified => (counts.due, backlog_chart(visit, "Backlog", &backlog, now)),
        };
        Ok(html! {
            (figures(&[
                ("Waiting", &number(waiting)),
                ("Oldest", &age(overview.oldest_age_ms)),
                ("Workers", &or_dash(counts.workers)),
                ("In progress", &number(counts.leased)),
                ("Delayed", &number(counts.delayed)),
                ("Dead", &setup.dead_letters(overview.dead)),
                ("Acked", &number(counts.acked)),
            ]))
            (charts(visit, html! { (backlog) (rate_chart(visit, "Acked per second", &series(Measure::Acked))) }))
        })
    }

    fn fields(&self) -> [(&str, &str); 2] {
        [("topic", &self.topic), ("group", &self.group)]
    }

    fn peek(&self, is_delayed: bool, messages_max: u32) -> v1::PeekQueueRequest {
        let (topic, group, delayed) = (self.topic.clone(), self.group.clone(), Some(is_delayed));
        v1::PeekQueueRequest { topic, group, messages_max, with_records: true, delayed, ..Default::default() }
    }

    async fn oldest(&self, visit: &Visit, partitions: &[v1::QueuePartition]) -> Result<Vec<v1::PeekedMessage>> {
        let mut open: Vec<_> = partitions.iter().filter(|partition| due(partition) + partition.leased > 0).collect();
        open.sort_by_key(|partition| Reverse((partition.leased > 0, partition.oldest_age_ms)));
        let chosen = u32::try_from(open.len()).unwrap_or(u32::MAX).clamp(1, PEEKED_PARTITIONS);
        let mut messages = Vec::new();
        for partition in open.into_iter().take(chosen as usize) {
            let request = v1::PeekQueueRequest {
                partition: Some(partition.partition),
                ..self.peek(false, PEEKED_MESSAGES / chosen)
            };
            messages.extend(visit.client.peek_queue(request).await?.messages);
        }
        // An older node does not tell delayed messages from others.
        messages.retain(|message| !is_delayed(message));
        messages.sort_by_key(|message| message.record.as_ref().map(v1::Record::timestamp_ms));
        Ok(self.decoded(visit, messages).await)
    }

    async fn delayed(&self, visit: &Visit, count: u64) -> Result<Vec<v1::PeekedMessage>> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let messages = visit.client.peek_queue(self.peek(true, PEEKED_MESSAGES)).await?.messages;
        Ok(self.decoded(visit, messages.into_iter().filter(is_delayed).collect()).await)
    }

    async fn decoded(&self, visit: &Visit, mut messages: Vec<v1::PeekedMessage>) -> Vec<v1::PeekedMessage> {
        for message in &mut messages {
            visit.client.decode(&self.topic, message.record.as_mut()).await;
        }
        messages
    }

    fn pause(&self, visit: &Visit, partitions: &[v1::QueuePartition]) -> Markup {
        let pauses: Vec<_> = partitions.iter().filter_map(|partition| partition.pause.as_ref()).collect();
        let may_change = visit.offers(Operation::AlterConfigs, ResourceKind::Group, &self.group);
        let fixed = self.fields();
        html! {
            @if let Some(pause) = pauses.first() {
                .notice.warn {
                    p {
                        "Paused " @if pause.by() == v1::PausedBy::Breaker { "by the breaker" } @else { "manually" }
                        @if pauses.len() < partitions.len() { " in " (pauses.len()) " of " (partitions.len()) " partitions" }
                        " since " (time(pause.at_ms)) @if !pause.reason.is_empty() { ": " (pause.reason) }
                    }
                    @if may_change { (form::<Pause>(visit, &fixed, html! { button name="resume" value="true" { "Resume" } })) }
                }
            } @else if may_change {
                (folded_form::<Pause>(visit, "Pause the queue", &fixed, html! { label.grow { "Reason" input name="reason"; } }))
            }
        }
    }

    fn messages(&self, visit: &Visit, name: &str, messages: &[v1::PeekedMessage], role: QueueRole) -> Markup {
        let rows = html! {
            @for message in messages {
                @let (status, record) = (message.status.clone().unwrap_or_default(), message.record.clone().unwrap_or_default());
                @let place = Place { topic: &self.topic, partition: message.partition, offset: message.offset };
                tr.stacked {
                    td.whole { (Message::link(place)) }
                    td.wide { (state(&status, role)) (attempts(&status)) }
                    td { (records::key(&record)) }
                    td.content { (records::content(place, &record)) }
                    td.actions { (buttons(visit, place, &self.group, status.state(), false)) }
                }
            }
        };
        html! {
            @if !messages.is_empty() { h2 { (name) } (table(name, &["Partition / offset", "State", "Key", "Value", "Action"], rows)) }
        }
    }
}

fn is_delayed(message: &v1::PeekedMessage) -> bool {
    message.status.as_ref().is_some_and(|status| status.state() == MessageState::Delayed)
}

const fn due(partition: &v1::QueuePartition) -> u64 {
    partition.waiting.saturating_sub(partition.delayed)
}

/// Says why messages are not delivered, or never were.
fn warnings(partitions: &[v1::QueuePartition], settings: &v1::QueueSettings, setup: &Setup) -> Markup {
    let (role, dead_letters) = (setup.role, DeadLetters::address(&setup.queue.topic, &setup.queue.group));
    let unattended: u64 = partitions.iter().filter(|partition| partition.connected_workers == Some(0)).map(due).sum();
    let trimmed: u64 = partitions.iter().map(|partition| partition.trimmed).sum();
    html! {
        @if trimmed > 0 {
            p.notice.warn { "Messages were deleted from the topic before this queue had finished them: " (number(trimmed)) " so far." }
        }
        @if role == QueueRole::DeadLetters {
            p.notice {
                "This is a dead-letter queue: its messages have died in other queues. "
                a href=(dead_letters) { "Show the dead letters" } "."
            }
        }
        @else if role == QueueRole::Retry { p.notice { "This is a retry queue: its messages wait until they expire into another queue." } }
        @else if unattended > 0 { p.notice.warn { "No worker is connected for " (counted(unattended, "waiting message")) "." } }
        @if partitions.iter().any(|partition| partition.limit() != v1::QueueLimit::Unspecified) {
            p.notice { "Messages wait for a limit on rate or concurrency: see the " a href="#settings" { "settings" } "." }
        }
        @if partitions.iter().any(|partition| partition.dead >= settings.dead_max().into()) {
            p.notice.bad { "A partition delivers nothing, because it has reached its limit of dead letters. Redrive or drop them." }
        }
    }
}

fn partition_table(visit: &Visit, partitions: &[v1::QueuePartition], role: QueueRole) -> Markup {
    let (shown, links) = paged(visit, "page", partitions);
    let headings = [
        "Partition",
        "#Ready",
        "#Blocked by key",
        "#In back-off",
        "#Workers",
        "#In progress",
        "#Delayed",
        "#Dead",
        "#Oldest",
    ];
    let rows = html! {
        @for it in shown {
            @let (waiting, dead) = waiting_and_dead(it, role);
            tr {
                td.whole { (it.partition) @if it.is_full { " " span.badge.warn { "window full" } } }
                @for count in waiting { td.number { (number(count)) } }
                td.number { (or_dash(it.connected_workers)) }
                @for count in [it.leased, it.delayed, dead] { td.number { (number(count)) } }
                td.number { (age(it.oldest_age_ms)) }
            }
        }
    };
    html! { (table("Partitions", &headings, rows)) (links) }
}

/// Returns the ready, blocked and resting messages, and the dead ones. What waits in a dead-letter queue is dead.
fn waiting_and_dead(it: &v1::QueuePartition, role: QueueRole) -> ([u64; 3], u64) {
    if role == QueueRole::DeadLetters {
        ([0; 3], it.dead + due(it))
    } else {
        ([it.ready + it.unseen, it.blocked, it.resting], it.dead)
    }
}

/// Says when a lease ends and when a message is dead.
fn rules(settings: &v1::QueueSettings, kind: &str) -> Markup {
    let attempts = counted(settings.attempts_max().into(), "failed attempt");
    html! {
        @match kind {
            AMQP_KIND | ATTACHED_KIND => {
                "An AMQP consumer keeps a message for as long as its channel is open. Its requeues count towards the limit of "
                (attempts) " only with x-delivery-limit, or once max-attempts or backoff has been set."
            }
            SQS_KIND => { "The visibility timeout is " (age(settings.lease_ms)) ". Only a redrive policy limits the receives." }
            REDIS_KIND => {
                "A consumer of the stream keeps an entry until it is acked or claimed. If the group was created as that of a "
                "stream, claims count towards the limit of " (attempts) " only once max-attempts has been set. Other workers "
                "have leases of " (age(settings.lease_ms)) "."
            }
            _ => { "A lease lasts " (age(settings.lease_ms)) ", and a message is dead after " (attempts) "." }
        }
    }
}
