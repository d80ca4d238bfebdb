//! Sets, pauses and deletes schedules.

use highwater_notation::text::{ms, parse_duration, unless_empty};
use highwater_proto::v1;
use highwater_web::problem::{Problem, Result};
use maud::html;
use serde::Deserialize;

use super::typed_message::TypedMessage;
use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;
use crate::pages::Schedule;

#[derive(Deserialize)]
pub(crate) struct SetSchedule {
    topic: String,
    name: String,
    cron: String,
    every: String,
    time_zone: String,
    catch_up: Option<u32>,
    skip_overlap: bool,
    key: String,
    value: String,
    headers: String,
    #[serde(default)]
    is_change: bool,
}

impl SetSchedule {
    fn message(&self) -> TypedMessage<'_> {
        TypedMessage { key: &self.key, value: &self.value, headers: &self.headers }
    }
}

impl Action for SetSchedule {
    const PATH: &'static str = "/console/schedule/set";
    const SECTION: Section = Section::Schedules;

    fn command(&self) -> String {
        let command = Command::new("schedule set", &[&self.topic, &self.name, &self.message().value()])
            .option("cron", &self.cron)
            .option("every", &self.every)
            .option("time-zone", &self.time_zone)
            .number("catch-up", self.catch_up)
            .flag("skip-overlap", self.skip_overlap);
        self.message().with_options(command).line()
    }

    fn next(&self) -> String {
        Schedule::address(&self.topic, &self.name)
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let request = v1::DescribeScheduleRequest { topic: self.topic.clone(), name: self.name.clone() };
        if self.is_change || client.describe_schedule(request).await.is_err() {
            return Ok(None);
        }
        let body = html! { p.notice.warn { b { (self.name) } " exists already. Its times, its settings and its message are replaced." } };
        Ok(Some(Preview { order: "Replace the schedule".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let interval = unless_empty(self.every.trim()).map(parse_duration).transpose().map_err(Problem::invalid)?;
        let request = v1::SetScheduleRequest {
            topic: self.topic.clone(),
            name: self.name.clone(),
            cron: self.cron.trim().to_owned(),
            interval_ms: interval.map_or(0, ms),
            time_zone: self.time_zone.trim().to_owned(),
            record: Some(self.message().record()?),
            catch_up: self.catch_up,
            skip_overlap: self.skip_overlap,
        };
        let change = if client.set_schedule(request).await?.is_new { "Created" } else { "Replaced" };
        Ok(format!("{change} {}.", self.name))
    }
}

#[derive(Deserialize)]
pub(crate) struct PauseSchedule {
    topic: String,
    name: String,
    resume: bool,
}

impl Action for PauseSchedule {
    const PATH: &'static str = "/console/schedule/pause";
    const SECTION: Section = Section::Schedules;

    fn command(&self) -> String {
        Command::new(if self.resume { "schedule resume" } else { "schedule pause" }, &[&self.topic, &self.name]).line()
    }

    fn next(&self) -> String {
        Schedule::address(&self.topic, &self.name)
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let request =
            v1::PauseScheduleRequest { topic: self.topic.clone(), name: self.name.clone(), resume: self.resume };
        client.pause_schedule(request).await?;
        Ok(format!("{} {}.", if self.resume { "Resumed" } else { "Paused" }, self.name))
    }
}

#[derive(Deserialize)]
pub(crate) struct DeleteSchedule {
    topic: String,
    name: String,
}

impl Action for DeleteSchedule {
    const PATH: &'static str = "/console/schedule/delete";
    const SECTION: Section = Section::Schedules;

    fn command(&self) -> String {
        Command::new("schedule delete", &[&self.topic, &self.name]).flag("yes", true).line()
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! { p.notice.bad { b { (self.name) } " is deleted permanently. The messages that it has stored stay." } };
        Ok(Some(Preview { order: "Delete the schedule".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client
            .delete_schedule(v1::DeleteScheduleRequest { topic: self.topic.clone(), name: self.name.clone() })
            .await?;
        Ok(format!("Deleted {}.", self.name))
    }
}
