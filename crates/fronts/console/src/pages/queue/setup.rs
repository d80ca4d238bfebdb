//! The parts of a queue's page that depend on its protocol or its history: consumers, bindings, declaration and replay.

use highwater_notation::text::rounded_duration;
use highwater_proto::v1;
use highwater_routing::topology::SNS_VHOST;
use highwater_service::front::Task;
use highwater_service::queues::{AMQP_KIND, ATTACHED_KIND, REDIS_KIND, SQS_KIND, is_declared_kind};
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde_json::{Map, Value};

use crate::action::folded_form;
use crate::actions::{ChangeBinding, KeepHistory, ReplayQueue};
use crate::page::Visit;
use crate::pages::{Clients, DeadLetters, Exchange, Queue};
use crate::widgets::{PAGE_ROWS, age, counted, empty, number, paged, table};

/// The most connections that are shown for one consumer. All clients of SQS are one.
const CONNECTIONS_MAX: usize = 10;

pub(super) struct Setup {
    pub(super) queue: v1::QueueListing,
    pub(super) role: v1::QueueRole,
    rest: v1::QueueSetup,
    /// Its settings in the words of its protocol.
    declared: Vec<(String, String)>,
}

impl Setup {
    pub(super) async fn load(visit: &Visit, topic: &str, group: &str) -> Result<Self> {
        let request = v1::DescribeQueueSetupRequest { topic: topic.to_owned(), group: group.to_owned() };
        let mut rest = visit.client.describe_queue_setup(request).await?;
        let queue = rest.queue.take().unwrap_or_default();
        let mut declared = Vec::new();
        if let Some(it) = &rest.declaration {
            let flags = [
                ("type", it.kind.clone()),
                ("durable", it.durable.to_string()),
                ("auto-delete", it.auto_delete.to_string()),
            ];
            declared.extend(flags.map(|(name, value)| (name.to_owned(), value)));
            let arguments = highwater_json::read::<Map<String, Value>>(&it.arguments).unwrap_or_default();
            declared.extend(arguments.into_iter().map(|(name, value)| (name, value.to_string())));
        } else if queue.kind == SQS_KIND {
            declared = visit.client.manage(Task::Describe { queue: queue.name.clone() }).await?;
            // The page has these counts already.
            declared.retain(|(name, _)| !name.starts_with("Approximate"));
        }
        Ok(Self { queue, role: rest.role(), rest, declared })
    }

    fn fields(&self) -> [(&str, &str); 2] {
        [("topic", &self.queue.topic), ("group", &self.queue.group)]
    }

    /// Begins the sentence that ends with the topic.
    pub(super) fn kind(&self) -> Markup {
        html! {
            @match self.queue.kind.as_str() {
                AMQP_KIND => { "An AMQP queue in the virtual host " code { (self.queue.vhost) } ", stored in " }
                ATTACHED_KIND => { "A queue for the workers of all protocols, attached to " }
                SQS_KIND => { "An SQS queue, stored in " }
                REDIS_KIND => { "A group of the Redis stream " }
                _ => { "Works on " }
            }
        }
    }

    pub(super) fn attention(&self) -> Markup {
        let text = self.queue.counts.as_ref().map_or("", |counts| counts.attention.as_str());
        html! { @if !text.is_empty() { p.notice.bad { "A consumer needs attention: " (text) "." } } }
    }

    /// Shows the number of dead letters in the queue itself. It leaves out those that have moved on to a dead-letter
    /// queue, so a link leads to them.
    pub(super) fn dead_letters(&self, dead: u64) -> Markup {
        let (topic, group) = (&self.queue.topic, &self.queue.group);
        let place = match self.rest.dead_letter_queues.as_slice() {
            [] => return DeadLetters::link(topic, group, dead),
            [name] => name.clone(),
            all => counted(all.len() as u64, "queue"),
        };
        html! {
            a href=(DeadLetters::address(topic, group)) {
                @if dead > 0 { (number(dead)) " " }
                span.small { @if dead > 0 { "here, others " } "in " (place) }
            }
        }
    }

    pub(super) fn dead_letter_target(&self) -> Markup {
        let v1::QueueSetup { dead_letter_target: target, dead_letter_queues: queues, .. } = &self.rest;
        let link = |name: &str| {
            if self.queue.kind == SQS_KIND {
                Queue::address(name, &self.queue.group)
            } else {
                Queue::address_of_name(name, &self.queue.vhost)
            }
        };
        // The target of an SQS queue names the dead-letter queue already.
        let only = queues.first().filter(|_| self.queue.kind == SQS_KIND);
        let parts = only.and_then(|name| Some((name, target.split_once(format!("'{name}'").as_str())?)));
        html! {
            @if !target.is_empty() {
                a href=(DeadLetters::address(&self.queue.topic, &self.queue.group)) { "Its dead letters" } " go to "
                @if let Some((name, (before, after))) = parts {
                    (before) "'" a href=(link(name)) { (name) } "'" (after)
                } @else if queues.is_empty() {
                    (target) ", from where they reach no durable queue that you may see"
                } @else {
                    (target) ", and wait in " @for (place, name) in queues.iter().take(PAGE_ROWS).enumerate() { @if place > 0 { ", " } a href=(link(name)) { (name) } }
                }
                "."
            }
        }
    }

