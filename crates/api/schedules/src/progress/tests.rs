//! The outcomes of occurrences after outages, steps of the clock, and changes of their schedule.

use highwater_metadata::schedule::{ScheduledMessage, Timing};
use highwater_types::{PartitionId, TopicName};
use proptest::prelude::*;

use super::*;

/// 2027-01-01T00:00:00Z.
const START_MS: i64 = 1_798_761_600_000;
const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;

fn second(number: i64) -> Timestamp {
    Timestamp::from_ms(START_MS + number * 1_000)
}

/// A schedule with the note that its partition has.
struct Running {
    schedule: Schedule,
    note: Option<Bytes>,
    log_end: u64,
}

impl Running {
    fn new(cron: &str, interval_ms: u64) -> Self {
        let schedule = Schedule {
            topic: TopicName::new("jobs").unwrap(),
            name: "report".to_owned(),
            timing: Timing { cron: cron.to_owned(), interval_ms, zone: "UTC".to_owned() },
            message: ScheduledMessage::default(),
            catch_up: 1,
            skips_overlap: false,
            owner: None,
            partition: PartitionId::new(0),
            is_paused: false,
            created_at: second(0),
            since: second(0),
            earlier: None,
        };
        Self { schedule, note: None, log_end: 0 }
    }

    fn progress(&self) -> Progress {
        Progress::decode(&self.schedule, self.note.as_ref()).unwrap()
    }

    /// Makes one round, and returns the seconds of the stored occurrences.
    fn run(&mut self, now: i64, obstacle: Option<Outcome>, room: usize) -> Vec<i64> {
        let mut progress = self.progress();
        let Some(timetable) = progress.timetable(&self.schedule).unwrap() else { return Vec::new() };
        let mut times = progress.select(&self.schedule, &timetable, obstacle, second(now));
        times.truncate(room);
        (0..).zip(&times).for_each(|(place, planned)| progress.note_in_batch(*planned, place, second(now)));
        let mut note = progress.encode().to_vec();
        if !times.is_empty() {
            wire::put(Receipts::OFFSET_FIELD, &self.log_end, &mut note);
        }
        self.note = Some(note.into());
        self.log_end += times.len() as u64;
        times.iter().map(|at| (at.as_ms() - START_MS) / 1_000).collect()
    }

    fn at(&mut self, now: i64) -> Vec<i64> {
        self.run(now, None, usize::MAX)
    }

    fn runs(&self) -> Vec<(Outcome, u64, Option<u64>)> {
        self.progress().runs.iter().map(|run| (run.outcome, run.occurrences, run.offset.map(Offset::get))).collect()
    }
}

#[test]
fn an_outage_of_less_than_a_minute_misses_nothing() {
    let mut running = Running::new("", 20_000);
    running.schedule.catch_up = 0;
    assert_eq!([running.at(19), running.at(79), running.at(79)], [vec![], vec![20, 40, 60], vec![]]);
    assert_eq!(running.runs(), [2, 1, 0].map(|offset| (Outcome::Stored, 1, Some(offset))));
}

#[test]
fn after_a_longer_one_the_latest_are_stored_and_the_others_counted() {
    for (catch_up, expected) in [(0, vec![]), (1, vec![5 * HOUR]), (2, vec![4 * HOUR, 5 * HOUR])] {
        let mut running = Running::new("@hourly", 0);
        running.schedule.catch_up = catch_up;
        assert_eq!(running.at(5 * HOUR + MINUTE), expected);
        assert_eq!(running.runs().last(), Some(&(Outcome::Missed, 5 - u64::from(catch_up), None)));
        assert_eq!(running.at(6 * HOUR), [6 * HOUR]);
    }
}

#[test]
fn a_clock_that_was_a_year_ahead_neither_floods_nor_silences_a_schedule() {
    let year = 365 * 24 * HOUR;
    let mut running = Running::new("* * * * *", 0);
    assert_eq!(running.at(year), [year]);
    assert_eq!(running.progress().missed, 365 * 24 * 60 - 1);
    assert_eq!(running.progress().due_at(&running.schedule.timetable().unwrap(), second(10)), Some(second(10)));
    assert_eq!([running.at(10), running.at(MINUTE)], [vec![], vec![MINUTE]]);
}

