//! Moves a consumer group to other offsets, or deletes it.

use highwater_proto::v1;
use highwater_web::problem::{Problem, Result};
use highwater_web::reading::as_argument;
use maud::html;
use serde::Deserialize;

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;
use crate::pages::Group;
use crate::widgets::{PAGE_ROWS, counted, number, or_dash, table};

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
        let changes = self.seek(client, true).await?;
        let body = html! {
            @if let Some(effect) = effect(&changes) { p { (effect) } }
            (table("Changes", &["Partition", "#From offset", "#To offset", "#Lag afterwards"], html! {
                @for change in changes.iter().take(PAGE_ROWS) {
                    tr {
                        td { (change.topic) " / " (change.partition) }
                        td.number { (or_dash(change.from)) }
                        td.number { (change.to) }
                        td.number { (or_dash(change.lag_records.map(number))) }
                    }
                }
            }))
            @if changes.len() > PAGE_ROWS { p.muted { "And " (changes.len() - PAGE_ROWS) " more." } }
        };
        Ok(Some(Preview { order: "Move the group".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let changes = self.seek(client, false).await?;
        Ok(effect(&changes).map_or_else(|| "Moved.".to_owned(), |effect| format!("Moved. {effect}")))
    }
}

#[derive(Deserialize)]
pub(crate) struct DeleteGroup {
    group: String,
}

impl Action for DeleteGroup {
    const PATH: &'static str = "/console/group/delete";
    const SECTION: Section = Section::Groups;

    fn command(&self) -> String {
        Command::new("group delete", &[&self.group]).flag("yes", true).line()
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let request = v1::DescribeGroupRequest { group: self.group.clone() };
        let group = client.describe_group(request).await?.group.unwrap_or_default();
        if !group.members.is_empty() {
            let members = counted(group.members.len() as u64, "member");
            return Err(Problem::invalid(format!("the group has {members}; stop its members before you delete it")));
        }
        let body = html! {
            p.notice.bad {
                b { (self.group) } " is deleted permanently, with its offsets in "
                (counted(group.offsets.len() as u64, "partition")) ". A reader that uses this name again starts as a new group."
            }
        };
        Ok(Some(Preview { order: "Delete the group".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.delete_group(v1::DeleteGroupRequest { group: self.group.clone() }).await?;
        Ok(format!("Deleted {}.", self.group))
    }
}

/// Says what a seek does; `None` if the messages of a partition could not be counted.
fn effect(changes: &[v1::SeekChange]) -> Option<String> {
    let records: Vec<i64> = changes.iter().map(|change| change.records).collect::<Option<_>>()?;
    let sum = |sign: i64| records.iter().filter(|it| it.signum() == sign).map(|it| it.unsigned_abs()).sum::<u64>();
    Some(format!("The group reads {} again, and skips {}.", counted(sum(-1), "message"), number(sum(1))))
}
