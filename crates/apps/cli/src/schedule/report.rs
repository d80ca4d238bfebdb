//! Schedules and their runs, as tables and as JSON.

use std::time::Duration;

use highwater_client::{Offset, RunOutcome, Schedule, ScheduleDescription, ScheduleRun, ScheduledMessage};
use highwater_notation::text::{exact_duration, lossy};

use crate::output::{Page, Report, Table, row};
use crate::text::ms;

row! {
    pub(super) struct ScheduleRow(it: Schedule) {
        topic: String = it.topic,
        schedule: String = it.name,
        cron: Option<String> = it.cron,
        every_ms: Option<u64> = it.interval.map(ms),
        time_zone: String = it.time_zone,
        catch_up: u32 = it.catch_up,
        skip_overlap: bool = it.skip_overlap,
        paused: bool = it.is_paused,
        owner: Option<String> = it.owner,
        partition: u32 = it.partition.get(),
        #[serde(skip_serializing_if = "Option::is_none")]
        message: Option<MessageRow> = it.message.map(MessageRow::new),
        next: Vec<String> = it.next.into_iter().map(|time| time.local).collect(),
        problem: Option<String> = it.problem,
    }
}

row! {
    struct MessageRow(it: ScheduledMessage) {
        key: Option<String> = it.key.as_deref().map(lossy),
        value: Option<String> = it.value.as_deref().map(lossy),
        headers: Vec<String> =
            it.headers.iter().map(|(name, value)| format!("{name}={}", lossy(value.as_deref().unwrap_or_default()))).collect(),
    }
}

row! {
    struct RunRow(it: ScheduleRun) {
        planned: String = it.planned.local,
        outcome: Option<&'static str> = it.outcome.and_then(name_of),
        occurrences: u64 = it.occurrences,
        at_ms: i64 = it.at.as_ms(),
        offset: Option<u64> = it.offset.map(Offset::get),
    }
}

row! {
    pub(super) struct Description(it: ScheduleDescription) {
        #[serde(flatten)]
        settings: ScheduleRow = ScheduleRow::new(it.schedule),
        stored: u64 = it.stored,
        missed: u64 = it.missed,
        skipped: u64 = it.skipped,
        refused: u64 = it.refused,
        runs: Vec<RunRow> = it.runs.into_iter().map(RunRow::new).collect(),
    }
}

const fn name_of(outcome: RunOutcome) -> Option<&'static str> {
    match outcome {
        RunOutcome::Stored => Some("stored"),
        RunOutcome::Missed => Some("missed"),
        RunOutcome::Skipped => Some("skipped"),
        RunOutcome::Refused => Some("refused"),
        _ => None,
    }
}

impl ScheduleRow {
    fn timing(&self) -> String {
        let every = || format!("every {}", exact_duration(Duration::from_millis(self.every_ms.unwrap_or(0))));
        self.cron.clone().unwrap_or_else(every)
    }

    fn first_time(&self) -> Option<&str> {
        if self.paused { Some("paused") } else { self.next.first().map(String::as_str) }
    }
}

impl Report for Vec<ScheduleRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "there are no schedules\n".to_owned();
        }
        let cells = self.iter().map(|row| (&row.topic, &row.schedule, row.timing(), &row.time_zone, row.first_time()));
        let table = Table::new(["TOPIC", "SCHEDULE", "WHEN", "TIME ZONE", "NEXT"]).rows(cells).render(page);
        let mut idle = self.iter().filter_map(|row| Some((row, row.problem.as_ref()?)));
        let Some((first, problem)) = idle.next() else { return table };
        let others = Some(idle.count()).filter(|count| *count > 0).map(|count| format!(" (and {count} more)"));
        format!(
            "{table}\n{} of topic {}{} cannot run: {problem}\n",
            first.schedule,
            first.topic,
            others.unwrap_or_default()
        )
    }
}

impl Report for Description {
    fn table(&self, page: Page) -> String {
        let Self { settings, stored, missed, skipped, refused, .. } = self;
        let mut table = Table::default();
        table.row(("schedule", &settings.schedule));
        table.row(("topic", format!("{}, partition {}", settings.topic, settings.partition)));
        table.row(("when", settings.timing()));
        table.row(("time zone", &settings.time_zone));
        if let Some(message) = &settings.message {
            table.row(("key", &message.key));
            table.row(("value", &message.value));
            table.row(("headers", &message.headers));
        }
        table.row(("catch up", settings.catch_up));
        table.row(("overlap", if settings.skip_overlap { "skipped" } else { "allowed" }));
        table.row(("owner", &settings.owner));
        table.row(("occurrences", format!("{stored} stored, {missed} missed, {skipped} skipped, {refused} refused")));
        table.row(("next", settings.first_time()));
        settings.next.iter().skip(1).for_each(|time| table.row(("then", time)));
        let problem =
            settings.problem.as_ref().map(|text| format!("\nits messages are held up: {text}\n")).unwrap_or_default();
        if self.runs.is_empty() {
            return format!("{}\nno runs yet\n{problem}", table.render(page));
        }
        let cells = self.runs.iter().map(|run| (&run.planned, run.outcome, run.occurrences, run.offset));
        let runs = Table::new(["PLANNED", "OUTCOME", "OCCURRENCES", "OFFSET"]).rows(cells);
        format!("{}\n{}{problem}", table.render(page), runs.render(page))
    }
}
