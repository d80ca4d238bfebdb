//! `highwater queue stats`: the counts of `stats`, followed by what surrounds the queue. The names of the JSON keys are a
//! contract.

use highwater_client::{Admin, QueueConsumer, QueueSetup};
use serde::Serialize;
use serde_json::Value;

use super::QueueName;
use super::stats::Stats;
use crate::amqp::report::{BindingRow, features, parsed};
use crate::connection::ClientRow;
use crate::console::remark;
use crate::error::{About as _, CliError};
use crate::output::{OutputArgs, Page, Report, Table, row};
use crate::text::{list, ms, rounded_duration};

#[derive(Serialize)]
struct Whole {
    #[serde(flatten)]
    stats: Stats,
    #[serde(flatten)]
    setup: Option<SetupRow>,
}

row! {
    struct SetupRow(setup: QueueSetup) {
        name: Option<String> = setup.queue.as_ref().and_then(|it| it.name.clone()),
        kind: Option<String> = setup.queue.as_ref().and_then(|it| it.kind.clone()),
        vhost: Option<String> = setup.queue.as_ref().and_then(|it| it.vhost.clone()),
        state: Option<String> = setup.queue.as_ref().and_then(|it| Some(it.counts.as_ref()?.state.clone())),
        attention: Option<String> = setup.queue.and_then(|it| it.counts?.attention),
        arguments: Option<Value> = setup.declaration.map(|it| parsed(&it.arguments)),
        dead_letter_target: Option<String> = setup.dead_letter_target,
        dead_letter_queues: Vec<String> = setup.dead_letter_queues,
        keeps_history: bool = setup.keeps_history,
        history_ms: Option<u64> = setup.history.map(ms),
        consumers: Vec<ConsumerRow> = setup.consumers.into_iter().map(ConsumerRow::new).collect(),
        bindings: Vec<BindingRow> = setup.bindings.into_iter().map(BindingRow::new).collect(),
    }
}

row! {
    struct ConsumerRow(consumer: QueueConsumer) {
        name: String = consumer.name,
        unacked: u64 = consumer.unacked,
        silent_ms: Option<u64> = (consumer.unacked > 0).then(|| ms(consumer.silent)),
        stuck: bool = consumer.is_stuck,
        connections: Vec<ClientRow> = consumer.connections.into_iter().map(ClientRow::new).collect(),
    }
}

pub(super) async fn run(admin: &Admin, queue: &QueueName, output: OutputArgs) -> Result<(), CliError> {
    let (topic, group) = (queue.topic.as_str(), &queue.group);
    let mut found = admin.describe_queue(topic, group).await.about(queue)?;
    found.partitions.sort_by_key(|partition| partition.partition);
    // A node of an older version has only the counts.
    let setup = admin.describe_queue_setup(topic, group).await;
    let setup = setup.inspect_err(|error| remark(format_args!("consumers and bindings are missing: {error}"))).ok();
    for node in setup.iter().flat_map(|setup| &setup.silent_nodes) {
        remark(format_args!("consumers at node {node} may be missing: it is silent, or an upgrade is unfinished"));
    }
    let (stats, setup) = (Stats::new(found), setup.map(SetupRow::new));
    let needs_none = setup.as_ref().is_some_and(|it| matches!(it.state.as_deref(), Some("dead-letters" | "retry")));
    output.print(&Whole { stats: if needs_none { stats.without_lack_of_workers() } else { stats }, setup })
}

impl SetupRow {
    fn facts(&self, page: Page) -> String {
        let history = match (self.keeps_history, self.history_ms) {
            (false, _) => "none; 'queue set --keep-history' keeps finished messages".to_owned(),
            (true, kept_ms) => kept_ms.map_or_else(|| "without a time limit".to_owned(), rounded_duration),
        };
        let queues = (!self.dead_letter_queues.is_empty()).then(|| list(&self.dead_letter_queues));
        let facts = [
            ("queue", self.name.clone()),
            ("kind", self.kind.clone()),
            ("virtual host", self.vhost.clone()),
            ("state", self.state.clone()),
            ("needs attention", self.attention.clone()),
            ("arguments", self.arguments.as_ref().and_then(|arguments| features(&[], arguments))),
            ("dead letters go to", self.dead_letter_target.clone()),
            ("dead-letter queues", queues),
            ("history", Some(history)),
        ];
        Table::default().rows(facts.into_iter().filter_map(|(name, value)| Some((name, value?)))).render(page)
    }
}

impl Report for Whole {
    fn table(&self, page: Page) -> String {
        let mut parts = vec![self.stats.table(page)];
        if let Some(setup) = &self.setup {
            parts.push(setup.facts(page));
            let consumers = setup.consumers.iter().map(|it| {
                let connections =
                    list(it.connections.iter().map(|on| {
                        format!("{} ({})", if on.id.is_empty() { "disconnected" } else { &on.id }, on.address)
                    }));
                (&it.name, it.unacked, it.silent_ms.map(rounded_duration), connections.replace(',', ", "))
            });
            let table = Table::new(["CONSUMER", "UNACKED", "SILENT FOR", "CONNECTION"])
                .wrap(["CONSUMER", "CONNECTION"])
                .rows(consumers);
            parts.extend((!setup.consumers.is_empty()).then(|| table.render(page)));
            parts.extend((!setup.bindings.is_empty()).then(|| setup.bindings.table(page)));
        }
        parts.join("\n")
    }
}
