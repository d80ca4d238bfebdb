//! Compares a queue that replaces waiting messages, and has a short look-ahead, to a model that sees the whole backlog.

use std::collections::BTreeMap;

use highwater_groups::queue::{
    AckToken, Answer, Command, Ending, KeyHash, Message, Order, Outcome, QueueConfig, Reason, Supply, WorkerId,
};
use highwater_types::Timestamp;
use proptest::prelude::*;

use crate::queue_leader::{Leader, offset, read};

const WITHIN_MS: u64 = 10_000;

fn config() -> QueueConfig {
    QueueConfig {
        replace_within_ms: WITHIN_MS,
        look_ahead: 4,
        lease_ms: 3_600_000,
        breaker: None,
        ..QueueConfig::default()
    }
}

fn worker() -> WorkerId {
    WorkerId::new("w").unwrap()
}

struct World {
    leader: Leader,
    log: Vec<Message>,
    leases: BTreeMap<u64, AckToken>,
}

impl World {
    fn new(config: QueueConfig) -> Self {
        Self { leader: Leader::new(config, 0), log: Vec::new(), leases: BTreeMap::new() }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_ms(self.leader.wall_ms)
    }

    fn produce(&mut self, key: Option<u64>, delay_ms: u64) -> u64 {
        let number = self.leader.log_end;
        let deliver_at = (delay_ms > 0).then(|| self.now().plus_ms(delay_ms));
        let key = key.map(|key| KeyHash::of(&key.to_le_bytes()));
        self.log.push(Message { key, timestamp: self.now(), deliver_at, ..Message::plain(offset(number)) });
        self.leader.log_end += 1;
        number
    }

    /// Makes one read, as a leader does between two requests.
    fn scan_once(&mut self) -> bool {
        let Some(decision) = self.leader.scan(|range| read(&self.log, range, |_| false)) else { return false };
        self.leader.propose(decision);
        true
    }

    fn settle_down(&mut self) {
        while self.scan_once() || self.leader.commit().is_some() {}
    }

    fn decide(&mut self, command: Command) -> Answer {
        let (_, decision) = self.leader.decide(command);
        let mut replies = self.leader.propose(decision);
        replies.extend(std::iter::from_fn(|| self.leader.commit()).flatten());
        replies.remove(0).answer
    }

    fn take_at_once(&mut self) -> Option<u64> {
        let answer = self.decide(Command::Acquire { worker: worker(), max: 1, terms: Default::default() });
        let Answer::Acquire(acquired) = answer else { panic!("{answer:?}") };
        let lease = acquired.leases.first()?;
        self.leases.insert(lease.token.offset.get(), lease.token);
        Some(lease.token.offset.get())
    }

    fn take(&mut self) -> Option<u64> {
        self.settle_down();
        self.take_at_once()
    }

    fn take_all(&mut self) -> Vec<u64> {
        std::iter::from_fn(|| self.take()).collect()
    }

    fn ack(&mut self, number: u64) {
        let token = self.leases.remove(&number).unwrap();
        self.decide(Command::Settle { worker: worker(), outcomes: vec![(token, Outcome::Ack)] });
    }

    fn wait(&mut self, ms: u64) {
        let until_ms = self.leader.now_ms + ms;
        loop {
            self.settle_down();
            let decision = self.leader.tick(until_ms);
            self.leader.propose(decision);
            if self.leader.now_ms >= until_ms {
                return self.settle_down();
            }
        }
    }

    fn crash(&mut self) {
        self.leases.clear();
        self.leader.crash();
    }

    fn replaced_by(&self, number: u64) -> Option<u64> {
        self.leader.queue().replaced_by(offset(number)).map(|by| by.get())
    }
}

#[test]
fn a_running_job_does_not_swallow_its_successor() {
    let mut world = World::new(QueueConfig { order: Order::Key, ..config() });
    world.produce(Some(1), 0);
    assert_eq!(world.take(), Some(0));
    (0..3).for_each(|_| _ = world.produce(Some(1), 0));
    assert_eq!(world.take(), None);
    world.ack(0);
    assert_eq!(world.take_all(), [3]);
    assert_eq!([0, 1, 2, 3].map(|number| world.replaced_by(number)), [None, Some(2), Some(3), None]);
}

#[test]
fn a_job_that_comes_back_after_its_successor_has_arrived_is_replaced_then() {
    let failure = Outcome::Fail { reason: Reason::new("down"), retry_after_ms: Some(3_600_000) };
    for outcome in [failure, Outcome::Release] {
        let mut world = World::new(QueueConfig { order: Order::Key, ..config() });
        world.produce(Some(1), 0);
        assert_eq!(world.take(), Some(0));
        world.produce(Some(1), 0);
        world.settle_down();
        world.decide(Command::Settle { worker: worker(), outcomes: vec![(world.leases[&0], outcome)] });
        assert_eq!(world.take_all(), [1]);
        assert_eq!(world.replaced_by(0), Some(1));
    }
}