#[test]
fn a_clock_that_goes_back_a_little_repeats_nothing() {
    let mut running = Running::new("* * * * *", 0);
    running.at(HOUR);
    assert_eq!(
        [running.at(MINUTE), running.at(HOUR), running.at(HOUR + MINUTE)],
        [vec![], vec![], vec![HOUR + MINUTE]]
    );
}

#[test]
fn skipped_occurrences_share_one_run_and_keep_the_last_message_known() {
    let mut running = Running::new("", 1_000);
    running.schedule.skips_overlap = true;
    assert_eq!(running.at(3), [3]);
    (4..20).for_each(|now| assert!(running.run(now, Some(Outcome::Skipped), 1).is_empty()));
    assert_eq!(
        running.runs(),
        [(Outcome::Skipped, 16, None), (Outcome::Stored, 1, Some(0)), (Outcome::Skipped, 2, None)]
    );
    assert_eq!(running.progress().last_offset, Offset::new(0));
}

#[test]
fn what_was_due_before_a_pause_or_another_timing_is_stored() {
    let mut running = Running::new("", 2_000);
    assert_eq!(running.at(2), [2]);
    let timing = running.schedule.timing.clone();
    running.schedule.earlier =
        Some(highwater_metadata::schedule::Period { timing, since: second(0), until: second(7) });
    running.schedule.is_paused = true;
    assert_eq!(running.run(20, None, 1), [4]);
    running.schedule.is_paused = false;
    running.schedule.timing.interval_ms = 5_000;
    running.schedule.since = second(21);
    assert_eq!([running.at(31), running.at(31), running.at(32)], [vec![6], vec![26, 31], vec![]]);
}

#[test]
fn a_leader_with_an_older_definition_repeats_nothing() {
    let mut running = Running::new("* * * * *", 0);
    running.schedule.created_at = second(HOUR);
    running.schedule.since = second(HOUR);
    assert_eq!(running.at(HOUR + MINUTE), [HOUR + MINUTE]);
    running.schedule = Running::new("* * * * *", 0).schedule;
    assert!(running.at(HOUR + MINUTE).is_empty());
}

#[test]
fn the_note_keeps_its_format() {
    let mut running = Running::new("", 1_000);
    running.schedule.created_at = Timestamp::from_ms(1);
    running.schedule.since = Timestamp::from_ms(2);
    let note = [1, 0x08, 2, 0x10, 4, 0x18, 6, 0x20, 9, 0x42, 8, 0x10, 6, 0x18, 1, 0x20, 8, 0x30, 2, 0x78, 40];
    running.note = Some(note.to_vec().into());
    assert_eq!(running.runs(), [(Outcome::Stored, 1, Some(42))]);
    assert_eq!((running.progress().stored, running.progress().through), (9, Timestamp::from_ms(3)));
}

proptest! {
    #[test]
    fn each_occurrence_gets_exactly_one_outcome(
        (cron, interval_ms) in prop::sample::select(&[("", 1_000), ("", 45_000), ("* * * * *", 0), ("*/5 1,2 * * *", 0)]),
        catch_up in 0..4u32,
        rounds in prop::collection::vec((prop_oneof![0..90i64, 0..5_000i64], 0..6u8, 1..70usize), 1..20),
    ) {
        let mut running = Running::new(cron, interval_ms);
        running.schedule.catch_up = catch_up;
        let timetable = running.schedule.timetable().unwrap();
        let mut now = 0;
        let mut stored = Vec::new();
        for (step, obstacle, room) in rounds {
            now += step;
            stored.extend(running.run(now, (obstacle == 0).then_some(Outcome::Refused), room));
        }
        stored.extend(running.at(now));
        prop_assert!(stored.is_sorted_by(|earlier, later| earlier < later));
        let all: Vec<_> = timetable.after(second(0)).take_while(|at| *at <= second(now)).collect();
        prop_assert!(stored.iter().all(|at| all.binary_search(&second(*at)).is_ok()));
        let progress = running.progress();
        prop_assert_eq!(progress.stored, stored.len() as u64);
        prop_assert_eq!(progress.stored + progress.missed + progress.refused, all.len() as u64);
        prop_assert_eq!(progress.last_offset.map(Offset::get), running.log_end.checked_sub(1));
    }
}
