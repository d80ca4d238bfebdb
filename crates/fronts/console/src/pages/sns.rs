//! The topics of SNS, and the page of one with its subscriptions.

use highwater_notation::url::only_server;
use highwater_proto::v1;
use highwater_routing::filter::POLICY;
use highwater_routing::topology::{RESERVED_PREFIX, SNS_VHOST};
use highwater_service::management::unknown;
use highwater_service::queues::SQS_KIND;
use highwater_service::sqs::{self, Standing, Subscription};
use highwater_types::Operation;
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use super::{Exchange, Queue, Webhook, Webhooks};
use crate::action::{folded_form, form};
use crate::actions::{ChangeBinding, CreateSnsTopic, DeleteSnsTopic, DeleteWebhook, PublishToExchange};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, address, empty, hidden, number, or_dash, paged, table};

#[derive(Deserialize)]
pub(crate) struct SnsTopics {}

impl Page for SnsTopics {
    const PATH: &'static str = "/console/sns";
    const SECTION: Section = Section::Sns;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<Row> {
            name: "SNS topics",
            columns: &[
                ("SNS topic", None),
                ("Queues", Some(|row| row.queues)),
                ("HTTP endpoints", Some(|row| row.endpoints)),
                ("Unconfirmed", Some(|row| row.unconfirmed)),
            ],
            text: |row| row.name.clone(),
            when_empty: html! { "There are no SNS topics yet. An SNS topic copies each message to the queues and HTTP endpoints that are subscribed." },
        };
        let rows = visit.client.sqs().topics("list_exchanges")?.iter().map(|topic| Row::of(visit, topic)).collect();
        let rows = list.show(visit, rows, |row| {
            html! {
                td { a href=(SnsTopic::address(&row.name)) { (row.name) } }
                @for count in [row.queues, row.endpoints, row.unconfirmed] { td.number { (number(count)) } }
            }
        });
        let name = html! { label { "Name, which ends in .fifo for a FIFO topic" input name="name" required maxlength="256" autocapitalize="none"; } };
        Ok(View::new(
            "SNS topics",
            html! { (folded_form::<CreateSnsTopic>(visit, "Create an SNS topic", &[], name)) (rows) },
        ))
    }
}

/// A topic with the numbers of its subscriptions.
#[derive(Default)]
struct Row {
    name: String,
    queues: u64,
    endpoints: u64,
    unconfirmed: u64,
}

impl Row {
    fn of(visit: &Visit, topic: &sqs::SnsTopic) -> Self {
        let mut row = Self { name: topic.exchange.name.clone(), ..Self::default() };
        for subscription in visible_subscriptions(visit, topic) {
            if subscription.is_of_endpoint() {
                row.endpoints += 1;
            } else {
                row.queues += 1;
            }
            row.unconfirmed += u64::from(subscription.standing() != Standing::Confirmed);
        }
        row
    }
}

