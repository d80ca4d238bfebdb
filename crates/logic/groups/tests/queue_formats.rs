//! The encoding of each format of queues, which must never change: an entry with one record of each kind, and an image.
//! Also checks the data that is refused.

use crate::format_checks::{check_bytes, check_refused_formats, check_refused_records, damaged};
use crate::queue_leader::Leader;
use bytes::Bytes;
use highwater_groups::queue::image::Replacement;
use highwater_groups::queue::{
    Attempt, Backoff, BreakerConfig, Change, Command, DeathCause, DelayedSpan, DropCause, Ending, GroupId, KeyHash,
    Message, OnExpiry, Order, Pause, PausedBy, Priority, PriorityIndex, QueueConfig, QueueRecord, QueuesImage, Reason,
    Scan, TenantChange, TenantLimits, TrimCause, WorkerId, record,
};
use highwater_types::{LogIndex, Offset, OffsetRange, Timestamp};

const RECORDS: &str = include_str!("fixtures/v1/queue_records.hex");
const IMAGE: &str = include_str!("fixtures/v1/queue_image.hex");
/// The values of optional fields that the other fixtures do not contain.
const OPTIONAL: &str = include_str!("fixtures/v1/queue_optional.hex");
const OPTIONAL_IMAGE: &str = include_str!("fixtures/v1/queue_optional_image.hex");
/// With the fields of feature level 7.
const IMAGE_7: &str = include_str!("fixtures/v1/queue_image_7.hex");
const HANDOVER: &str = include_str!("fixtures/v1/queue_handover.hex");
const HANDOVER_IMAGE: &str = include_str!("fixtures/v1/queue_handover_image.hex");

/// With the fields of feature level 15.
const DELAYS: &str = include_str!("fixtures/v1/queue_delays.hex");
const DELAYS_IMAGE: &str = include_str!("fixtures/v1/queue_delays_image.hex");

/// With the fields of feature level 27.
const LIMITS: &str = include_str!("fixtures/v1/queue_limits.hex");
const LIMITS_IMAGE: &str = include_str!("fixtures/v1/queue_limits_image.hex");

/// With the fields of feature level 16.
const REPLAYS: &str = include_str!("fixtures/v1/queue_replays.hex");
const REPLAYS_IMAGE: &str = include_str!("fixtures/v1/queue_replays_image.hex");

/// With the fields of feature level 19.
const STANDBY: &str = include_str!("fixtures/v1/queue_standby.hex");
const STANDBY_IMAGE: &str = include_str!("fixtures/v1/queue_standby_image.hex");

/// With the fields of feature level 21.
const DELETIONS: &str = include_str!("fixtures/v1/queue_deletions.hex");
const DELETIONS_IMAGE: &str = include_str!("fixtures/v1/queue_deletions_image.hex");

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
        ttl_ms: None,
        share: None,
        retries_without_limit: false,
        creator: None,
        counts_requeues: false,
        has_high_limit: false,
        ttl_from: Offset::ZERO,
        delays_keep_order: false,
        breaker: Some(BreakerConfig {
            failures_percent: 80,
            outcomes_min: 20,
            window_ms: 5_000,
            probe_after_ms: 2_000,
        }),
        ..QueueConfig::default()
    }
}

