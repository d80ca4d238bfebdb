//! The list of webhooks, and the page of one with its last calls.

use highwater_notation::text::rounded_duration;
use highwater_notation::url::only_server;
use highwater_proto::v1;
use highwater_service::topics::check_name;
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use highwater_web::webhooks::existing_webhook;
use maud::{Markup, html};
use serde::Deserialize;

use super::{DeadLetters, Queue, Topic};
use crate::action::form;
use crate::actions::{DeleteWebhook, TestWebhook};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, address, counted, empty, figures, number, or_dash, sentence, table, time};

#[derive(Deserialize)]
pub(crate) struct Webhooks {}

/// A webhook with the counts of its queue, as far as they are known.
struct Row {
    webhook: v1::Webhook,
    open: Option<u64>,
    dead: Option<u64>,
    is_paused: bool,
}

impl Webhooks {
    /// Returns the webhooks for another page: none if the visitor may not see them.
    pub(super) async fn visible(visit: &Visit) -> Result<Vec<v1::Webhook>> {
        if !visit.offers(Operation::Alter, ResourceKind::Cluster, CLUSTER_NAME) {
            return Ok(Vec::new());
        }
        Ok(visit.client.list_webhooks(v1::ListWebhooksRequest {}).await?.webhooks)
    }
}

impl Page for Webhooks {
    const PATH: &'static str = "/console/webhooks";
    const SECTION: Section = Section::Webhooks;

    async fn view(self, visit: &Visit) -> Result<View> {
        let webhooks = visit.client.list_webhooks(v1::ListWebhooksRequest {}).await?.webhooks;
        let rows = webhooks.into_iter().map(|webhook| {
            let topic = check_name(&webhook.topic).ok();
            let queue = topic.and_then(|topic| visit.summary.queues.get(&(topic, webhook.group.clone())));
            let (open, dead) = queue.map(|queue| (queue.open, queue.dead)).unzip();
            Row { webhook, open, dead, is_paused: queue.is_some_and(|queue| queue.pause.is_some()) }
        });
        let list = List::<Row> {
            name: "Webhooks",
            columns: &[
                ("Webhook", None),
                ("Topic", None),
                ("Backlog", Some(|row| row.open.unwrap_or(0))),
                ("Dead", Some(|row| row.dead.unwrap_or(0))),
                ("URL", None),
            ],
            text: |row| format!("{} {}", row.webhook.name, row.webhook.topic),
            when_empty: html! {
                "There are no webhooks yet. Create one with "
                code { "highwater webhook create NAME --topic TOPIC --url URL" }
            },
        };
        let body = list.show(visit, rows.collect(), |Row { webhook, open, dead, is_paused }| {
            html! {
                td {
                    a href=(Webhook::address(&webhook.name)) { (webhook.name) }
                    @if *is_paused { " " span.badge.warn { "paused" } }
                }
                td { (Topic::link(visit, &webhook.topic)) }
                td.number { (or_dash(open.map(number))) }
                td.number { (or_dash(dead.map(|dead| dead_letters(webhook, dead)))) }
                td.wide { code { (only_server(&webhook.url)) } }
            }
        });
        Ok(View::new("Webhooks", body))
    }
}

fn dead_letters(webhook: &v1::Webhook, dead: u64) -> Markup {
    let link = DeadLetters::address(&webhook.topic, &webhook.group);
    html! { @if dead == 0 { "0" } @else { a href=(link) { (number(dead)) } } }
}

#[derive(Deserialize)]
pub(crate) struct Webhook {
    name: String,
}

impl Page for Webhook {
    const PATH: &'static str = "/console/webhook";
    const SECTION: Section = Section::Webhooks;