#[test]
fn the_next_leader_replaces_a_job_whose_successor_is_finished() {
    let mut world = World::new(config());
    world.produce(Some(1), 0);
    assert_eq!(world.take(), Some(0));
    world.produce(Some(1), 0);
    assert_eq!(world.take(), Some(1));
    world.ack(1);
    // More replacements than a queue remembers.
    let last = (0..12_000).map(|_| world.produce(Some(2), 0)).max().unwrap();
    world.settle_down();
    assert_eq!(world.replaced_by(0), None);
    world.crash();
    assert_eq!(world.take_all(), [last]);
    assert_eq!(world.leader.queue().ending(offset(0)), Some(Ending::Cancelled));
}

#[test]
fn the_cap_does_not_keep_a_job_that_has_been_delivered() {
    for fails_first in [false, true] {
        let mut world = World::new(config());
        world.produce(Some(1), 0);
        assert_eq!(world.take(), Some(0));
        let failure = Outcome::Fail { reason: Reason::new("down"), retry_after_ms: Some(2 * WITHIN_MS) };
        let fail = || Command::Settle { worker: worker(), outcomes: vec![(world.leases[&0], failure.clone())] };
        let [early, late] = [fails_first.then(fail), (!fails_first).then(fail)];
        early.map(|command| world.decide(command));
        world.wait(WITHIN_MS);
        world.produce(Some(1), 0);
        assert_eq!(world.take(), Some(1));
        late.map(|command| world.decide(command));
        world.wait(3 * WITHIN_MS);
        assert_eq!(world.take(), None);
        assert_eq!(world.replaced_by(0), Some(1));
    }
}

#[test]
fn a_job_that_the_cap_has_kept_is_replaced_after_a_failure_under_any_leader() {
    for (changes_leader, is_successor_done) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut world = World::new(config());
        world.produce(Some(1), 0);
        world.wait(WITHIN_MS);
        world.produce(Some(1), if is_successor_done { 0 } else { 3_600_000 });
        assert_eq!(world.take(), Some(0));
        world.decide(Command::Settle { worker: worker(), outcomes: vec![(world.leases[&0], Outcome::Unsent)] });
        assert_eq!(world.take(), Some(0), "no worker has tried it");
        if is_successor_done {
            assert_eq!(world.take(), Some(1));
            world.ack(1);
        }
        if changes_leader {
            world.decide(Command::HandOver);
            world.leader.crash();
            world.settle_down();
        }
        let failure = Outcome::Fail { reason: Reason::new("down"), retry_after_ms: Some(1_000) };
        world.decide(Command::Settle { worker: worker(), outcomes: vec![(world.leases[&0], failure)] });
        world.wait(2_000);
        assert_eq!(world.take(), None, "{changes_leader}, {is_successor_done}");
        assert_eq!(world.replaced_by(0), Some(1));
    }
}

#[test]
fn a_job_is_replaced_whatever_becomes_of_its_successor() {
    let mut world = World::new(config());
    for number in 0..2 {
        world.produce(Some(1), 0);
        assert_eq!(world.take(), Some(number));
    }
    let reason = || Reason::new("down");
    for (number, outcome) in [(1, Outcome::Reject { reason: reason() }), (0, Outcome::Lost { reason: reason() })] {
        world.decide(Command::Settle { worker: worker(), outcomes: vec![(world.leases[&number], outcome)] });
    }
    world.wait(0);
    assert_eq!(world.take(), None);
    assert_eq!(world.replaced_by(0), Some(1));
}

#[test]
fn the_successor_of_an_ordered_message_does_not_wait_for_the_commit() {
    let mut world = World::new(QueueConfig { order: Order::Key, ..config() });
    world.produce(Some(1), 0);
    world.settle_down();
    world.produce(Some(1), 0);
    while world.scan_once() {}
    assert_eq!(world.take_at_once(), Some(1));
}

#[test]
fn a_key_that_never_rests_is_delivered_after_the_time_also_across_crashes() {
    let mut world = World::new(config());
    let mut delivered = Vec::new();
    for second in 0..30 {
        world.produce(Some(1), 3_000);
        world.wait(1_000);
        for number in world.take_all() {
            world.ack(number);
            delivered.push((second + 1, number));
        }
        if second % 4 == 3 {
            world.crash();
        }
    }
    assert_eq!(delivered, [(12, 9), (22, 19)]);
}

#[test]
fn a_new_leader_delivers_nothing_before_it_knows_the_keys_of_the_whole_backlog() {
    let mut world = World::new(config());
    (0..40_000).for_each(|number| _ = world.produce(Some(number % 20_000), 0));
    world.crash();
    let first = std::iter::from_fn(|| world.scan_once().then(|| world.take_at_once())).flatten().next();
    assert_eq!(first, Some(20_000));
    assert_eq!([0, 19_999].map(|number| world.replaced_by(number)), [None, Some(39_999)], "only the newest are known");
    assert_eq!(world.leader.queue().ending(offset(0)), Some(Ending::Cancelled));
}

