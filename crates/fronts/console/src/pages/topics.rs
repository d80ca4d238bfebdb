//! The list of topics, and the page of one.

mod flow;

use highwater_notation::text::{is_unlimited, list, rounded_duration, size};
use highwater_proto::v1;
use highwater_service::summary::TopicSummary;
use highwater_service::topics::check_name;
use highwater_types::TopicName;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use maud::{Markup, html};
use serde::Deserialize;

use self::flow::flow;
use super::Messages;
use crate::action::{folded_form, form};
use crate::actions::{AddPartitions, ChangeSetting, CreateTopic, DeleteTopic};
use crate::chart::{charts, rate_chart, rate_text, rounded};
use crate::held_back;
use crate::history::Measure;
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, address, figures, number, or_dash, paged, table};

#[derive(Deserialize)]
pub(crate) struct Topics {}

impl Page for Topics {
    const PATH: &'static str = "/console/topics";
    const SECTION: Section = Section::Topics;

    async fn view(self, visit: &Visit) -> Result<View> {
        let list = List::<(&TopicName, &TopicSummary, f32, &str)> {
            name: "Topics",
            columns: &[
                ("Topic", None),
                ("Messages", Some(|(_, counts, ..)| counts.records)),
                ("Per second", Some(|(.., rate, _)| rounded(*rate * 10.0))),
                ("Size", Some(|(_, counts, ..)| counts.disk_bytes)),
                ("Partitions", Some(|(_, counts, ..)| counts.partitions.into())),
                ("Replicas", Some(|(_, counts, ..)| counts.replicas.into())),
            ],
            text: |(name, .., shown)| format!("{shown} {name}"),
            when_empty: html! { "There are no topics yet. A topic keeps messages for any number of readers." },
        };
        let rate = |name: &TopicName| visit.client.console.history.now(&(name.clone(), Measure::Published));
        let topics = visit.summary.topics.iter();
        let topics = topics.map(|(name, counts)| (name, counts, rate(name), visit.topic_name(name.as_str()))).collect();
        let body = html! {
            (folded_form::<CreateTopic>(visit, "Create a topic", &[], html! {
                label { "Name" input name="topic" required maxlength="249" autocapitalize="none"; }
                label { "Partitions" input name="partitions" type="number" min="1" placeholder="default"; }
                label { "Replicas" input name="replicas" type="number" min="1" placeholder="default"; }
                label { "Keep messages for" input name="retention" placeholder="7d"; }
            }))
            (list.show(visit, topics, |(name, counts, rate, _)| html! {
                td { (Topic::link(visit, name.as_str())) @if counts.leaderless > 0 { " " span.badge.bad { "no leader" } } }
                td.number { a href=(Messages::address(name.as_str())) { (number(counts.records)) } }
                td.number { (rate_text(*rate)) }
                td.number { (size(counts.disk_bytes)) }
                td.number { (counts.partitions) }
                td.number { (counts.replicas) }
            }))
        };
        Ok(View::new("Topics", body))
    }
}

#[derive(Deserialize)]
pub(crate) struct Topic {
    topic: String,
}

impl Page for Topic {
    const PATH: &'static str = "/console/topic";
    const SECTION: Section = Section::Topics;
    const HAS_GROUPS: bool = true;
    const HAS_DELAYS: bool = true;

