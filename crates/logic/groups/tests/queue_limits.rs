//! Compares a queue with limits and a short look-ahead to a model that sees the whole backlog:
//!
//! - No rate is exceeded by more than its burst in any period, also across crashes of the leader.
//! - A worker gets no message only if the limits let none through.
//! - The tenant with the fewest leases goes first, with its oldest message.
//! - A tenant that is held back gets exactly its starts, and the report of the usage has the model's counts.

use std::collections::{BTreeMap, BTreeSet};

use highwater_groups::queue::usage::{LONG_LEASE_MS, SELECTOR_VALID_MS, STARTS_VALID_MS, Starts};
use highwater_groups::queue::{
    AckToken, Answer, Command, LeaseTable, Message, Outcome, QueueConfig, Share, Tenant, TenantChange, TenantLimits,
    WorkerId,
};
use highwater_types::queue::QueueRate;
use proptest::prelude::*;

use crate::queue_leader::{Leader, offset, read};

const NAMES: [&str; 4] = ["", "a", "b", "special"];
const SPECIAL: usize = 3;

#[derive(Clone, Debug)]
enum Op {
    Produce { tenant: usize, count: u64 },
    Acquire,
    Ack(usize),
    Wait(u64),
    Crash,
    HoldBack([Option<u32>; 4]),
    Report,
}

/// A token bucket that is filled step by step, in thousandths of a token.
#[derive(Default)]
struct Tokens {
    rate: QueueRate,
    level: u32,
}

impl Tokens {
    fn full(rate: QueueRate) -> Self {
        Self { rate, level: rate.burst() * 1_000 }
    }

    fn has_one(&self) -> bool {
        self.rate.is_off() || self.level >= 1_000
    }

    fn take(&mut self) {
        assert!(self.has_one(), "a rate is exceeded");
        self.level = self.level.saturating_sub(1_000);
    }

    fn fill(&mut self, ms: u64) {
        self.level = (self.level + self.rate.count() * ms as u32).min(self.rate.burst() * 1_000);
    }
}

#[derive(Default)]
struct Modelled {
    waiting: BTreeSet<u64>,
    leased: u32,
    concurrency: u32,
    tokens: Tokens,
    starts: Option<u32>,
    granted: u32,
}

impl Modelled {
    fn has_room(&self) -> bool {
        self.tokens.has_one() && (self.concurrency == 0 || self.leased < self.concurrency) && self.starts != Some(0)
    }
}

struct World {
    leader: Leader,
    log: Vec<Message>,
    tenants: [Modelled; 4],
    queue: Modelled,
    /// Each with its tenant and its start.
    leases: BTreeMap<u64, (AckToken, usize, u64)>,
    held_until: u64,
    finished: u32,
}

fn worker() -> WorkerId {
    WorkerId::new("w").unwrap()
}

impl World {
    fn new(config: QueueConfig, special: TenantLimits) -> Self {
        let modelled = |rate, concurrency| Modelled { concurrency, tokens: Tokens::full(rate), ..Modelled::default() };
        let mut tenants = NAMES.map(|_| modelled(config.tenant_rate, config.tenant_concurrency));
        tenants[SPECIAL] = modelled(
            special.rate.unwrap_or(config.tenant_rate),
            special.concurrency.unwrap_or(config.tenant_concurrency),
        );
        let queue = modelled(config.rate, config.concurrency);
        let mut world = Self {
            leader: Leader::new(config, 0),
            log: Vec::new(),
            tenants,
            queue,
            leases: BTreeMap::new(),
            held_until: 0,
            finished: 0,
        };
        let change = TenantChange { tenant: NAMES[SPECIAL].to_owned(), resets: false, limits: special };
        world.ask(Command::LimitTenants { changes: vec![change] });
        world
    }

    fn ask(&mut self, command: Command) -> Answer {
        while let Some(decision) = self.leader.scan(|range| read(&self.log, range, |_| false)) {
            self.leader.propose(decision);
        }
        let (_, decision) = self.leader.decide(command);
        let mut replies = self.leader.propose(decision);
        replies.extend(std::iter::from_fn(|| self.leader.commit()).flatten());
        replies.remove(0).answer
    }

    fn all(&mut self) -> impl Iterator<Item = &mut Modelled> {
        self.tenants.iter_mut().chain([&mut self.queue])
    }