fn visible_subscriptions(visit: &Visit, topic: &sqs::SnsTopic) -> Vec<Subscription> {
    let operations = visit.client.sqs();
    topic.subscriptions().filter(|subscription| operations.sees(subscription)).collect()
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct SnsTopic {
    name: String,
    /// True if the form for the route was sent.
    route: bool,
    headers: String,
}

impl Page for SnsTopic {
    const PATH: &'static str = "/console/sns/topic";
    const SECTION: Section = Section::Sns;

    async fn view(self, visit: &Visit) -> Result<View> {
        let found = visit.client.sqs().topic("list_exchanges", Operation::Describe, &self.name)?;
        let topic = found.ok_or_else(|| unknown(format!("there is no SNS topic '{}'", self.name)))?;
        let subscriptions = visible_subscriptions(visit, &topic);
        let webhooks = Webhooks::visible(visit).await?;
        let (shown, links) = paged(visit, "page", &subscriptions);
        let rows = html! { @for subscription in shown { tr.stacked { (subscription_cells(visit, subscription, &webhooks)) } } };
        let route = if self.route {
            Some(Exchange::route(visit, SNS_VHOST, &self.name, "", &self.headers).await)
        } else {
            None
        };
        let body = html! {
            (form::<DeleteSnsTopic>(visit, &[("name", &self.name)], html! { button { "Delete…" } }))
            (self.forms(visit))
            h2 { "Subscriptions" }
            #subscriptions data-live {
                @if shown.is_empty() { (empty("Nothing is subscribed to this SNS topic, so its messages are dropped.")) }
                @else { (table("Subscriptions", &["Queue or endpoint", "#Unfinished", "Filter policy", "Action"], rows)) (links) }
            }
            h2 { "Where would a message go?" }
            form {
                (hidden(&[("name", self.name.as_str()), ("route", "true")]))
                label { "Attributes, as JSON" input name="headers" value=(self.headers) placeholder=r#"{"format": "pdf"}"#; }
                button { "Show the route" }
            }
            @if let Some(route) = route { (route) }
        };
        Ok(View::new(format!("SNS topic {}", self.name), body))
    }
}

impl SnsTopic {
    pub(crate) fn address(name: &str) -> String {
        address(Self::PATH, &[("name", name)])
    }

    /// Returns whether an exchange is a topic of SNS. Their virtual host also has the built-in exchanges.
    pub(super) fn is_exchange(vhost: &str, name: &str) -> bool {
        vhost == SNS_VHOST && !name.is_empty() && !name.starts_with(RESERVED_PREFIX)
    }

    /// Returns the page for the address that an exchange has.
    pub(super) const fn of_exchange(name: String, route: bool, headers: String) -> Self {
        Self { name, route, headers }
    }

    fn forms(&self, visit: &Visit) -> Markup {
        let publish = html! {
            label.full { "Body" textarea name="body" rows="4" placeholder=r#"{"order": 17}"# {} }
            @if self.name.ends_with(".fifo") { label { "Message group" input name="routing_key" required autocapitalize="none"; } }
            label.grow { "Attributes, as JSON" input name="headers"; }
        };
        let subscribe = html! {
            label { "SQS queue" input name="destination" required autocapitalize="none"; }
            label.grow { "Attributes, as JSON" input name="arguments" placeholder=r#"{"RawMessageDelivery": "true"}"#; }
        };
        let vhost = ("vhost", SNS_VHOST);
        html! {
            (folded_form::<PublishToExchange>(visit, "Publish a message", &[vhost, ("exchange", &self.name), ("is_sns", "true")], publish))
            (folded_form::<ChangeBinding>(visit, "Subscribe a queue", &[vhost, ("source", &self.name), ("destination_kind", "topic")], subscribe))
        }
    }
}

fn subscription_cells(visit: &Visit, subscription: &Subscription, webhooks: &[v1::Webhook]) -> Markup {
    let binding = &subscription.binding;
    let name = binding.destination.name();
    let queue = visit.queue(name, SQS_KIND);
    let endpoint = webhooks.iter().find(|webhook| subscription.is_of_endpoint() && webhook.name == name);
    let remove = html! { button { "Remove…" } };
    let fields = [
        ("vhost", SNS_VHOST),
        ("source", &binding.source),
        ("destination_kind", "topic"),
        ("destination", name),
        ("remove", "true"),
    ];
    html! {
        td.wide {
            @if let Some(webhook) = endpoint { a href=(Webhook::address(name)) { (only_server(&webhook.url)) } }
            @else if queue.is_some() { a href=(Queue::address(name, SQS_KIND)) { (name) } }
            @else { (name) }
            @match subscription.standing() {
                Standing::Confirmed => {}
                Standing::Pending => { " " span.badge.warn { "not confirmed" } }
                Standing::Left => { " " span.badge.warn { "unsubscribed" } }
            }
        }
        td.number data-label="Unfinished" { (or_dash(queue.map(|queue| number(queue.open)))) }
        td.wide { @if let Some(policy) = binding.text(POLICY) { code { (policy) } } @else { span.muted { "all messages" } } }
        td.actions.whole {
            @if subscription.is_of_endpoint() { (form::<DeleteWebhook>(visit, &[("name", name)], remove)) }
            @else { (form::<ChangeBinding>(visit, &fields, remove)) }
        }
    }
}