fn records() -> Vec<QueueRecord> {
    let wall = Timestamp::from_ms(1_700_000_001_500);
    let pause = Pause { by: PausedBy::Breaker, at: wall, reason: Reason::new("8 of 10 attempts failed") };
    let died = |offset, cause, attempt| Change::Died { offset: at(offset), attempts: 1, cause, at: wall, attempt };
    vec![
        of("mail", Change::Configured { config: Box::new(config()), start: at(100) }),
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
        of("plain", Change::Configured { config: Box::default(), start: Offset::ZERO }),
        of("plain", Change::Paused { pause: None }),
        of("plain", Change::Trimmed { start: at(50), cause: TrimCause::Retention, foreign: 0 }),
        of("gone", Change::Configured { config: Box::default(), start: Offset::ZERO }),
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
        of("mail", Change::Configured { config: Box::new(config), start: at(7) })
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
    check_bytes(("queue_image_7", IMAGE_7), image(), &image().to_bytes(), QueuesImage::from_bytes);
}

#[test]
fn an_image_without_endings_loses_nothing_and_calls_no_message_acked_by_mistake() {
    // The release that wrote the image counted absent offsets as dropped messages.
    for (hex, mut records) in [(IMAGE, records()), (OPTIONAL_IMAGE, optional())] {
        for record in &mut records {
            if let Change::Dropped { cause: cause @ DropCause::Absent, .. } = &mut record.change {
                *cause = DropCause::Cancelled;
            }
        }
        let (old, mut new) =
            (QueuesImage::from_bytes(&highwater_golden::hex::decode(hex)).unwrap(), QueuesImage::default());
        records.iter().for_each(|record| new.replay(record));
        assert_eq!(old.queues().len(), new.queues().len());
        for (group, new) in new.queues() {
            let old = old.queue(group).unwrap();
            assert_eq!((old.config(), old.pause(), old.counts()), (new.config(), new.pause(), new.counts()));
            for offset in (0..5_002).map(at) {
                assert_eq!((old.entry(offset), old.retained(offset)), (new.entry(offset), new.retained(offset)));
                assert_eq!(old.ending(offset), new.ending(offset).map(|_| Ending::Unknown));
            }
        }
    }
}

#[test]
fn leases_and_the_priority_index_have_the_bytes_of_feature_level_7() {
    let mut leader = Leader::new(config(), 1_700_000_000_000);
    let message =
        Message { key: Some(KeyHash::new(77)), expires_at: Some(Timestamp::from_ms(1 << 41)), ..Message::plain(at(0)) };
    leader.log_end = 1;
    let _ = leader.scan(|range| Scan { range, messages: vec![message], ..Scan::default() });
    let _ = leader.decide(Command::Acquire {
        worker: WorkerId::new("worker-7").unwrap(),
        max: 1,
        terms: Default::default(),
    });
    leader.now_ms += 1_500;
    let mut index = PriorityIndex::default();
    index.add(Priority::new(0), range(0, 900));
    index.add(Priority::MAX, range(900, 901));
    index.extend_to(at(901));
    let mut records = vec![of("g", Change::HandedOver { handover: None }), of("g", Change::Indexed { index })];
    records.extend(leader.decide(Command::HandOver).1.records);
    check_bytes(("queue_handover", HANDOVER), records.clone(), &record::encode(&records), record::decode);
    let mut image = leader.image;
    records.iter().for_each(|record| image.replay(record));
    check_bytes(("queue_handover_image", HANDOVER_IMAGE), image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
}

#[test]
fn the_index_of_delayed_messages_has_the_bytes_of_feature_level_15() {
    let span = |(start, length)| (at(start), DelayedSpan { length, due: Timestamp::from_ms(1_700_000_000_000) });
    let records = vec![of("g", Change::Delayed { spans: [(0, 512), (900, 1)].map(span).into() })];
    check_bytes(("queue_delays", DELAYS), records.clone(), &record::encode(&records), record::decode);
    let mut image = Leader::new(config(), 0).image;
    image.replay(&records[0]);
    check_bytes(("queue_delays_image", DELAYS_IMAGE), image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
}

#[test]
fn replayed_messages_have_the_bytes_of_feature_level_16() {
    let wall = Timestamp::from_ms(1_700_000_000_000);
    let records = vec![of("g", Change::Replayed { ranges: vec![range(1, 3), range(7, 8)], at: wall })];
    check_bytes(("queue_replays", REPLAYS), records.clone(), &record::encode(&records), record::decode);
    let mut image = Leader::new(config(), 0).image;
    image.replay(&of("g", Change::Dropped { cause: DropCause::Cancelled, ranges: vec![range(7, 8)] }));
    image.replay(&of("g", Change::Acked { ranges: vec![range(0, 6)] }));
    image.replay(&records[0]);
    check_bytes(("queue_replays_image", REPLAYS_IMAGE), image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
}

#[test]
fn the_queues_of_a_standby_have_the_bytes_of_feature_level_19() {
    let mut standby = QueuesImage::default();
    let mut records = standby.changes_toward(&image(), Offset::MAX);
    records.push(QueueRecord::of_partition(Change::Following { source_end: Some(at(900)), delivered_below: None }));
    check_bytes(("queue_standby", STANDBY), records.clone(), &record::encode(&records), record::decode);
    records.iter().for_each(|record| standby.replay(record));
    check_bytes(("queue_standby_image", STANDBY_IMAGE), standby.clone(), &standby.to_bytes(), QueuesImage::from_bytes);
}

#[test]
fn the_counts_of_deleted_messages_have_the_bytes_of_feature_level_21() {
    let dropped = |cause, start, end| Change::Dropped { cause, ranges: vec![range(start, end)] };
    let changes = [
        Change::Trimmed { start: at(4), cause: TrimCause::Request, foreign: 0 },
        Change::Trimmed { start: at(10), cause: TrimCause::Retention, foreign: 0 },
        dropped(DropCause::Expired, 10, 11),
        dropped(DropCause::Discarded, 11, 13),
        dropped(DropCause::Cancelled, 13, 16),
        Change::Compacted { below: at(30), messages: 5 },
        dropped(DropCause::Absent, 16, 21),
    ];
    let records = Vec::from(changes.map(|change| of("g", change)));
    check_bytes(("queue_deletions", DELETIONS), records.clone(), &record::encode(&records), record::decode);
    let mut image = Leader::new(config(), 0).image;
    // The second replay must count nothing.
    records.iter().chain(&records).for_each(|record| image.replay(record));
    check_bytes(("queue_deletions_image", DELETIONS_IMAGE), image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
    let (_, queue) = image.queues().next().unwrap();
    let wanted =
        [("expired", 1), ("dead_letter", 2), ("cancelled", 3), ("request", 4), ("compaction", 5), ("retention", 6)];
    assert_eq!(queue.deleted_counts(), wanted);
    assert_eq!(queue.counts(), (0, 6, 15));
}

#[test]
fn limits_have_the_bytes_of_feature_level_27_and_reach_a_standby() {
    let config = QueueConfig {
        rate: "100/s".parse().unwrap(),
        concurrency: 30,
        tenant_header: "customer".parse().unwrap(),
        tenant_rate: "5/10m:2".parse().unwrap(),
        tenant_concurrency: 3,
        ..config()
    };
    let change = |tenant: &str, resets, rate: Option<&str>, concurrency| TenantChange {
        tenant: tenant.to_owned(),
        resets,
        limits: TenantLimits { rate: rate.map(|rate| rate.parse().unwrap()), concurrency },
    };
    let changes = vec![change("a", false, Some("off"), None), change("b", true, Some("1/d"), Some(0))];
    let records = vec![
        of("g", Change::Configured { config: Box::new(config), start: at(0) }),
        of("g", Change::TenantsLimited { changes }),
    ];
    check_bytes(("queue_limits", LIMITS), records.clone(), &record::encode(&records), record::decode);
    let mut image = QueuesImage::default();
    records.iter().for_each(|record| image.replay(record));
    check_bytes(("queue_limits_image", LIMITS_IMAGE), image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
    let mut standby = QueuesImage::default();
    standby.changes_toward(&image, Offset::MAX).iter().for_each(|record| standby.replay(record));
    assert_eq!(standby, image);
}

#[test]
fn replacements_have_the_bytes_of_feature_level_28() {
    let config = QueueConfig { replace_within_ms: 60_000, ..config() };
    let replacements = vec![Replacement { offset: at(2), by: at(5), since: Timestamp::from_ms(1_000) }];
    let records = vec![
        of("g", Change::Configured { config: Box::new(config), start: at(0) }),
        of("g", Change::Replaced { replacements }),
    ];
    let fixture = ("queue_replaced", include_str!("fixtures/v1/queue_replaced.hex"));
    check_bytes(fixture, records.clone(), &record::encode(&records), record::decode);
    let mut image = QueuesImage::default();
    records.iter().for_each(|record| image.replay(record));
    let fixture = ("queue_replaced_image", include_str!("fixtures/v1/queue_replaced_image.hex"));
    check_bytes(fixture, image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
}

#[test]
fn reservations_and_annotations_have_the_bytes_of_feature_level_29() {
    let transaction = crate::shares::transaction;
    let records = vec![
        of("g", Change::Configured { config: Box::new(config()), start: at(0) }),
        of("g", Change::Reserved { transaction: transaction(), ranges: vec![OffsetRange::new(at(1), at(3))] }),
        of("g", Change::Unreserved { transaction: transaction(), ranges: vec![OffsetRange::new(at(1), at(3))] }),
        of("g", Change::Reserved { transaction: transaction(), ranges: vec![OffsetRange::new(at(2), at(4))] }),
        of("g", Change::Annotated { offset: at(5), annotations: "table".into(), at: Timestamp::from_ms(1_000) }),
    ];
    let fixture = ("queue_reserved", include_str!("fixtures/v1/queue_reserved.hex"));
    check_bytes(fixture, records.clone(), &record::encode(&records), record::decode);
    let mut image = QueuesImage::default();
    records.iter().for_each(|record| image.replay(record));
    let fixture = ("queue_reserved_image", include_str!("fixtures/v1/queue_reserved_image.hex"));
    check_bytes(fixture, image.clone(), &image.to_bytes(), QueuesImage::from_bytes);
}

#[test]
fn optional_fields_have_the_bytes_of_format_1() {
    check_bytes(("queue_optional", OPTIONAL), optional(), &record::encode(&optional()), record::decode);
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