    fn run(&mut self, op: &Op) {
        match *op {
            Op::Produce { tenant, count } => (0..count).for_each(|_| self.produce(tenant)),
            Op::Acquire => self.acquire(),
            Op::Ack(pick) => {
                let Some(at) = self.leases.keys().nth(pick % self.leases.len().max(1)).copied() else { return };
                let (token, tenant, _) = self.leases.remove(&at).unwrap();
                self.finished += u32::from(self.tenants[tenant].starts.is_none());
                let own = &mut self.tenants[tenant];
                own.starts = own.starts.map(|left| own.granted.min(left + 1));
                own.leased -= 1;
                self.queue.leased -= 1;
                self.ask(Command::Settle { worker: worker(), outcomes: vec![(token, Outcome::Ack)] });
            }
            Op::Wait(ms) => {
                self.leader.now_ms += ms;
                self.all().for_each(|it| it.tokens.fill(ms));
                if self.held_until <= self.leader.now_ms {
                    self.all().for_each(|it| it.starts = None);
                }
            }
            Op::Crash => {
                self.leader.crash();
                self.finished = 0;
                for (at, (_, tenant, _)) in std::mem::take(&mut self.leases) {
                    self.tenants[tenant].waiting.insert(at);
                }
                for it in self.all() {
                    it.leased = 0;
                    it.tokens.level = 0;
                    it.starts = None;
                }
            }
            Op::HoldBack(starts) => self.hold_back(starts),
            Op::Report => self.report(),
        }
    }

    fn hold_back(&mut self, counts: [Option<u32>; 4]) {
        let mut starts = Starts::new();
        for (number, count) in counts.into_iter().enumerate() {
            self.tenants[number].starts = count;
            self.tenants[number].granted = count.unwrap_or(0);
            starts.extend(count.map(|count| (Tenant::named(NAMES[number].as_bytes()), count)));
        }
        self.held_until = self.leader.now_ms + STARTS_VALID_MS;
        self.leader.with_leases(|leases, queue, context| leases.hold_back(&starts, queue, context));
    }

    fn report(&mut self) {
        self.ask(Command::Settle { worker: worker(), outcomes: Vec::new() });
        let usage = self.leader.with_leases(LeaseTable::report_usage);
        let is_long = |(.., since): &&(AckToken, usize, u64)| since + LONG_LEASE_MS <= self.leader.now_ms;
        assert_eq!(usage.leased, self.queue.leased);
        assert_eq!(usage.long as usize, self.leases.values().filter(is_long).count());
        assert_eq!(usage.finished, std::mem::take(&mut self.finished));
        for (name, tenant) in NAMES.iter().zip(&self.tenants) {
            let reported = usage.tenants.iter().find(|it| it.tenant == Tenant::named(name.as_bytes()));
            assert_eq!(reported.map_or(0, |it| it.leased), tenant.leased);
            let waits = reported.is_some_and(|it| it.priority.is_some());
            assert!(!waits || !tenant.waiting.is_empty());
            let is_limited = !self.queue.has_room() || tenant.starts.is_none() && !tenant.has_room();
            assert!(!is_limited || reported.is_none_or(|it| it.is_limited));
            let has_only_tokens = [tenant, &self.queue].iter().all(|it| it.concurrency == 0 && it.tokens.has_one());
            assert!(!has_only_tokens || reported.is_none_or(|it| !it.is_limited));
        }
    }

    fn produce(&mut self, tenant: usize) {
        let at = self.leader.log_end;
        self.log.push(Message { tenant: Tenant::named(NAMES[tenant].as_bytes()), ..Message::plain(offset(at)) });
        self.tenants[tenant].waiting.insert(at);
        self.leader.log_end += 1;
    }

    fn acquire(&mut self) {
        let available =
            self.tenants.iter().filter(|it| self.queue.has_room() && it.has_room() && !it.waiting.is_empty());
        let fewest = available.map(|it| it.leased).min();
        let Answer::Acquire(acquired) =
            self.ask(Command::Acquire { worker: worker(), max: 1, terms: Default::default() })
        else {
            panic!("no answer")
        };
        let Some(lease) = acquired.leases.first() else {
            return assert_eq!(fewest, None, "a message is held up: {:?}", acquired.stall);
        };
        let at = lease.offset.get();
        let number = self.tenants.iter().position(|it| it.waiting.first() == Some(&at)).unwrap();
        let tenant = &mut self.tenants[number];
        assert!(tenant.has_room());
        assert_eq!(Some(tenant.leased), fewest);
        tenant.waiting.remove(&at);
        tenant.starts = tenant.starts.map(|left| left - 1);
        for it in [tenant, &mut self.queue] {
            it.leased += 1;
            it.tokens.take();
        }
        self.leases.insert(at, (lease.token, number, self.leader.now_ms));
    }
}

fn rates() -> impl Strategy<Value = QueueRate> {
    prop::sample::select(vec!["off", "off", "2/s", "10/s:3", "50/s"]).prop_map(|text| text.parse().unwrap())
}

