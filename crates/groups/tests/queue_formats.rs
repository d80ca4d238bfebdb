//! The encoding of each format of queues, which must never change: an entry with one record of each kind, and an image.
//! Also checks the data that is refused.

use crate::format_checks::{check_bytes, check_refused_formats, check_refused_records, damaged};
use bytes::Bytes;
use highwater_groups::queue::{
    Attempt, Backoff, BreakerConfig, Change, DeathCause, DropCause, GroupId, OnExpiry, Order, Pause, PausedBy,
    QueueConfig, QueueRecord, QueuesImage, Reason, WorkerId, record,
};
use highwater_types::{LogIndex, Offset, OffsetRange, Timestamp};

const RECORDS: &str = include_str!("fixtures/v1/queue_records.hex");
const IMAGE: &str = include_str!("fixtures/v1/queue_image.hex");
/// The values of optional fields that the other fixtures do not contain.
const OPTIONAL: &str = include_str!("fixtures/v1/queue_optional.hex");
const OPTIONAL_IMAGE: &str = include_str!("fixtures/v1/queue_optional_image.hex");

fn at(offset: u64) -> Offset {
    Offset::new(offset).unwrap()
}

fn range(start: u64, end: u64) -> OffsetRange {
    OffsetRange::new(at(start), at(end))
}

fn attempt(number: u32, reason: &str) -> Attempt {
    Attempt {
        number,
        worker: WorkerId::new("worker-7").unwrap(),
        started_at: Timestamp::from_ms(1_700_000_000_000),
        duration_ms: 1_500,
        reason: Reason::new(reason),
    }
}

fn of(group: &str, change: Change) -> QueueRecord {
    QueueRecord { group: GroupId::new(group).unwrap(), change }
}

fn config() -> QueueConfig {
    QueueConfig {
        lease_ms: 20_000,
        lease_total_ms_max: 60_000,
        attempts_max: 3,
        backoff: Backoff::Linear { step_ms: 100, cap_ms: 1_000 },
        order: Order::Key,
        in_flight_max: 500,
        worker_in_flight_max: 50,
        oldest_every: 7,
        look_ahead: 300,
        entries_max: 10_000,
        dead_max: 100,
        on_expiry: OnExpiry::Drop,
        breaker: Some(BreakerConfig {
            failures_percent: 80,
            outcomes_min: 20,
            window_ms: 5_000,
            probe_after_ms: 2_000,
        }),
    }
}

fn records() -> Vec<QueueRecord> {
    let wall = Timestamp::from_ms(1_700_000_001_500);
    let pause = Pause { by: PausedBy::Breaker, at: wall, reason: Reason::new("8 of 10 attempts failed") };
    let died = |offset, cause, attempt| Change::Died { offset: at(offset), attempts: 1, cause, at: wall, attempt };
    vec![
        of("mail", Change::Configured { config: config(), start: at(100) }),
        of("mail", Change::Acked { ranges: vec![range(100, 200), range(205, 206), range(1_000, 2_000)] }),
        of("mail", Change::Acked { ranges: vec![range(5_000, 5_001), range(300, 301)] }),
        of("mail", Change::Dropped { cause: DropCause::Cancelled, ranges: vec![range(210, 211)] }),
        of("mail", Change::Dropped { cause: DropCause::Absent, ranges: vec![range(212, 214)] }),
        of(
            "mail",
            Change::Failed { offset: at(201), attempts: 1, retry_at: wall, attempt: attempt(1, "connection refused") },
        ),
        of("mail", died(202, DeathCause::Rejected, Some(attempt(1, "nonsense")))),
        of("mail", died(203, DeathCause::Expired, None)),
        of("mail", died(204, DeathCause::AttemptsSpent, Some(attempt(1, "")))),
        of("mail", Change::Rescheduled { offset: at(206), deliver_at: wall }),
        of("mail", Change::Retained { offset: at(202), record: Bytes::from_static(b"its record") }),
        of("mail", Change::Redriven { ranges: vec![range(204, 205)], at: wall }),
        of("mail", Change::Paused { pause: Some(pause) }),
        of("plain", Change::Configured { config: QueueConfig::default(), start: Offset::ZERO }),
        of("plain", Change::Paused { pause: None }),
        of("plain", Change::Trimmed { start: at(50) }),
        of("gone", Change::Configured { config: QueueConfig::default(), start: Offset::ZERO }),
        of("gone", Change::Deleted),
    ]
}

