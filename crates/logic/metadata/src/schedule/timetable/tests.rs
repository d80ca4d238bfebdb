//! The times of cron expressions and intervals, above all around changes of summer time.

use proptest::prelude::*;

use super::*;

const BERLIN: &str = "Europe/Berlin";
const MINUTE_MS: u64 = 60_000;

fn at(text: &str) -> Timestamp {
    from_instant(text.parse().unwrap())
}

fn cron(expression: &str, zone: &str) -> Result<Timetable, String> {
    Timetable::new(&Timing { cron: expression.to_owned(), interval_ms: 0, zone: zone.to_owned() }, Timestamp::default())
}

fn every(interval_ms: u64, zone: &str, start: &str) -> Result<Timetable, String> {
    Timetable::new(&Timing { cron: String::new(), interval_ms, zone: zone.to_owned() }, at(start))
}

/// Returns the next occurrences as `MM-DD hh:mm+offset`.
fn next<const N: usize>(timetable: &Timetable, after: &str) -> [String; N] {
    let mut times = timetable.after(at(after)).map(|time| timetable.local(time));
    std::array::from_fn(|_| times.next().map(|it| format!("{} {}{}", &it[5..10], &it[11..16], &it[19..22])).unwrap())
}

#[test]
fn a_fixed_time_in_a_gap_runs_once_at_its_end() {
    let expected = ["03-27 02:30+01", "03-28 03:00+02", "03-29 02:30+02"];
    assert_eq!(next(&cron("30 2 * * *", BERLIN).unwrap(), "2027-03-27T00:00Z"), expected);
    let expected = ["03-28 03:00+02", "03-28 03:30+02", "03-29 02:00+02"];
    assert_eq!(next(&cron("0,30 2,3 * * *", BERLIN).unwrap(), "2027-03-28T00:59:59Z"), expected);
}

#[test]
fn a_fixed_time_runs_in_the_first_of_two_equal_hours() {
    let timetable = cron("30 2 * * *", BERLIN).unwrap();
    assert_eq!(next(&timetable, "2027-10-30T12:00Z"), ["10-31 02:30+02", "11-01 02:30+01"]);
    assert_eq!(
        next(&timetable, "2027-10-31T01:10Z"),
        ["11-01 02:30+01"],
        "also for a leader that begins in the second"
    );
}

#[test]
fn with_every_hour_both_hours_run_and_a_gap_adds_nothing() {
    let timetable = cron("30 * * * *", BERLIN).unwrap();
    assert_eq!(next(&timetable, "2027-10-31T00:00Z"), ["10-31 02:30+02", "10-31 02:30+01", "10-31 03:30+01"]);
    assert_eq!(next(&timetable, "2027-03-28T00:00Z"), ["03-28 01:30+01", "03-28 03:30+02"]);
    assert_eq!(cron("* * * * *", BERLIN).unwrap().count(at("2027-10-30T22:00Z"), at("2027-10-31T23:00Z")), 25 * 60);
}

#[test]
fn a_day_of_the_month_and_a_day_of_the_week_each_suffice() {
    let days = |expression| next(&cron(expression, "UTC").unwrap(), "2027-01-01T12:00Z").map(|it| it[..5].to_owned());
    assert_eq!(days("0 0 13 * FRI"), ["01-08", "01-13", "01-15"]);
    assert_eq!(days("0 0 13 * *"), ["01-13", "02-13", "03-13"]);
    assert_eq!(days("0 0 * * sat-sun"), ["01-02", "01-03", "01-09"]);
    assert_eq!(days("0 0 * * 7"), days("@weekly"));
    assert_eq!(days("0 0 L * *"), ["01-31", "02-28", "03-31"]);
    assert_eq!(days("0 0 10/10 feb-dec/2 *"), ["02-10", "02-20", "04-10"]);
}

#[test]
fn a_leap_day_is_found_and_a_day_that_does_not_exist_is_not() {
    assert_eq!(cron("0 0 29 2 *", BERLIN).unwrap().next_after(at("2096-03-01T00:00Z")), Some(at("2104-02-28T23:00Z")));
    assert_eq!(cron("0 0 30 2 *", BERLIN).unwrap().next_after(at("2027-01-01T00:00Z")), None);
}

