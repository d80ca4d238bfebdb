//! Measures the memory of a million messages in flight or delayed, and the speed of a queue's decisions.
#![allow(clippy::disallowed_methods, reason = "reads its own memory and a clock")]
#![allow(clippy::unwrap_used, clippy::panic, clippy::cast_precision_loss, clippy::print_stdout, reason = "a test")]

mod queue_leader;

use std::time::Instant;

use highwater_groups::queue::{
    AckToken, Answer, Command, Decision, KeyHash, Message, Order, Outcome, QueueConfig, Scan, WorkerId,
};
use highwater_types::{Offset, OffsetRange, Timestamp};
use queue_leader::{Leader, offset};

const MIB: u64 = 1 << 20;

/// Returns the resident memory of this process in bytes.
fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    statm.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok()).unwrap_or(0) * 4_096
}

fn worker() -> WorkerId {
    WorkerId::new("worker-1").unwrap()
}

/// A queue whose records are committed at once, with a log that takes no memory.
struct Consumer {
    leader: Leader,
    message: fn(Offset) -> Message,
}

impl Consumer {
    fn new(order: Order, message: fn(Offset) -> Message) -> Self {
        let config = QueueConfig {
            order,
            in_flight_max: 4_000_000,
            worker_in_flight_max: 4_000_000,
            entries_max: 2_000_000,
            ..QueueConfig::default()
        };
        Self { leader: Leader::new(config, 0), message }
    }

    fn decide(&mut self, command: Command) -> Answer {
        let (_, decision) = self.leader.decide(command);
        self.take(decision).remove(0)
    }

    fn take(&mut self, decision: Decision) -> Vec<Answer> {
        let mut replies = self.leader.propose(decision);
        while let Some(released) = self.leader.commit() {
            replies.extend(released);
        }
        replies.into_iter().map(|reply| reply.answer).collect()
    }

    fn acquire(&mut self, max: usize) -> Vec<AckToken> {
        let message = self.message;
        let read = |range: OffsetRange| {
            let messages = (range.start.get()..range.end.get()).map(|at| message(offset(at))).collect();
            Scan { range, messages, ..Scan::default() }
        };
        while let Some(decision) = self.leader.scan(read) {
            self.take(decision);
        }
        match self.decide(Command::Acquire { worker: worker(), max, terms: Default::default() }) {
            Answer::Acquire(acquired) => acquired.leases.iter().map(|lease| lease.token).collect(),
            _ => panic!("another answer"),
        }
    }

    fn ack(&mut self, tokens: &[AckToken]) {
        let outcomes = tokens.iter().map(|token| (*token, Outcome::Ack)).collect();
        self.decide(Command::Settle { worker: worker(), outcomes });
    }

    fn all(&mut self, count: u64) -> Vec<AckToken> {
        self.leader.log_end += count;
        let mut tokens = Vec::new();
        while tokens.len() < usize::try_from(count).unwrap() {
            tokens.extend(self.acquire(1_000));
        }
        tokens
    }
}