    async fn view(self, visit: &Visit) -> Result<View> {
        let (name, client) = (self.name, &visit.client);
        let webhook = existing_webhook(client, &name).await?;
        let (described, calls) = tokio::join!(
            client.describe_webhook(v1::DescribeWebhookRequest { name: name.clone() }),
            client.list_webhook_calls(v1::ListWebhookCallsRequest { name: name.clone() }),
        );
        let (queue, fixed) = (described?.queue, [("name", name.as_str())]);
        let body = html! {
            p { "Sends the messages of " (Topic::link(visit, &webhook.topic)) " to " code { (webhook.url) } }
            (settings(&webhook, queue.as_ref()))
            .row {
                (form::<TestWebhook>(visit, &fixed, html! { button.primary { "Send a test call" } }))
                (form::<DeleteWebhook>(visit, &fixed, html! { button { "Delete…" } }))
            }
            #state data-live { (state(&webhook, queue.as_ref())) }
            h2 { "Last calls" }
            #calls data-live {
                @match &calls {
                    Ok(answer) if answer.calls.is_empty() => {
                        (empty("No calls yet. The list begins again when the node that runs the webhook changes or restarts."))
                    }
                    Ok(answer) => { (call_table(&answer.calls)) }
                    Err(error) => { p.notice.warn { "The calls cannot be listed. " (sentence(&error.message)) } }
                }
            }
        };
        Ok(View::new(format!("Webhook {name}"), body))
    }
}

impl Webhook {
    pub(crate) fn address(name: &str) -> String {
        address(Self::PATH, &[("name", name)])
    }
}

fn settings(webhook: &v1::Webhook, queue: Option<&v1::WebhookQueue>) -> Markup {
    html! {
        p {
            "It makes up to " (counted(webhook.parallel.into(), "call")) " at a time, with a timeout of "
            (rounded_duration(webhook.timeout_ms)) ". Its queue is "
            a href=(Queue::address(&webhook.topic, &webhook.group)) { (webhook.group) }
            @if let Some(topic) = &webhook.sns_topic {
                ". It is a subscription of the SNS topic " b { (topic) } ", whose delivery policy decides about retries"
            } @else if let Some(queue) = queue {
                ", where a message is dead after " (counted(queue.attempts_max.into(), "failed call"))
                @if queue.retry_period_ms > 0 { " in about " (rounded_duration(queue.retry_period_ms)) }
            }
            "."
            @if !webhook.header_names.is_empty() {
                " Secret headers: " code { (webhook.header_names.join(", ")) } "."
            }
            @if let Some(until) = webhook.overlap_until_ms {
                " Calls are also signed with an earlier secret until " (time(until)) "."
            }
        }
    }
}

fn state(webhook: &v1::Webhook, queue: Option<&v1::WebhookQueue>) -> Markup {
    html! {
        @if let Some(reason) = queue.and_then(|queue| queue.paused.as_ref()) {
            p.notice.warn { "Its queue is paused" @if !reason.is_empty() { ": " (reason) } "." }
        }
        (figures(&[
            ("Backlog", &or_dash(queue.map(|queue| number(queue.backlog)))),
            ("Delivered", &or_dash(queue.map(|queue| number(queue.acked)))),
            ("Dead", &or_dash(queue.map(|queue| dead_letters(webhook, queue.dead)))),
        ]))
    }
}

fn call_table(calls: &[v1::WebhookCall]) -> Markup {
    let rows = html! {
        @for call in calls {
            tr.stacked {
                td.whole { (time(call.at_ms)) }
                td.whole {
                    @if let (Some(partition), Some(offset)) = (call.partition, call.offset) {
                        (partition) " / " (offset) span.muted { ", attempt " (call.attempt()) }
                    } @else { "test call" }
                }
                td.whole { (rounded_duration(call.duration_ms.max(1))) }
                td.wide {
                    @if let Some(reason) = &call.error { span.badge.bad { "failed" } " " (reason) }
                    @else { span.badge.good { "delivered" } " HTTP " (call.status()) }
                }
            }
        }
    };
    table("Last calls", &["Time", "Partition / offset", "Duration", "Result"], rows)
}