fn configs() -> impl Strategy<Value = QueueConfig> {
    (rates(), rates(), 0..8_u32, 0..4_u32, 1..12_usize).prop_map(
        |(rate, tenant_rate, concurrency, tenant_concurrency, look_ahead)| QueueConfig {
            lease_ms: 3_600_000,
            rate,
            tenant_rate,
            concurrency,
            tenant_concurrency,
            look_ahead,
            ..QueueConfig::default()
        },
    )
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let counts = prop_oneof![4 => 1..4_u64, 2 => 10..30_u64, 1 => Just(300)];
    let op = prop_oneof![
        8 => (0..NAMES.len(), counts).prop_map(|(tenant, count)| Op::Produce { tenant, count }),
        30 => Just(Op::Acquire),
        20 => any::<usize>().prop_map(Op::Ack),
        10 => prop_oneof![1..40_u64, 90..600_u64].prop_map(Op::Wait),
        1 => Just(Op::Crash),
        2 => prop::array::uniform4(prop::option::of(0..3_u32)).prop_map(Op::HoldBack),
        3 => Just(Op::Report),
    ];
    prop::collection::vec(op, 1..200)
}

proptest! {
    #[test]
    fn deliveries_are_those_of_the_model(
        config in configs(),
        rate in prop::option::of(rates()),
        concurrency in prop::option::of(0..5_u32),
        ops in ops(),
    ) {
        let mut world = World::new(config, TenantLimits { rate, concurrency });
        ops.iter().for_each(|op| world.run(op));
    }
}

/// Returns how many messages three partitions deliver together in the first ten seconds, if nobody acks.
fn delivered_by_three_partitions(config: QueueConfig) -> usize {
    let deliver = |partition| {
        let mut leader = Leader::new(config, 0);
        leader.log_end = 500;
        leader.share = Some(Share { partition, partitions: 3 });
        let at_time = |now_ms| {
            leader.now_ms = now_ms;
            match leader.ask(Command::Acquire { worker: worker(), max: 100, terms: Default::default() }) {
                Answer::Acquire(acquired) => acquired.leases.len(),
                other => panic!("{other:?}"),
            }
        };
        (0..=9_990).step_by(30).map(at_time).sum::<usize>()
    };
    (0..3).map(deliver).sum()
}

#[test]
fn a_change_of_a_rate_keeps_the_tokens_that_are_left() {
    let of_queue = |rate: &str| QueueConfig { rate: rate.parse().unwrap(), ..QueueConfig::default() };
    let of_tenants = |rate: &str| QueueConfig { tenant_rate: rate.parse().unwrap(), ..QueueConfig::default() };
    for config in [&of_queue as &dyn Fn(&str) -> QueueConfig, &of_tenants] {
        for (taken, rate, expected) in [
            (50, "1/h:50", 0),
            (50, "1/h:10", 0),
            (50, "9/s:99", 0),
            (30, "1/h:50", 20),
            (30, "1/h:10", 10),
            (0, "1/h:70", 70),
        ] {
            let mut leader = Leader::new(config("60/m:50"), 0);
            leader.log_end = 500;
            let acquire = |leader: &mut Leader, max| match leader.ask(Command::Acquire {
                worker: worker(),
                max,
                terms: Default::default(),
            }) {
                Answer::Acquire(acquired) => acquired.leases.len(),
                other => panic!("{other:?}"),
            };
            if taken > 0 {
                assert_eq!(acquire(&mut leader, taken), taken);
            }
            leader.ask(Command::Configure { config: Box::new(config(rate)) });
            assert_eq!(acquire(&mut leader, 100), expected, "{rate} after {taken}");
        }
    }
}

#[test]
fn partitions_share_the_limits_of_the_queue() {
    let rate = "100/s".parse().unwrap();
    assert_eq!(delivered_by_three_partitions(QueueConfig { rate, ..QueueConfig::default() }), 999 + 10);
    assert_eq!(delivered_by_three_partitions(QueueConfig { concurrency: 8, ..QueueConfig::default() }), 8);
}

#[test]
fn a_queue_is_selective_only_for_a_while_after_the_last_request_with_a_selector() {
    let mut leader = Leader::new(QueueConfig::default(), 0);
    leader.log_end = 5;
    let is_selective = |leader: &mut Leader| leader.with_leases(LeaseTable::report_usage).is_selective;
    assert!(!is_selective(&mut leader));
    let messages = vec![Message::plain(offset(3))];
    leader.ask(Command::AcquireAmong { worker: worker(), max: 1, terms: Default::default(), messages });
    leader.now_ms += SELECTOR_VALID_MS - 1;
    assert!(is_selective(&mut leader));
    leader.now_ms += 1;
    assert!(!is_selective(&mut leader));
}