/// Shuffles the items, in the same way each time.
fn shuffled(mut tokens: Vec<AckToken>) -> Vec<AckToken> {
    let mix = |number: u64| (number ^ (number >> 31)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    tokens.sort_by_cached_key(|token| mix(mix(mix(token.offset.get() + 1))));
    tokens
}

/// Checks a twentieth of the million that fits into 150 MiB. It is a single test, because it measures the whole
/// process.
#[test]
fn fifty_thousand_messages_fit_into_8_mib() {
    // The process may keep and reuse freed memory, so every case is measured from here.
    let before = resident_bytes();
    in_flight(50_000, Order::None, before);
    delayed(50_000, before);
    acked_behind_one_that_is_not(100_000);
}

/// Run each of these alone: `cargo test --release --test queue_memory -- --ignored --nocapture --exact NAME`.
#[test]
#[ignore = "measures: cargo test --release -p highwater-groups --test queue_memory -- --ignored --nocapture"]
fn a_million_in_flight_fit_into_150_mib() {
    in_flight(1_000_000, Order::None, resident_bytes());
    acked_behind_one_that_is_not(10_000_000);
}

#[test]
#[ignore = "measures: cargo test --release -p highwater-groups --test queue_memory -- --ignored --nocapture"]
fn a_million_in_flight_by_key_fit_into_150_mib() {
    in_flight(1_000_000, Order::Key, resident_bytes());
}

#[test]
#[ignore = "measures: cargo test --release -p highwater-groups --test queue_memory -- --ignored --nocapture"]
fn a_million_delayed_fit_into_150_mib() {
    delayed(1_000_000, resident_bytes());
}

fn check(what: &str, count: u64, before: u64) {
    let used = resident_bytes().saturating_sub(before);
    println!("{count} messages {what}: {} MiB", used / MIB);
    assert!(used < count * 157 + 4 * MIB, "{what}: {used} bytes");
}

fn in_flight(count: u64, order: Order, before: u64) {
    let mut queue =
        Consumer::new(order, |offset| Message { key: Some(KeyHash::new(offset.get() + 7)), ..Message::plain(offset) });
    let tokens = queue.all(count);
    // The workers hold the tokens.
    let of_workers = u64::try_from(size_of_val(tokens.as_slice())).unwrap();
    check(&format!("in flight, order {order:?}"), count, before + of_workers);
    let counted = queue.leader.leases().bytes_with(0) as u64;
    assert!(resident_bytes() < before + of_workers + counted, "the budget counts only {counted} bytes");
    let (mut most, mut size) = (0, 0);
    for tokens in shuffled(tokens).chunks(1_000) {
        queue.ack(tokens);
        let ranges = queue.leader.queue().done().len();
        if ranges > most {
            (most, size) = (ranges, queue.leader.image.to_bytes().len());
        }
    }
    println!("  acked in any order: at most {most} ranges, a snapshot of {} KiB", size / 1_024);
    assert_eq!(queue.leader.queue().start(), offset(count));
}

fn delayed(count: u64, before: u64) {
    let far = |offset: Offset| Message {
        deliver_at: Some(Timestamp::from_ms(1_000_000 + offset.get().cast_signed())),
        ..Message::plain(offset)
    };
    let mut queue = Consumer::new(Order::None, far);
    queue.leader.log_end = count;
    assert!(queue.acquire(10).is_empty());
    check("delayed", count, before);
    (queue.leader.now_ms, queue.leader.wall_ms) = (1_000_999, 1_000_999);
    let start = Instant::now();
    assert_eq!(queue.acquire(10_000).len(), 1_000);
    println!("  1000 of them come up in {} us", start.elapsed().as_micros());
}

/// Checks that one unacked message with many acked ones behind it costs one range.
fn acked_behind_one_that_is_not(count: u64) {
    let mut queue = Consumer::new(Order::None, Message::plain);
    queue.leader.log_end = 1;
    let first = queue.acquire(1);
    let before = resident_bytes();
    for _ in 0..count / 4_000 {
        let tokens = queue.all(4_000);
        queue.ack(&tokens);
    }
    let end = offset(count + 1);
    assert_eq!(queue.leader.queue().done().iter().collect::<Vec<_>>(), [OffsetRange::new(offset(1), end)]);
    let used = resident_bytes().saturating_sub(before);
    println!(
        "{count} acked behind one that is not: {} KiB, a snapshot of {} bytes",
        used / 1_024,
        queue.leader.image.to_bytes().len()
    );
    assert!(queue.leader.image.to_bytes().len() < 200 && used < 8 * MIB);
    queue.ack(&first);
    assert_eq!(queue.leader.queue().start(), end);
}

/// Measures how many messages a second are leased, acked, encoded, decoded and replayed. Run it with `cargo test
/// --release --test queue_memory -- --ignored --nocapture`.
#[test]
#[ignore = "measures: cargo test --release -p highwater-groups --test queue_memory -- --ignored --nocapture"]
fn messages_per_second() {
    for (outstanding, batch, order) in [
        (1_000, 1, Order::None),
        (1_000, 100, Order::None),
        (1_000, 100, Order::Key),
        (1_000_000, 1, Order::None),
        (1_000_000, 100, Order::None),
    ] {
        for is_shuffled in [false, true] {
            let mut queue = Consumer::new(order, |offset| Message {
                key: Some(KeyHash::new(offset.get() + 7)),
                ..Message::plain(offset)
            });
            let (rounds, start) = (1_000_000 / outstanding, Instant::now());
            for _ in 0..rounds {
                let mut tokens = queue.all(outstanding);
                if is_shuffled {
                    tokens = shuffled(tokens);
                }
                tokens.chunks(batch).for_each(|tokens| queue.ack(tokens));
            }
            println!(
                "{outstanding} outstanding, {batch} acks a batch, order {order:?}, {}: {:.0} messages/s",
                if is_shuffled { "out of order" } else { "in order" },
                (rounds * outstanding) as f64 / start.elapsed().as_secs_f64()
            );
        }
    }
}