    async fn view(self, visit: &Visit) -> Result<View> {
        let described = visit.client.describe_topic(v1::DescribeTopicRequest { name: self.topic.clone() }).await?;
        let (name, partitions) = (check_name(&self.topic)?, described.topic.unwrap_or_default().partitions);
        let flow = flow(visit, &name).await?;
        let counts = visit.summary.topics.get(&name).copied().unwrap_or_default();
        let (may, fixed) =
            (|operation| visit.offers(operation, ResourceKind::Topic, &self.topic), [("topic", name.as_str())]);
        let body = html! {
            @if let Some(key) = visit.summary.streams.get(&name) { p { "Stores the Redis stream " code { (key) } "." } }
            .row {
                a.button.primary href=(Messages::address(&self.topic)) { "Messages" }
                @if may(Operation::Delete) { (form::<DeleteTopic>(visit, &fixed, html! { button { "Delete…" } })) }
            }
            #state data-live {
                (held_back::notice(&self.topic, &partitions))
                (figures(&[
                    ("Messages", &number(counts.records)),
                    ("Size", &size(counts.disk_bytes)),
                    ("Partitions", &counts.partitions),
                    ("Replicas", &counts.replicas),
                ]))
                h2 { "Flow" }
                (flow)
                (charts(visit, rate_chart(visit, "Published per second", &[(name.clone(), Measure::Published)])))
                h2 { "Partitions" }
                (partition_table(visit, &partitions))
            }
            @if may(Operation::Alter) {
                (folded_form::<AddPartitions>(visit, "Add partitions", &fixed, html! {
                    label { "Total partitions" input name="partitions" type="number" min=(partitions.len() + 1) required; }
                }))
            }
            @if !described.config.is_empty() { h2 { "Settings" } }
            @if may(Operation::AlterConfigs) {
                (folded_form::<ChangeSetting>(visit, "Change a setting", &fixed, html! {
                    label { "Setting" select name="setting" {
                        @for setting in &described.config { option selected[setting.name == "retention.ms"] { (setting.name) } }
                    } }
                    label { "Value, or empty for the default" input name="value" placeholder="3d, 10GiB"; }
                }))
            }
            @if !described.config.is_empty() { (settings(&described.config)) }
        };
        Ok(View::new(format!("Topic {name}"), body))
    }
}

impl Topic {
    pub(crate) fn address(topic: &str) -> String {
        address(Self::PATH, &[("topic", topic)])
    }

    pub(super) fn link(visit: &Visit, topic: &str) -> Markup {
        html! { a href=(Self::address(topic)) { (visit.topic_name(topic)) } }
    }
}

fn partition_table(visit: &Visit, partitions: &[v1::Partition]) -> Markup {
    let (shown, links) = paged(visit, "page", partitions);
    let is_tiered = partitions.iter().any(|partition| partition.remote.is_some());
    let mut columns = vec!["Partition", "Leader", "On nodes", "#First offset", "#Next offset", "#Size"];
    if is_tiered {
        columns.extend(["#First on disk", "#In the bucket", "#Messages to upload"]);
    }
    let rows = html! {
        @for partition in shown {
            tr {
                td { (partition.partition) }
                td { @if let Some(node) = partition.leader { "node " (node) } @else { span.badge.bad { "no leader" } } }
                td {
                    (list(&partition.replicas))
                    @for replica in partition.replica_status.iter().filter(|replica| replica.in_sync == Some(false)) {
                        " " span.badge.warn { (replica.node) " is behind" }
                    }
                    @if !partition.target.is_empty() { " " span.badge { "moving to " (list(&partition.target)) } }
                }
                td.number { (or_dash(partition.log_start)) }
                td.number { (or_dash(partition.high_watermark)) }
                td.number { (or_dash(partition.disk_bytes.or(partition.size_bytes).map(size))) }
                @if is_tiered {
                    td.number { (or_dash(partition.remote.map(|remote| remote.local_start))) }
                    td.number { (or_dash(partition.remote.map(|remote| size(remote.size_bytes)))) }
                    td.number { (or_dash(partition.remote.map(|remote| number(remote.waiting_records)))) }
                }
            }
        }
    };
    html! { (table("Partitions", &columns, rows)) (links) }
}

fn settings(settings: &[v1::ConfigValue]) -> Markup {
    let readable = |setting: &v1::ConfigValue| match (setting.name.rsplit('.').next(), setting.value.parse()) {
        _ if is_unlimited(&setting.name, &setting.value) => "unlimited".to_owned(),
        (Some("ms"), Ok(ms)) => rounded_duration(ms),
        (Some("bytes"), Ok(bytes)) => size(bytes),
        _ => setting.value.clone(),
    };
    let (defaults, changed): (Vec<_>, Vec<_>) = settings.iter().partition(|setting| setting.is_default);
    let rows = html! {
        @for setting in changed.into_iter().chain(defaults) {
            tr.stacked {
                td.whole { code { (setting.name) } }
                td.whole title=(setting.value) { (readable(setting)) @if !setting.is_default { " " span.badge { "changed" } } }
                td.muted.wide { (setting.description) }
            }
        }
    };
    table("Settings", &["Setting", "Value", "Meaning"], rows)
}