fn optional() -> Vec<QueueRecord> {
    let backoffs = [
        Backoff::None,
        Backoff::Fixed { pause_ms: 70 },
        Backoff::Linear { step_ms: 0, cap_ms: 0 },
        Backoff::Exponential { first_ms: 0, cap_ms: 5 },
    ];
    let configured = backoffs.into_iter().map(|backoff| {
        let config = QueueConfig { backoff, order: Order::Partition, breaker: None, oldest_every: 0, ..config() };
        of("mail", Change::Configured { config, start: at(7) })
    });
    let wall = Timestamp::from_ms(-3);
    let dropped = |cause, start| of("mail", Change::Dropped { cause, ranges: vec![range(start, start + 1)] });
    let unnamed = Attempt { started_at: wall, duration_ms: 0, ..attempt(1, "") };
    let pause = Pause { by: PausedBy::Operator, at: Timestamp::default(), reason: Reason::new("") };
    configured
        .chain([
            dropped(DropCause::Expired, 20),
            dropped(DropCause::Discarded, 22),
            of("mail", Change::Acked { ranges: Vec::new() }),
            of("mail", Change::Failed { offset: at(30), attempts: 0, retry_at: wall, attempt: unnamed }),
            of("mail", Change::Retained { offset: at(30), record: Bytes::new() }),
            of("mail", Change::Paused { pause: Some(pause) }),
        ])
        .collect()
}

fn image() -> QueuesImage {
    let mut image = QueuesImage::default();
    image.replay_entry(LogIndex::new(7), &records());
    image
}

#[test]
fn records_and_images_have_the_bytes_of_format_1() {
    check_bytes(("queue_records", RECORDS), records(), &record::encode(&records()), record::decode);
    // The release that wrote the image counted absent offsets as dropped messages.
    let mut counted = records();
    for record in &mut counted {
        if let Change::Dropped { cause: cause @ DropCause::Absent, .. } = &mut record.change {
            *cause = DropCause::Cancelled;
        }
    }
    let mut image = QueuesImage::default();
    image.replay_entry(LogIndex::new(7), &counted);
    check_bytes(("queue_image", IMAGE), image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
}

#[test]
fn optional_fields_have_the_bytes_of_format_1() {
    check_bytes(("queue_optional", OPTIONAL), optional(), &record::encode(&optional()), record::decode);
    let mut image = QueuesImage::default();
    optional().iter().for_each(|record| image.replay(record));
    check_bytes(("queue_optional_image", OPTIONAL_IMAGE), image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
}

#[test]
fn what_was_replayed_is_not_replayed_again() {
    let (mut once, mut twice) = (image(), image());
    assert!(!twice.replay_entry(LogIndex::new(7), &[of("mail", Change::Deleted)]));
    assert_eq!(once, twice);
    // Records carry absolute values, so replaying them again changes nothing either.
    let records = &records()[1..];
    records.iter().for_each(|record| once.replay(record));
    twice.replay_entry(LogIndex::new(8), records);
    twice.replay_entry(LogIndex::new(8), &[]);
    assert_eq!(once.to_bytes()[3..], twice.to_bytes()[3..]);
    assert_eq!(once.to_bytes()[3..], image().to_bytes()[3..]);
}

#[test]
fn unknown_and_damaged_data_is_refused() {
    // Format 1, one record of the group 'g', whose change has the number 15 and no content.
    check_refused_records(RECORDS, &records(), &[1, 0x0A, 5, 0x0A, 1, b'g', 0x7A, 0], record::decode);
    check_refused_formats(IMAGE, QueuesImage::from_bytes);
    for damaged in damaged(RECORDS) {
        if let Ok(records) = record::decode(&damaged) {
            QueuesImage::default().replay_entry(LogIndex::new(1), &records);
        }
    }
    for damaged in damaged(IMAGE) {
        if let Ok(mut image) = QueuesImage::from_bytes(&damaged) {
            image.replay_entry(LogIndex::new(100), &records());
        }
    }
}
