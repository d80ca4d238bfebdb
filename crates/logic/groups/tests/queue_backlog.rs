//! Priorities and fairness hold over a backlog of any length, with a bounded window, also after a change of leader.

use std::cell::Cell;

use highwater_groups::queue::{Answer, Command, Message, Order, Outcome, Priority, QueueConfig, Scan, WorkerId};
use highwater_groups::queue::{KeyHash, Stats, Tenant, TenantChange, TenantLimits};
use highwater_types::{Holes, OffsetRange, Timestamp};
use proptest::prelude::*;

use crate::queue_leader::{Leader, offset};

/// A leader whose log is computed from the offsets, so that it may be of any length.
struct Backlog<F> {
    leader: Leader,
    message: F,
    /// The number of offsets that were read.
    read: Cell<u64>,
}

impl<F: Fn(u64) -> Message> Backlog<F> {
    fn new(config: QueueConfig, count: u64, message: F) -> Self {
        let mut leader = Leader::new(QueueConfig { oldest_every: 0, ..config }, 0);
        leader.log_end = count;
        Self { leader, message, read: Cell::new(0) }
    }

    /// Reads what the queue wants, then leases and acks one message.
    fn work(&mut self) -> Option<u64> {
        let read = |wanted: OffsetRange| {
            let range = OffsetRange::new(wanted.start, wanted.end.min(wanted.start.saturating_add(10_000)));
            self.read.set(self.read.get() + range.len());
            Scan {
                range,
                messages: (range.start.get()..range.end.get()).map(&self.message).collect(),
                ..Scan::default()
            }
        };
        while let Some(decision) = self.leader.scan(read) {
            let _ = self.leader.propose(decision);
        }
        let worker = WorkerId::new("w").unwrap();
        let (_, decision) =
            self.leader.decide(Command::Acquire { worker: worker.clone(), max: 1, terms: Default::default() });
        let Answer::Acquire(acquired) = &decision.now[0].answer else { panic!("no answer") };
        let lease = *acquired.leases.first()?;
        let (_, decision) = self.leader.decide(Command::Settle { worker, outcomes: vec![(lease.token, Outcome::Ack)] });
        let _ = self.leader.propose(decision);
        while self.leader.commit().is_some() {}
        Some(lease.offset.get())
    }

    fn stats(&self) -> Stats {
        self.leader.leases().stats(self.leader.queue(), &self.leader.context(), &Holes::default())
    }
}

fn with_priority(at: u64, level: u8) -> Message {
    Message { priority: Priority::new(level), ..Message::plain(offset(at)) }
}

#[test]
fn a_new_leader_finds_an_urgent_message_without_reading_the_backlog_again() {
    const COUNT: u64 = 1_000_000;
    let message = |at| with_priority(at, if [500_000, 700_000, COUNT].contains(&at) { 9 } else { 4 });
    let mut backlog = Backlog::new(QueueConfig::default(), COUNT, message);
    assert_eq!(backlog.work(), Some(500_000));
    let stats = backlog.stats();
    assert!(stats.ready <= 10_000 && stats.ready as u64 + stats.unseen == COUNT - 1, "{stats:?}");
    let _ = backlog.leader.crash();
    backlog.leader.log_end += 1;
    backlog.read.set(0);
    assert_eq!([backlog.work(), backlog.work(), backlog.work()], [Some(700_000), Some(COUNT), Some(0)]);
    assert!(backlog.read.get() < 100_000, "{} offsets were read", backlog.read.get());
}

#[test]
fn an_urgent_message_never_passes_an_earlier_one_with_its_key() {
    let message = |at| match at {
        50 => Message { key: Some(KeyHash::new(7)), ..with_priority(at, 4) },
        80 => Message { key: Some(KeyHash::new(7)), ..with_priority(at, 9) },
        _ => with_priority(at, if at == 90 { 9 } else { 4 }),
    };
    let config = QueueConfig { order: Order::Key, look_ahead: 4, ..QueueConfig::default() };
    let mut backlog = Backlog::new(config, 100, message);
    let order: Vec<u64> = std::iter::from_fn(|| backlog.work()).filter(|at| [0, 50, 80, 90].contains(at)).collect();
    assert_eq!(order, [90, 0, 50, 80]);
}

fn of_tenant(at: u64, tenant: u64) -> Message {
    Message { tenant: Tenant::new(tenant), ..Message::plain(offset(at)) }
}

#[test]
fn one_message_behind_a_million_of_another_tenant_is_among_the_next_two_also_for_a_new_leader() {
    const COUNT: u64 = 1_000_000;
    for (many, one) in [(1, 2), (0, 2), (1, 0)] {
        let message = |at| of_tenant(at, if at < COUNT { many } else { one });
        let mut backlog = Backlog::new(QueueConfig::default(), COUNT + 1, message);
        assert!([backlog.work(), backlog.work()].contains(&Some(COUNT)));
        assert!(backlog.stats().ready <= 10_000);
        let _ = backlog.leader.crash();
        backlog.leader.log_end += 1;
        assert!([backlog.work(), backlog.work()].contains(&Some(COUNT + 1)));
    }
}

