//! Tests with wrong clocks of producers and nodes.

use highwater_metadata::TopicSettings;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS};

use super::*;
use crate::clock::Clock;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Starts a partition whose segments hold a few batches of [`fill`], but more than the space that is reserved ahead.
async fn run_with(clock: Option<Clock>) -> Running {
    let mut rig = Rig::new();
    rig.options = LogOptions { segment_bytes_max: 1 << 20, ..LogOptions::default() };
    if let Some(clock) = clock {
        rig.clock = clock;
    }
    Running::on(rig).await
}

/// Appends a segment's worth of records with this timestamp.
async fn fill(run: &Running, dated: Timestamp) {
    for _ in 0..12 {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.append(dated, None, Some(&[b'v'; 200_000]), NO_HEADERS).unwrap();
        run.append(Bytes::copy_from_slice(&builder.finish().unwrap())).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_from_the_future_neither_stay_nor_mislead() {
    let run = run_with(None).await;
    let start = run.rig.clock.now();
    fill(&run, start.plus_ms(10_000 * DAY_MS)).await;
    for _ in 0..9 {
        run.rig.clock.advance(Duration::from_millis(DAY_MS));
        fill(&run, run.rig.clock.now()).await;
    }
    let found = run.handle.resolve(Position::Timestamp(start.plus_ms(5 * DAY_MS))).await.unwrap();
    assert_eq!((found.offset, found.timestamp), (offset(60), Some(start.plus_ms(5 * DAY_MS))));
    let future = run.handle.resolve(Position::Timestamp(start.plus_ms(100 * DAY_MS))).await.unwrap();
    assert_eq!(future.offset, offset(0), "a lookup for a time in the future finds it");
    run.partition.apply_settings(&TopicSettings::default()).await.unwrap();
    let log_start = run.handle.watermarks().log_start;
    assert!((12..=36).contains(&log_start.get()), "seven days are kept: {log_start}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_that_jumps_ahead_empties_nothing() {
    let start = Timestamp::from_ms(1_800_000_000_000);
    let run = run_with(Some(Clock::simulated(1, start))).await;
    for _ in 0..4 {
        fill(&run, start).await;
    }
    run.partition.apply_settings(&TopicSettings::default()).await.unwrap();
    run.rig.clock.begin_alone();
    run.rig.clock.set(start.plus_ms(30 * DAY_MS));
    run.partition.apply_settings(&TopicSettings::default()).await.unwrap();
    assert_eq!(run.handle.watermarks().log_start, Offset::ZERO);
    assert!(run.rig.clock.error_ms() > Some(29 * DAY_MS.cast_signed()), "the clock reports how far it is ahead");
    run.rig.clock.set(start);
    run.partition.apply_settings(&TopicSettings::default()).await.unwrap();
    assert_eq!(run.rig.clock.error_ms(), None);
}