#[test]
fn an_interval_of_whole_days_keeps_the_local_time_and_another_one_its_length() {
    let start = "2027-03-26T08:00:00.750Z";
    assert_eq!(next(&every(DAY_MS, BERLIN, start).unwrap(), start), ["03-27 09:00+01", "03-28 09:00+02"]);
    assert_eq!(
        next(&every(DAY_MS / 2, BERLIN, start).unwrap(), "2027-03-27T19:00Z"),
        ["03-27 21:00+01", "03-28 10:00+02"]
    );
    assert_eq!(every(SECOND_MS, "UTC", start).unwrap().next_after(at(start)), Some(at("2027-03-26T08:00:01Z")));
}

#[test]
fn a_wrong_timing_is_refused_with_the_reason() {
    let wrong = [
        ("* * * *", "needs 5 fields"),
        ("0 * * * * *", "for seconds, use an interval"),
        ("@every 5m", "or an interval"),
        ("60 * * * *", "\"60\" as the minute"),
        ("+5 * * * *", "\"+5\" as the minute"),
        ("1,,2 * * * *", "\"\" as the minute"),
        ("*/90 * * * *", "the step \"90\""),
        ("*/0 * * * *", "the step \"0\""),
        ("0 0 0 * *", "as the day of the month"),
        ("0 0 ? * mon", "use '*'"),
        ("0 0 * * fri-mon", "runs backwards"),
        ("0 1-sun * * *", "\"sun\" as the hour"),
        ("0 0 * * L", "as the day of the week"),
    ];
    for (expression, reason) in wrong {
        let error = cron(expression, "UTC").unwrap_err();
        assert!(error.contains(reason), "{expression}: {error}");
    }
    for zone in ["Europe/Bonn", "Etc/Unknown", "+01:00", ""] {
        assert!(cron("@daily", zone).unwrap_err().contains("there is no time zone"), "{zone}");
    }
    for interval_ms in [0, 500, 1_500, u64::MAX / 1_000 * 1_000] {
        assert!(every(interval_ms, "UTC", "2027-01-01T00:00Z").unwrap_err().contains("1s"), "{interval_ms}");
    }
}

/// Watches the local clock minute by minute, as the daemon of cron does.
fn by_watching(timetable: &Timetable, start: Timestamp, minutes: u64) -> Vec<Timestamp> {
    let Rule::Cron(cron) = timetable.rule else { unreachable!() };
    let local = |time| timetable.zone.to_datetime(to_instant(time).unwrap());
    let mut latest = local(start);
    let mut times = Vec::new();
    for time in (1..=minutes).map(|minute| start.plus_ms(minute * MINUTE_MS)) {
        let from = if cron.has_every_hour() { local(time) } else { next_minute(latest).unwrap() };
        times.extend(cron.first_from(from).filter(|found| *found <= local(time)).map(|_| time));
        latest = latest.max(local(time));
    }
    times
}

proptest! {
    #[test]
    fn the_search_and_the_count_agree_with_a_watcher_of_the_clock(
        minute in prop::sample::select(&["*", "0", "30", "*/7", "15,45", "59"]),
        hour in prop::sample::select(&["*", "0", "1", "2", "3", "23", "1-3", "*/2"]),
        weekday in prop::sample::select(&["*", "sun", "sat", "fri"]),
        // Lord Howe moves by half an hour, Santiago at midnight, and Apia once by a whole day.
        (zone, start) in prop::sample::select(&[
            (BERLIN, "2027-03-27T00:00Z"), (BERLIN, "2027-10-30T00:00Z"),
            ("Australia/Lord_Howe", "2027-04-02T12:00Z"), ("Australia/Lord_Howe", "2027-10-01T12:00Z"),
            ("America/Santiago", "2026-04-04T00:00Z"), ("America/Santiago", "2026-09-05T00:00Z"),
            ("Pacific/Apia", "2011-12-29T00:00Z"), ("Asia/Kathmandu", "2027-01-01T00:00Z"),
        ]),
        after in 0..2_500u64,
    ) {
        let timetable = cron(&format!("{minute} {hour} * * {weekday}"), zone).unwrap();
        let end = at(start).plus_ms(3_000 * MINUTE_MS);
        let after = at(start).plus_ms(after * MINUTE_MS + after % 2 * 59_999);
        let mut expected = by_watching(&timetable, at(start), 3_000);
        expected.retain(|time| *time > after);
        prop_assert_eq!(timetable.count(after, end), expected.len() as u64);
        prop_assert_eq!(timetable.after(after).take_while(|time| *time <= end).collect::<Vec<_>>(), expected);
    }
}