#[test]
fn many_tenants_take_turns_and_are_forgotten_however_their_messages_lie() {
    const TENANTS: u64 = 2_000;
    let layouts: [fn(u64) -> u64; 3] = [|at| at / 10, |at| at % TENANTS, |at| at * 7_919 % 20_000 / 10];
    for tenant in layouts {
        let config = QueueConfig { look_ahead: 100, ..QueueConfig::default() };
        let mut backlog = Backlog::new(config, 10 * TENANTS, |at| of_tenant(at, 1 + tenant(at)));
        for round in 0..10 {
            let served: std::collections::BTreeSet<u64> =
                (0..TENANTS).map(|_| tenant(backlog.work().unwrap())).collect();
            assert_eq!(served.len() as u64, TENANTS, "round {round}");
        }
        assert_eq!(backlog.work(), None);
        assert!(!backlog.leader.leases().has_tenants());
        assert!(backlog.read.get() < 200 * TENANTS, "{} offsets were read", backlog.read.get());
    }
}

/// Returns how often the log is read while 2,000 tenants are served whose messages are spread over it.
fn passes_over_the_log(change: impl Fn(Message) -> Message) -> u64 {
    const COUNT: u64 = 20_000;
    let config = QueueConfig { look_ahead: 100, ..QueueConfig::default() };
    let mut backlog = Backlog::new(config, COUNT, |at| change(of_tenant(at, 1 + at * 7_919 % COUNT / 10)));
    assert_eq!(std::iter::from_fn(|| backlog.work()).count() as u64, COUNT);
    backlog.read.get().div_ceil(COUNT)
}

#[test]
fn the_log_is_not_read_again_for_each_tenant_that_runs_short() {
    assert_eq!(passes_over_the_log(|plain| plain), 2, "the index and the cursor are enough");
    let passes = passes_over_the_log(|plain| Message { expires_at: Some(Timestamp::MAX), ..plain });
    assert!(passes <= 8, "{passes} passes");
}

#[test]
fn single_messages_of_tenants_come_once_and_in_order_with_any_window_and_a_new_leader() {
    const COUNT: u64 = 6_000;
    let tenant = |at: u64| 1 + (at * at % 6_007 + at) % 600;
    // Every tenth message needs a scan.
    let expiry = |at: u64| at.is_multiple_of(10).then_some(Timestamp::MAX);
    for entries_max in [1_024, 2_600, 100_000] {
        let config = QueueConfig { look_ahead: 20, entries_max, ..QueueConfig::default() };
        let mut backlog =
            Backlog::new(config, COUNT, |at| Message { expires_at: expiry(at), ..of_tenant(at, tenant(at)) });
        let mut last = std::collections::BTreeMap::new();
        for number in 0..COUNT {
            if number == COUNT / 3 {
                let _ = backlog.leader.crash();
            }
            let at = backlog.work().unwrap();
            assert!(last.insert(tenant(at), at) < Some(at), "offset {at} is late in a window of {entries_max}");
        }
        assert_eq!(backlog.work(), None);
        assert!(!backlog.leader.leases().has_tenants());
    }
}

#[test]
fn a_window_that_holds_up_a_tenant_without_limits_is_reported_as_full() {
    let config = QueueConfig { look_ahead: 100, entries_max: 2_000, ..QueueConfig::default() };
    let named = |at: u64| Message { tenant: Tenant::named(&[b'a' + at as u8 % 2]), ..Message::plain(offset(at)) };
    for (count, is_full) in [(1_000, false), (8_000, true)] {
        let mut backlog = Backlog::new(config, 0, named);
        let limits = TenantLimits { rate: "1/d".parse().ok(), concurrency: None };
        let changes = vec![TenantChange { tenant: "a".to_owned(), resets: false, limits }];
        backlog.leader.ask(Command::LimitTenants { changes });
        backlog.leader.log_end = count;
        while backlog.work().is_some() {}
        let stats = backlog.stats();
        assert_eq!((stats.is_full, stats.limit.is_some()), (is_full, !is_full));
    }
}

#[test]
fn a_tenant_never_passes_an_earlier_message_with_its_key() {
    let message =
        |at| Message { key: Some(KeyHash::new(if at == 90 { 51 } else { at + 1 })), ..of_tenant(at, at / 90) };
    let config = QueueConfig { order: Order::Key, look_ahead: 4, ..QueueConfig::default() };
    let mut backlog = Backlog::new(config, 92, message);
    let order: Vec<u64> = std::iter::from_fn(|| backlog.work()).filter(|at| [5, 50, 90, 91].contains(at)).collect();
    assert_eq!(order, [91, 5, 50, 90]);
}

proptest! {
    #[test]
    fn messages_leave_in_the_order_of_their_priorities(
        steps in prop::collection::vec((0..10_u8, prop::bool::weighted(0.05)), 1..300),
        look_ahead in 1..20_usize,
    ) {
        let level = |at: u64| steps[usize::try_from(at).unwrap()].0;
        let config = QueueConfig { look_ahead, ..QueueConfig::default() };
        let mut backlog = Backlog::new(config, steps.len() as u64, |at| with_priority(at, level(at)));
        let mut levels = Vec::new();
        for (_, crashes) in &steps {
            if *crashes {
                let _ = backlog.leader.crash();
            }
            levels.push(level(backlog.work().unwrap()));
        }
        prop_assert!(levels.is_sorted_by(|first, second| first >= second), "{levels:?}");
    }
}