#[test]
fn delayed_messages_on_disk_are_replaced() {
    let mut world = World::new(config());
    (0..5_000).for_each(|key| _ = world.produce(Some(key), 3_600_000));
    world.settle_down();
    assert!(world.leader.leases().delayed_on_disk().range_of(offset(4_999)).is_some());
    let newer = world.produce(Some(4_999), 0);
    assert_eq!(world.take_all(), [newer]);
    assert_eq!(world.replaced_by(4_999), Some(newer));
}

#[test]
fn the_setting_applies_to_a_backlog_and_ends_when_it_is_turned_off() {
    let mut world = World::new(QueueConfig { replace_within_ms: 0, ..config() });
    (0..10).for_each(|_| _ = world.produce(Some(1), 0));
    assert_eq!(world.take(), Some(0));
    world.decide(Command::Configure { config: Box::new(config()) });
    assert_eq!(world.take_all(), [9]);
    world.decide(Command::Configure { config: Box::new(QueueConfig { replace_within_ms: 0, ..config() }) });
    (0..2).for_each(|_| _ = world.produce(Some(1), 0));
    assert_eq!(world.take_all(), [10, 11]);
}

#[test]
fn without_memory_the_index_stays_small_and_no_message_is_lost() {
    let mut world = World::new(config());
    world.leader.memory = Supply::Exhausted;
    (0..5_000).for_each(|key| _ = world.produce(Some(key), 0));
    world.settle_down();
    assert!(world.leader.leases().bytes_with(0) < 5_000 * 16);
    world.leader.memory = Supply::Enough;
    assert_eq!(world.take_all().len(), 5_000);
}

#[derive(Clone, Debug)]
enum Op {
    Produce { key: Option<u64>, delay_ms: u64 },
    Take,
    Ack,
    Wait(u64),
    Crash,
}

fn op() -> impl Strategy<Value = Op> {
    let produce = (prop::option::weighted(0.8, 0..6u64), prop::sample::select(&[0, 0, 2_000]));
    prop_oneof![
        8 => produce.prop_map(|(key, delay_ms)| Op::Produce { key, delay_ms }),
        3 => Just(Op::Take),
        2 => Just(Op::Ack),
        2 => (1..6_000u64).prop_map(Op::Wait),
        1 => Just(Op::Crash),
    ]
}

/// The unfinished messages with their keys, and the time of the first one that each stands for.
#[derive(Default)]
struct Model {
    open: BTreeMap<u64, (Option<u64>, Timestamp)>,
    newest: BTreeMap<u64, u64>,
    replaced: BTreeMap<u64, u64>,
    /// The running jobs that have successors.
    outdated: BTreeMap<u64, u64>,
}

impl Model {
    fn add(&mut self, world: &World, number: u64, key: Option<u64>, mut since: Timestamp) {
        let earlier = key.and_then(|key| self.newest.insert(key, number));
        if let Some(running) = earlier.filter(|it| world.leases.contains_key(it)) {
            self.outdated.insert(running, number);
        } else if let Some(earlier) = earlier
            && let Some((_, first)) = self.open.get(&earlier).copied()
            && world.log[number as usize].timestamp.ms_since(first) < WITHIN_MS
        {
            self.open.remove(&earlier);
            self.replaced.insert(earlier, number);
            since = since.min(first);
        }
        self.open.insert(number, (key, since));
    }

    /// A job that was running waits again, and so can be replaced.
    fn crash(&mut self, world: &World) {
        self.newest.clear();
        for (number, (key, since)) in std::mem::take(&mut self.open) {
            self.add(world, number, key, since);
        }
        for (number, successor) in std::mem::take(&mut self.outdated) {
            self.open.remove(&number);
            self.replaced.insert(number, successor);
        }
    }
}

proptest! {
    #[test]
    fn exactly_the_waiting_messages_with_a_successor_in_time_are_replaced(ops in prop::collection::vec(op(), 1..120)) {
        let mut world = World::new(config());
        let mut model = Model::default();
        for op in ops {
            match op {
                Op::Produce { key, delay_ms } => {
                    let number = world.produce(key, delay_ms);
                    model.add(&world, number, key, world.now());
                }
                Op::Take => prop_assert!(world.take().is_none_or(|number| model.open.contains_key(&number))),
                Op::Ack => {
                    if let Some(number) = world.leases.keys().next().copied() {
                        world.ack(number);
                        model.open.remove(&number);
                        model.outdated.remove(&number);
                    }
                }
                Op::Wait(ms) => world.wait(ms),
                Op::Crash => {
                    world.crash();
                    world.wait(0);
                    model.crash(&world);
                }
            }
            world.settle_down();
        }
        for number in 0..world.leader.log_end {
            prop_assert_eq!(world.replaced_by(number), model.replaced.get(&number).copied(), "{}", number);
        }
        world.wait(2_000);
        world.take_all();
        prop_assert_eq!(world.leases.keys().collect::<Vec<_>>(), model.open.keys().collect::<Vec<_>>());
    }
}