    pub(super) fn consumers(&self, visit: &Visit) -> Markup {
        let (shown, links) = paged(visit, "consumers", &self.rest.consumers);
        let rows = html! {
            @for it in shown {
                tr.stacked {
                    td.wide {
                        @if is_declared_kind(&self.queue.kind) && it.name == SQS_KIND { "All clients of SQS" } @else { (it.name) }
                        @if it.is_stuck { " " span.badge.bad { "stuck" } }
                    }
                    td.number data-label="Unacked" { (number(it.unacked)) }
                    td.number data-label="Settled none for" { (age((it.unacked > 0).then_some(it.silent_ms))) }
                    td.wide {
                        @for on in it.connections.iter().take(CONNECTIONS_MAX) {
                            .connection {
                                // The name of an AMQP consumer has the address and the name of its connection.
                                @if is_declared_kind(&self.queue.kind) && it.name.contains(on.address.as_str()) {
                                    span.muted { (on.user()) }
                                } @else {
                                    span { (on.address) " " span.muted { (on.user()) " " (on.name) } }
                                }
                                @if on.id.is_empty() { span.muted { "disconnected" } } @else { (Clients::close_button(visit, on)) }
                            }
                        }
                    }
                }
            }
        };
        html! {
            @for node in &self.rest.silent_nodes { p.notice.warn { "Node " (node) " did not answer, so its consumers may be missing." } }
            @if !shown.is_empty() {
                h2 { "Consumers" }
                (table("Consumers", &["Consumer", "#Unacked", "#Settled none for", "Connection"], rows)) (links)
            }
        }
    }

    pub(super) fn replay_forms(&self, visit: &Visit) -> Markup {
        let kept = match (self.rest.keeps_history, self.rest.history_ms) {
            (false, _) => "Finished messages are freed, so none can be replayed.".to_owned(),
            (true, None) => "Finished messages are kept without a time limit.".to_owned(),
            (true, Some(ms)) => format!("Finished messages are kept for {}.", rounded_duration(ms)),
        };
        let replay = html! {
            label { "From" input name="from" required placeholder="-1d, start, 2026-01-31" autocapitalize="none"; }
            label { "Until" input name="until" placeholder="now" autocapitalize="none"; }
            label.grow { "Only where" input name="condition" placeholder="key=anna, value~text, .total>100" autocapitalize="none"; }
            label { "Per second" input name="rate" type="number" min="1" placeholder="no limit"; }
            @for (ending, text) in [("cancelled", "Also purged"), ("expired", "Also expired"), ("dropped", "Also dead-lettered")] {
                label.check { input type="checkbox" name="include" value=(ending); (text) }
            }
        };
        let history =
            html! { label.grow { (kept) " Keep them for" input name="keep" required placeholder="7d, or off"; } };
        html! {
            @if visit.offers(Operation::AlterConfigs, ResourceKind::Group, &self.queue.group) {
                @if self.rest.keeps_history { (folded_form::<ReplayQueue>(visit, "Replay finished messages", &self.fields(), replay)) }
                @if (is_declared_kind(&self.queue.kind) || !self.rest.keeps_history) && visit.offers(Operation::AlterConfigs, ResourceKind::Topic, &self.queue.topic) {
                    (folded_form::<KeepHistory>(visit, "Keep a history for replay", &self.fields(), history))
                }
            }
        }
    }

    pub(super) fn bindings(&self, visit: &Visit) -> Markup {
        let (heading, order, vhost, kind) = match self.queue.kind.as_str() {
            AMQP_KIND | ATTACHED_KIND => ("Bindings", "Add a binding", self.queue.vhost.as_str(), "queue"),
            SQS_KIND => ("Subscriptions", "Subscribe to an SNS topic", SNS_VHOST, "topic"),
            _ => return html! {},
        };
        let own = [("vhost", vhost), ("destination_kind", kind), ("destination", &self.queue.name)];
        let fields = html! {
            label { @if kind == "queue" { "Exchange" } @else { "SNS topic" } input name="source" required autocapitalize="none"; }
            @if kind == "queue" { label { "Routing key" input name="routing_key" autocapitalize="none"; } }
            label.grow {
                @if kind == "queue" { "Arguments, as JSON" input name="arguments"; }
                @else { "Attributes, as JSON" input name="arguments" placeholder=r#"{"RawMessageDelivery": "true"}"#; }
            }
        };
        html! {
            h2 { (heading) }
            @if visit.offers(Operation::Write, ResourceKind::Topic, &self.queue.topic) {
                (folded_form::<ChangeBinding>(visit, order, &[&own[..], &self.fields()].concat(), fields))
            }
            @if self.rest.bindings.is_empty() { (empty("It only gets the messages that are sent to its name.")) }
            @else { (Exchange::binding_table(visit, heading, &self.rest.bindings, &self.fields())) }
        }
    }

    pub(super) fn declaration(&self) -> Markup {
        let rows = html! {
            @for (name, value) in &self.declared { tr.stacked { td { code { (name) } } td.wide { (value) } } }
        };
        let heading = if self.queue.kind == SQS_KIND { "Attribute" } else { "Property or argument" };
        html! { @if !self.declared.is_empty() { (table("Declaration", &[heading, "Value"], rows)) } }
    }
}
