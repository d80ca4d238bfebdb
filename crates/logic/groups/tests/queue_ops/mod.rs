//! The random operations of `queue_model`, and the settings and outcomes that they select by number.

use highwater_groups::queue::{
    Backoff, BreakerConfig, Command, Message, OnExpiry, Order, Outcome, Priority, QueueConfig, Reason, Tenant,
};
use highwater_types::{Holes, OffsetRange};
use proptest::prelude::*;

use crate::queue_leader::offset;

#[derive(Clone, Debug)]
pub(crate) enum Op {
    Produce {
        count: u64,
        key: u64,
        priority: u8,
        tenant: u64,
        in_ms: Option<i64>,
        ttl_ms: Option<i64>,
    },
    Acquire {
        worker: usize,
        max: usize,
    },
    /// A worker with a selector asks for some of the messages in the log.
    AcquireAmong {
        worker: usize,
        max: usize,
        picks: Vec<usize>,
    },
    /// A worker acks messages in a transaction, which they decide or for which they are reserved.
    Transact {
        worker: usize,
        decides: bool,
        stray: Option<usize>,
    },
    EndReservation {
        pick: u64,
        is_commit: bool,
    },
    Annotate {
        pick: u64,
    },
    /// A worker settles some of the tokens of all workers, old ones included.
    Settle {
        worker: usize,
        picks: Vec<(usize, usize)>,
    },
    /// A worker settles messages that it has.
    Work {
        worker: usize,
        outcome: usize,
    },
    Reschedule {
        pick: u64,
        in_ms: i64,
    },
    Cancel {
        pick: u64,
        ends_lease: bool,
    },
    /// An operator redrives or drops dead messages, purges or pauses the queue, or resumes it.
    Send(Command),
    /// Retains the records of the unfinished messages that a trim would remove.
    Retain {
        by: u64,
    },
    Trim {
        by: u64,
    },
    /// The log is rewritten with only its unfinished messages.
    Carry,
    RecordDelays,
    /// Replays those of some messages that the log still has.
    Replay {
        from: u64,
        count: u64,
    },
    Configure(usize),
    Wait(u64),
    Wall(i64),
    CommitLog(usize),
    Crash,
    /// The leader records its leases; it may go on leading all the same.
    HandOver {
        succeeds: bool,
    },
}

fn range(from: u64, count: u64) -> Vec<OffsetRange> {
    vec![OffsetRange::new(offset(from), offset(from + count))]
}

