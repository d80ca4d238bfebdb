//! Moves a stream group to other offsets.

use highwater_proto::v1;
use highwater_service::summary::records_between;
use maud::html;
use serde::Deserialize;

use crate::client::Client;
use crate::console::action::{Action, Preview};
use crate::console::command::Command;
use crate::console::layout::Section;
use crate::console::pages::Group;
use crate::console::widgets::{PAGE_ROWS, counted, number, or_dash, table};
use crate::problem::Result;
use crate::reading::as_argument;

#[derive(Deserialize)]
pub(crate) struct Seek {
    group: String,
    topic: String,
    partition: Option<u32>,
    to: String,
    #[serde(default)]
    force: bool,
}

impl Seek {
    async fn seek(&self, client: &Client, validate_only: bool) -> Result<Vec<v1::SeekChange>> {
        let to = Some(v1::seek_target::To::Position(client.position(&self.to)?));
        let targets = vec![v1::SeekTarget { topic: self.topic.clone(), partition: self.partition, to }];
        Ok(client
            .seek_group(v1::SeekGroupRequest { group: self.group.clone(), targets, force: self.force, validate_only })
            .await?
            .changes)
    }

    /// Returns the partitions of the topic, ordered by number.
    async fn partitions(&self, client: &Client) -> Result<Vec<v1::Partition>> {
        let described = client.describe_topic(v1::DescribeTopicRequest { name: self.topic.clone() }).await?;
        Ok(described.topic.unwrap_or_default().partitions)
    }
}

impl Action for Seek {
    const PATH: &'static str = "/console/group/seek";
    const SECTION: Section = Section::Groups;

    fn command(&self) -> String {
        let command =
            Command::new("group seek", &[&self.group]).option("topic", &self.topic).number("partition", self.partition);
        command.option("to", &as_argument(&self.to)).flag("force", self.force).line()
    }

    fn next(&self) -> String {
        Group::address(&self.group)
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let (changes, partitions) = (self.seek(client, true).await?, self.partitions(client).await?);
        let body = html! {
            p { (effect(&changes, &partitions)) }
            (table("Changes", &["Partition", "#From offset", "#To offset", "#Lag afterwards"], html! {
                @for change in changes.iter().take(PAGE_ROWS) {
                    tr {
                        td { (change.topic) " / " (change.partition) }
                        td.number { (or_dash(change.from)) }
                        td.number { (change.to) }
                        td.number { (number(messages(change, &partitions, change.to, change.log_end))) }
                    }
                }
            }))
            @if changes.len() > PAGE_ROWS { p.muted { "And " (changes.len() - PAGE_ROWS) " more." } }
        };
        Ok(Some(Preview { order: "Move the group".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let changes = self.seek(client, false).await?;
        // The group has moved even if the messages cannot be counted.
        let partitions = self.partitions(client).await;
        Ok(partitions.map_or_else(|_| "Moved.".to_owned(), |all| format!("Moved. {}", effect(&changes, &all))))
    }
}

/// Returns the number of messages from one offset up to another in the partition of a change.
fn messages(change: &v1::SeekChange, partitions: &[v1::Partition], start: i64, end: i64) -> u64 {
    partitions.get(change.partition as usize).map_or(0, |partition| records_between(partition, start, end))
}

fn effect(changes: &[v1::SeekChange], partitions: &[v1::Partition]) -> String {
    let from = |change: &v1::SeekChange| change.from.unwrap_or(0).max(change.log_start);
    let again = changes.iter().map(|change| messages(change, partitions, change.to, from(change))).sum();
    let skipped = changes.iter().map(|change| messages(change, partitions, from(change), change.to)).sum();
    format!("The group reads {} again, and skips {}.", counted(again, "message"), number(skipped))
}
