//! The list of schedules, and the page of one with its next times and its last runs.

use std::time::Duration;

use highwater_notation::shown::is_active;
use highwater_notation::text::{exact_duration, lossy};
use highwater_proto::v1;
use highwater_web::problem::Result;
use highwater_web::schedules::outcome_of;
use maud::{Markup, html};
use serde::Deserialize;

use super::Topic;
use crate::action::{folded_form, form};
use crate::actions::{DeleteSchedule, PauseSchedule, SetSchedule, TypedMessage};
use crate::layout::Section;
use crate::page::{Page, View, Visit};
use crate::widgets::{List, address, counted, empty, figures, hidden, number, or_dash, sentence, table, time};

#[derive(Deserialize)]
pub(crate) struct Schedules {}

impl Page for Schedules {
    const PATH: &'static str = "/console/schedules";
    const SECTION: Section = Section::Schedules;

    async fn view(self, visit: &Visit) -> Result<View> {
        let mut answer = visit.client.list_schedules(v1::ListSchedulesRequest::default()).await?;
        let mut schedules = answer.schedules;
        while !answer.next_page.is_empty() {
            let request = v1::ListSchedulesRequest { topic: String::new(), page: answer.next_page };
            answer = visit.client.list_schedules(request).await?;
            schedules.extend(answer.schedules);
        }
        let list = List::<v1::Schedule> {
            name: "Schedules",
            columns: &[("Schedule", None), ("Topic", None), ("When", None), ("Next", None)],
            text: |schedule| format!("{} {}", schedule.name, schedule.topic),
            when_empty: html! { "There are no schedules yet. A schedule stores a message in a topic at recurring times." },
        };
        let list = list.show(visit, schedules, |schedule| {
            html! {
                td {
                    a href=(Schedule::address(&schedule.topic, &schedule.name)) { (schedule.name) }
                    @if schedule.is_paused { " " span.badge.warn { "paused" } }
                    @if !schedule.problem.is_empty() { " " span.badge.warn { "cannot run" } }
                }
                td { (Topic::link(visit, &schedule.topic)) }
                td.wide { (timing(schedule)) }
                td.whole { (or_dash(schedule.next.first().map(|next| time(next.timestamp_ms)))) }
            }
        });
        let new = html! {
            label { "Topic" input name="topic" required autocapitalize="none"; }
            label { "Name" input name="name" required autocapitalize="none"; }
            (fields(&v1::Schedule { catch_up: 1, ..Default::default() }, &Typed::default()))
        };
        Ok(View::new("Schedules", html! { (folded_form::<SetSchedule>(visit, "Set a schedule", &[], new)) (list) }))
    }
}

/// The message of a schedule as the fields of a form have it.
#[derive(Default)]
struct Typed {
    key: String,
    value: String,
    headers: String,
}

impl Typed {
    /// Returns `None` unless the form would send the same message back, as it cannot for binary data.
    fn of(record: &v1::Record) -> Option<Self> {
        let lines: Vec<String> =
            record.headers.iter().map(|header| format!("{}={}", header.name, lossy(header.value()))).collect();
        let typed = Self { key: lossy(record.key()), value: lossy(record.value()), headers: lines.join("\n") };
        let sent = TypedMessage { key: &typed.key, value: &typed.value, headers: &typed.headers }.record().ok()?;
        let is_same = sent.key == record.key && sent.value == record.value && sent.headers == record.headers;
        // A browser drops the first line break of a text area, and the page escapes control characters.
        let is_plain = |text: &str| !text.starts_with('\n') && text.chars().all(|it| it == '\n' || !is_active(it));
        let is_shown =
            !typed.key.contains('\n') && [&typed.key, &typed.value, &typed.headers].iter().all(|it| is_plain(it));
        (is_same && is_shown).then_some(typed)
    }
}

fn fields(schedule: &v1::Schedule, message: &Typed) -> Markup {
    let every = (schedule.interval_ms > 0).then(|| exact_duration(Duration::from_millis(schedule.interval_ms)));
    html! {
        // The page of a schedule shows what it replaces, so its form needs no preview.
        @if !schedule.name.is_empty() { (hidden(&[("is_change", "true")])) }
        label { "Cron expression" input name="cron" value=(schedule.cron) placeholder="30 2 * * mon-fri" autocapitalize="none"; }
        label { "Or an interval" input name="every" value=[every] placeholder="15m" autocapitalize="none"; }
        label { "Time zone" input name="time_zone" value=(schedule.time_zone) placeholder="UTC"; }
        label { "Occurrences to catch up" input name="catch_up" type="number" min="0" max="1000" value=(schedule.catch_up); }
        label {
            "While the last message is unfinished"
            select name="skip_overlap" {
                option value="false" { "store the next" }
                option value="true" selected[schedule.skip_overlap] { "skip the next" }
            }
        }
        label.full { "Value" textarea name="value" rows="2" { (message.value) } }
        label { "Key" input name="key" value=(message.key) autocapitalize="none"; }
        label { "Headers, one per line" textarea name="headers" rows="1" placeholder="priority=5" { (message.headers) } }
    }
}