pub(crate) fn ops() -> impl Strategy<Value = Vec<Op>> {
    let worker = || 0..3_usize;
    let ttl = || prop_oneof![4 => Just(None), 1 => Just(Some(700)), 1 => Just(Some(2_500))];
    let delay = || prop_oneof![4 => Just(None), 1 => Just(Some(300)), 1 => Just(Some(1_500)), 1 => Just(Some(12_000))];
    let produce = (1..6_u64, 0..4_u64, 3..6_u8, 0..3_u64, delay(), ttl()).prop_map(
        |(count, key, priority, tenant, in_ms, ttl_ms)| Op::Produce { count, key, priority, tenant, in_ms, ttl_ms },
    );
    let op = prop_oneof![
        8 => produce,
        10 => (worker(), 1..6_usize).prop_map(|(worker, max)| Op::Acquire { worker, max }),
        4 => (worker(), 1..4_usize, prop::collection::vec(any::<usize>(), 1..6))
            .prop_map(|(worker, max, picks)| Op::AcquireAmong { worker, max, picks }),
        5 => (worker(), prop::bool::weighted(0.3), prop::option::weighted(0.2, any::<usize>()))
            .prop_map(|(worker, decides, stray)| Op::Transact { worker, decides, stray }),
        5 => any::<(u64, bool)>().prop_map(|(pick, is_commit)| Op::EndReservation { pick, is_commit }),
        2 => any::<u64>().prop_map(|pick| Op::Annotate { pick }),
        12 => (worker(), 0..8_usize).prop_map(|(worker, outcome)| Op::Work { worker, outcome }),
        3 => (worker(), prop::collection::vec((any::<usize>(), 0..8_usize), 1..4))
            .prop_map(|(worker, picks)| Op::Settle { worker, picks }),
        2 => (any::<u64>(), -100..2_000_i64).prop_map(|(pick, in_ms)| Op::Reschedule { pick, in_ms }),
        2 => any::<(u64, bool)>().prop_map(|(pick, ends_lease)| Op::Cancel { pick, ends_lease }),
        2 => (0..40_u64, 1..20_u64).prop_map(|(from, count)| Op::Send(Command::Redrive { ranges: range(from, count) })),
        1 => (0..40_u64, 1..4_u64).prop_map(|(from, count)| Op::Send(Command::DropDead { ranges: range(from, count) })),
        3 => (0..30_u64, 1..12_u64).prop_map(|(from, count)| Op::Replay { from, count }),
        1 => (0..40_u64).prop_map(|at| Op::Send(Command::Discard { offsets: vec![offset(at), offset(at + 2)] })),
        1 => Just(Op::Send(Command::Pause { reason: Reason::new("later") })),
        2 => Just(Op::Send(Command::Resume)),
        1 => (1..12_u64).prop_map(|by| Op::Retain { by }),
        1 => (1..6_u64).prop_map(|by| Op::Trim { by }),
        1 => (0..4_usize).prop_map(Op::Configure),
        5 => prop_oneof![Just(1), Just(99), Just(500), Just(1_000), Just(3_000)].prop_map(Op::Wait),
        1 => prop_oneof![Just(-2_000_i64), Just(5_000)].prop_map(Op::Wall),
        12 => (1..4_usize).prop_map(Op::CommitLog),
        2 => Just(Op::Carry),
        3 => Just(Op::RecordDelays),
        1 => Just(Op::Crash),
        2 => any::<bool>().prop_map(|succeeds| Op::HandOver { succeeds }),
        1 => (0..40_u64).prop_map(|end| Op::Send(Command::Purge { end: offset(end), holes: Holes::default() })),
    ];
    prop::collection::vec(op, 1..160)
}

pub(crate) fn config(order: Order, number: usize) -> QueueConfig {
    QueueConfig {
        lease_ms: 1_000,
        ttl_ms: None,
        attempts_max: 3,
        backoff: Backoff::Exponential { first_ms: 50, cap_ms: 400 },
        order,
        in_flight_max: [7, 3, 100, 12][number],
        worker_in_flight_max: [4, 100, 2, 6][number],
        oldest_every: [0, 3, 5, 10][number],
        look_ahead: [5, 100, 1, 30][number],
        entries_max: [20, 1_000, 6, 50][number],
        dead_max: [1_000, 1_000, 4, 1_000][number],
        on_expiry: if number == 1 { OnExpiry::Drop } else { OnExpiry::Dead },
        breaker: (number == 3).then_some(BreakerConfig {
            failures_percent: 60,
            outcomes_min: 5,
            window_ms: 4_000,
            probe_after_ms: 400,
        }),
        rate: ["off", "off", "off", "8/s:3"][number].parse().unwrap(),
        concurrency: [0, 0, 5, 0][number],
        tenant_rate: ["off", "5/s:2", "off", "off"][number].parse().unwrap(),
        tenant_concurrency: [0, 0, 2, 3][number],
        ..QueueConfig::default()
    }
}

/// Returns whether the record of a message is unreadable.
pub(crate) fn is_unreadable(message: &Message) -> bool {
    message.priority == Priority::new(5) && message.tenant == Tenant::new(2)
}

pub(crate) fn outcome(number: usize) -> Outcome {
    let reason = Reason::new("why");
    match number {
        0..3 => Outcome::Ack,
        3 => Outcome::Release,
        4 => Outcome::Fail { reason, retry_after_ms: None },
        5 => Outcome::Fail { reason, retry_after_ms: Some(0) },
        6 => Outcome::Reject { reason },
        _ => Outcome::Extend { lease_ms: 1_500 },
    }
}