fn timing(schedule: &v1::Schedule) -> Markup {
    html! {
        @if schedule.cron.is_empty() { "every " (exact_duration(Duration::from_millis(schedule.interval_ms))) }
        @else { code { (schedule.cron) } }
        span.muted { " (" (schedule.time_zone) ")" }
    }
}

#[derive(Deserialize)]
pub(crate) struct Schedule {
    topic: String,
    name: String,
}

impl Page for Schedule {
    const PATH: &'static str = "/console/schedule";
    const SECTION: Section = Section::Schedules;

    async fn view(self, visit: &Visit) -> Result<View> {
        let request = v1::DescribeScheduleRequest { topic: self.topic.clone(), name: self.name.clone() };
        let mut described = visit.client.describe_schedule(request).await?;
        let schedule = described.schedule.take().unwrap_or_default();
        let fixed = [("topic", self.topic.as_str()), ("name", self.name.as_str())];
        let steered = [("resume", if schedule.is_paused { "true" } else { "false" })];
        let steer = html! { button { @if schedule.is_paused { "Resume" } @else { "Pause" } } };
        let body = html! {
            p { "Stores a message in " (Topic::link(visit, &self.topic)) ": " (timing(&schedule)) }
            (settings(&schedule))
            .row {
                (form::<PauseSchedule>(visit, &[fixed.as_slice(), &steered].concat(), steer))
                (form::<DeleteSchedule>(visit, &fixed, html! { button { "Delete…" } }))
            }
            @if let Some(message) = schedule.record.as_ref().and_then(Typed::of) {
                (folded_form::<SetSchedule>(visit, "Change the schedule", &fixed, fields(&schedule, &message)))
            } @else if schedule.record.is_some() {
                p.muted { "A form cannot hold its message exactly. Change it with " code { "highwater schedule set" } "." }
            }
            #state data-live { (state(&schedule, &described)) }
        };
        Ok(View::new(format!("Schedule {}", self.name), body))
    }
}

impl Schedule {
    pub(crate) fn address(topic: &str, name: &str) -> String {
        address(Self::PATH, &[("topic", topic), ("name", name)])
    }
}

fn settings(schedule: &v1::Schedule) -> Markup {
    html! {
        p {
            "After an outage, it catches up " (counted(schedule.catch_up.into(), "occurrence")) "."
            @if schedule.skip_overlap { " It skips an occurrence while the last message is unfinished." }
            @if !schedule.owner.is_empty() { " It writes with the permissions of " b { (schedule.owner) } "." }
        }
        @if let Some(record) = &schedule.record {
            p {
                @if let Some(key) = &record.key { "Key: " code { (lossy(key)) } " " }
                @for header in &record.headers { "Header: " code { (header.name) "=" (lossy(header.value())) } " " }
                @if record.value.is_none() { "It has no value." }
                @else if record.value().is_empty() { "The value is empty." } @else { "Value: " code { (lossy(record.value())) } }
            }
        }
    }
}

fn state(schedule: &v1::Schedule, described: &v1::DescribeScheduleResponse) -> Markup {
    let runs = html! {
        @for run in &described.runs {
            tr {
                td.whole { (or_dash(run.planned.as_ref().map(|planned| &planned.local))) }
                td { span.badge.good[run.offset.is_some()].warn[run.offset.is_none()] { (outcome_of(run)) } }
                td { (number(run.occurrences)) }
                td { (or_dash(run.offset.map(|offset| format!("{} / {offset}", schedule.partition)))) }
            }
        }
    };
    html! {
        @if !schedule.problem.is_empty() { p.notice.warn { "Its messages are held up. " (sentence(&schedule.problem)) } }
        (figures(&[
            ("Stored", &number(described.stored)),
            ("Missed", &number(described.missed)),
            ("Skipped", &number(described.skipped)),
            ("Refused", &number(described.refused)),
        ]))
        h2 { "Next times" }
        @if schedule.is_paused { (empty("The schedule is paused.")) }
        @else { ul { @for next in &schedule.next { li { (next.local) } } } }
        h2 { "Last runs" }
        @if described.runs.is_empty() { (empty("No runs yet.")) }
        @else { (table("Last runs", &["Planned", "Outcome", "Occurrences", "Partition / offset"], runs)) }
    }
}
