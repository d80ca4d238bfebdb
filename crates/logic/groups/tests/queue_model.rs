//! Checks invariants of one queue under random workers, operators and crashes of its leader:
//!
//! - A leader never leases a message to two workers, nor two messages of one key; no cap or concurrency is exceeded.
//! - A message whose ack was confirmed is not leased again unless it is replayed; only the token of a valid lease has an effect.
//! - Each recorded failure adds one attempt, except that of a probe. Only a redrive resets them; a crash does not.
//! - Leases survive a planned change of leader, but a lease whose end anybody has learned of never comes back.
//! - Only a message that was acked reads as acked.
//! - No message is leased before its delivery time, after its time to live, or while the queue group is paused.
//! - An unreadable message is dead and blocks no other; each message is counted once, also after a crash.
//! - All this holds when the log loses its finished messages, and for delayed messages that wait on disk.
//! - Every message ends acked, dropped, dead, or deleted by retention, and the counts add up.
//!
//! The submodules have the operations of workers, and the invariants of transactions and annotations.

mod transactions;
mod workers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use self::transactions::Reservations;
use crate::queue_leader::{Leader, offset, read};
use crate::queue_ops::{Op, config, is_unreadable, ops, outcome};
use bytes::Bytes;
use highwater_groups::queue::{
    AckToken, Answer, Change, Command, Decision, Ending, Entry, KeyHash, Message, Moment, Order, Priority, QueueConfig,
    QueueRecord, Reply, Settled, Tenant, Ticket, WorkerId,
};
use highwater_types::{Holes, Offset, OffsetRange, Timestamp};
use proptest::prelude::*;

/// A lease as its worker sees it.
#[derive(Clone, Debug)]
struct Lease {
    token: AckToken,
    worker: usize,
    deadline: Moment,
}

#[derive(Default)]
struct World {
    leader: Leader,
    order: Order,
    log: Vec<Message>,
    log_start: u64,
    /// Every token of every lease.
    tokens: Vec<AckToken>,
    /// The leases that have not ended.
    leases: BTreeMap<Offset, Lease>,
    /// The tokens of each settle request that waits for its answer, and whether their messages were finished already.
    settling: BTreeMap<Ticket, Vec<(AckToken, bool)>>,
    confirmed: BTreeSet<Offset>,
    /// The messages whose records the image retains.
    retained: BTreeSet<Offset>,
    /// The failed attempts, counted from the records alone.
    attempts: BTreeMap<Offset, u32>,
    /// The latest time that the wall clock has shown.
    latest_ms: i64,
    /// The messages that were ever leased as a probe, and the one that is a probe now.
    probes: (BTreeSet<Offset>, Option<AckToken>),
    endings: BTreeMap<Offset, Ending>,
    /// The messages that were ever asked to be replayed, whose records stay as in a topic that keeps its history.
    history: BTreeSet<Offset>,
    /// The number of messages that were replayed, and so finish more than once.
    replayed: u64,
    /// The leases in the image, and those in records that are in flight.
    handed: (Option<Handed>, VecDeque<Handed>),
    reservations: Reservations,
    /// The annotations of unfinished messages, from the records alone.
    annotations: BTreeMap<Offset, Bytes>,
}

/// Leases as they were at a time of the monotonic clock and of the wall clock.
type Handed = (BTreeMap<Offset, Lease>, u64, i64);

fn worker_id(worker: usize) -> WorkerId {
    WorkerId::new(&format!("w{worker}")).unwrap()
}

impl World {
    fn new(order: Order, number: usize) -> Self {
        let latest_ms = 1_000_000;
        let leader = Leader::new(config(order, number), latest_ms);
        Self { leader, order, latest_ms, ..Self::default() }
    }

    fn send(&mut self, command: Command) {
        let (_, decision) = self.leader.decide(command);
        self.take(decision);
    }

    fn take(&mut self, decision: Decision) {
        let is_handover = |record: &QueueRecord| matches!(record.change, Change::HandedOver { handover: Some(_) });
        if decision.records.iter().any(is_handover) {
            self.handed.1.push_back((self.leases.clone(), self.leader.now_ms, self.leader.wall_ms));
        }
        let may_come_back = self.handed.0.is_some() || !self.handed.1.is_empty();
        assert!(decision.now.is_empty() || !may_come_back, "an answer does not wait for the withdrawal of leases");
        let replies = self.leader.propose(decision);
        self.check_replies(replies);
    }

    fn check_replies(&mut self, replies: Vec<Reply>) {
        for Reply { to, answer } in replies {
            let Answer::Settle(Ok(results)) = answer else { continue };
            let tokens = self.settling.remove(&to).unwrap();
            for ((token, was_done), _) in tokens.iter().zip(results).filter(|(_, result)| is_ack(result)) {
                // The answer to a repeated ack may wait behind the record of a replay.
                if *was_done && self.leader.queue().entry(token.offset).is_some_and(|entry| entry.is_replayed) {
                    continue;
                }
                self.confirmed.insert(token.offset);
                assert!(self.leader.queue().is_done(token.offset), "confirmed but not recorded");
            }
        }
    }

    fn run(&mut self, op: Op) {
        let pick = |pick: u64, end: u64| offset(pick % (end + 2));
        match op {
            Op::Produce { count, key, priority, tenant, in_ms, ttl_ms } => {
                let after = |ms: i64| Timestamp::from_ms(self.leader.wall_ms + ms);
                for number in 0..count {
                    self.log.push(Message {
                        offset: offset(self.leader.log_end + number),
                        key: (key > 0).then(|| KeyHash::new(key)),
                        priority: Priority::new(priority),
                        tenant: Tenant::new(tenant),
                        timestamp: after(0),
                        deliver_at: in_ms.map(after),
                        expires_at: ttl_ms.map(after),
                        ..Message::plain(offset(0))
                    });
                }
                self.leader.log_end += count;
            }
            Op::Acquire { worker, max } => self.acquire(worker, max),
            Op::AcquireAmong { worker, max, picks } => self.acquire_among(worker, max, &picks),
            Op::Transact { worker, decides, stray } => self.transact(worker, decides, stray),
            Op::EndReservation { pick, is_commit } => self.end_reservation(pick, is_commit),
            Op::Annotate { pick: number } => self.annotate(pick(number, self.leader.log_end)),
            Op::Settle { worker, picks } => {
                if !self.tokens.is_empty() {
                    let token = |(pick, number)| (self.tokens[pick % self.tokens.len()], outcome(number));
                    self.settle(worker, picks.into_iter().map(token).collect());
                }
            }
            Op::Work { worker, outcome: number } => {
                let mine = self.leases.values().filter(|lease| lease.worker == worker).map(|lease| lease.token);
                self.settle(worker, mine.take(3).map(|token| (token, outcome(number))).collect());
            }
            Op::Reschedule { pick: number, in_ms } => {
                let deliver_at = Timestamp::from_ms(self.leader.wall_ms + in_ms);
                self.send(Command::Reschedule { offset: pick(number, self.leader.log_end), deliver_at });
            }
            Op::Cancel { pick: number, ends_lease } => self.cancel(pick(number, self.leader.log_end), ends_lease),
            Op::Send(command) => self.send(command),
            Op::Retain { by } => self.retain(by),
            Op::Trim { by } => {
                self.log_start = (self.log_start + by).min(self.leader.log_end);
                self.send(Command::Trim { start: offset(self.log_start), cause: Default::default() });
            }
            Op::Configure(number) => self.send(Command::Configure { config: Box::new(config(self.order, number)) }),
            Op::Wait(ms) => self.wait(ms),
            Op::Wall(ms) => {
                self.leader.wall_ms += ms;
                self.latest_ms = self.latest_ms.max(self.leader.wall_ms);
            }
            Op::CommitLog(count) => (0..count).for_each(|_| self.commit()),
            Op::Carry => {
                self.log.retain(|it| !self.leader.queue().is_done(it.offset) || self.history.contains(&it.offset))
            }
            Op::Replay { from, count } => self.replay(from.max(self.log_start)..from + count),
            Op::RecordDelays => {
                let decision = self.leader.record_delays();
                self.take(decision);
            }
            Op::Crash => self.crash(),
            Op::HandOver { succeeds } => {
                self.send(Command::HandOver);
                if succeeds {
                    self.commit_all();
                    self.crash();
                }
            }
        }
    }

    fn retain(&mut self, by: u64) {
        let open = self.leader.queue().unfinished_in_log(offset((self.log_start + by).min(self.leader.log_end)));
        let records = open.map(|range| (range.start, Bytes::from_static(b"its record"))).collect();
        self.send(Command::Retain { records });
    }

    fn cancel(&mut self, offset: Offset, ends_lease: bool) {
        if ends_lease {
            self.leases.remove(&offset);
        }
        self.send(Command::Cancel { offset, ends_lease });
    }

    fn replay(&mut self, range: std::ops::Range<u64>) {
        let readable =
            self.log.iter().filter(|message| range.contains(&message.offset.get()) && !is_unreadable(message));
        let offsets: Vec<Offset> = readable.map(|message| message.offset).collect();
        self.history.extend(&offsets);
        self.send(Command::Replay { offsets });
    }

    fn scan(&mut self) {
        for _ in 0..1_000 {
            let Some(decision) = self.leader.scan(|range| read(&self.log, range, is_unreadable)) else { return };
            let is_death = |record: &QueueRecord| matches!(record.change, Change::Died { .. });
            assert!(decision.records.iter().all(is_death), "an offset was taken for absent");
            self.take(decision);
        }
        panic!("the queue never stops scanning");
    }

    fn wait(&mut self, ms: u64) {
        let until = self.leader.now_ms + ms;
        for round in 0.. {
            let decision = self.leader.tick(until);
            self.latest_ms = self.latest_ms.max(self.leader.wall_ms);
            self.take(decision);
            if self.leader.now_ms == until {
                return;
            }
            assert!(round < 10_000, "a deadline is due repeatedly");
        }
    }

    fn commit(&mut self) {
        let Some(records) = self.leader.next_records() else { return };
        self.end_leases();
        for record in &records {
            self.model(&record.change);
            self.model_transactions(&record.change);
        }
        let replies = self.leader.commit().unwrap();
        self.leader.check_replay(&records);
        self.check_replies(replies);
        self.check_image();
    }

    /// Applies a record to a simple model.
    fn model(&mut self, change: &Change) {
        let queue = self.leader.queue();
        match change {
            Change::Failed { offset, attempts, .. } | Change::Died { offset, attempts, attempt: Some(_), .. }
                if !queue.is_done(*offset) =>
            {
                let before = self.attempts.insert(*offset, *attempts).unwrap_or(0);
                assert!(*attempts == before + 1 || *attempts == before && self.probes.0.contains(offset), "{offset}");
            }
            Change::Paused { .. } => self.probes.1 = None,
            Change::HandedOver { handover } => {
                self.handed.0 = handover.as_ref().and_then(|_| self.handed.1.pop_front())
            }
            Change::Redriven { ranges, .. } => {
                let dead = ranges.iter().flat_map(|range| queue.dead(*range)).map(|(offset, _)| offset);
                self.attempts.extend(dead.map(|offset| (offset, 0)));
            }
            Change::Replayed { ranges, .. } => {
                for at in ranges.iter().flat_map(|range| range.start.get()..range.end.get()).map(offset) {
                    assert!(self.endings.remove(&at).is_some(), "{at} was not finished");
                    self.confirmed.remove(&at);
                    self.attempts.remove(&at);
                    self.replayed += 1;
                }
            }
            Change::Retained { offset, .. } if !queue.is_done(*offset) => drop(self.retained.insert(*offset)),
            Change::Acked { ranges } | Change::Dropped { ranges, .. } => {
                self.retained.retain(|offset| !ranges.iter().any(|range| range.contains(*offset)));
            }
            _ => {}
        }
        let (ending, ranges) = match change {
            Change::Acked { ranges } => (Ending::Acked, ranges.clone()),
            Change::Dropped { cause, ranges } => ((*cause).into(), ranges.clone()),
            Change::Trimmed { start, .. } => (Ending::Trimmed, vec![OffsetRange::new(Offset::ZERO, *start)]),
            _ => (Ending::Unknown, Vec::new()),
        };
        let ended = ranges.iter().flat_map(|range| range.start.get()..range.end.get()).map(offset);
        for at in ended.filter(|at| !self.retained.contains(at)) {
            self.endings.entry(at).or_insert(ending);
        }
        if let Change::Dropped { ranges, .. } | Change::Redriven { ranges, .. } = change {
            let is_moved = |offset: &Offset| ranges.iter().any(|range| range.contains(*offset));
            assert!(!self.leases.keys().any(is_moved), "a leased message was moved");
        }
        // No worker has a message that retention deleted.
        if let Change::Trimmed { start, .. } = change {
            self.leases.retain(|offset, _| offset >= start || self.retained.contains(offset));
        }
    }

    fn check_image(&self) {
        let queue = self.leader.queue();
        let everything = OffsetRange::new(Offset::ZERO, Offset::MAX);
        for (offset, entry) in queue.entries(everything) {
            assert!(!queue.is_done(offset));
            assert_eq!(entry.attempts, self.attempts.get(&offset).copied().unwrap_or(0), "{offset}");
            assert!(entry.journal.iter().zip(1..).all(|(attempt, number)| attempt.number == number));
        }
        let is_retained = |offset: &Offset| queue.retained(*offset).is_some() && !queue.is_done(*offset);
        assert!(self.retained.iter().all(is_retained), "a retained message is lost");
        for at in (0..self.leader.log_end).map(offset) {
            assert_eq!(queue.ending(at), self.endings.get(&at).copied(), "{at}");
        }
        self.check_transactions();
        assert_eq!(queue.dead(everything).count(), queue.dead_count());
        let open = queue.first_open();
        assert!(!queue.is_done(open) && !queue.entry(open).is_some_and(Entry::is_dead));
        let stats = self.leader.leases().stats(queue, &self.leader.context(), &Holes::default());
        let done = queue.start().get() + queue.done().iter().map(|range| range.len()).sum::<u64>();
        assert_eq!(stats.acked + stats.dropped + stats.trimmed, done + self.replayed);
        if self.leader.next_records().is_none() {
            let seen = stats.ready + stats.blocked + stats.delayed + stats.resting + stats.leased + stats.settling;
            let all = done + (seen + stats.dead) as u64 + stats.unseen;
            assert_eq!(all, self.leader.log_end, "each message is counted once: {stats:?}");
        }
    }

    fn crash(&mut self) {
        self.settling.clear();
        self.reservations.forget_uncommitted();
        (self.handed.1, self.probes.1) = (VecDeque::new(), None);
        let _ = self.leader.crash();
        let (leases, then_ms, then_wall_ms) = self.handed.0.clone().unwrap_or_default();
        let passed_ms = u64::try_from(self.leader.wall_ms - then_wall_ms).unwrap_or(0);
        let restored = |(at, lease): (Offset, Lease)| {
            let left_ms = lease.deadline.get().saturating_sub(then_ms + passed_ms);
            let deadline = Moment::new(self.leader.now_ms + left_ms);
            let behind_ms = u64::try_from(then_wall_ms - self.leader.wall_ms).unwrap_or(0);
            (left_ms > behind_ms && !self.leader.queue().is_done(at)).then_some((at, Lease { deadline, ..lease }))
        };
        self.leases = leases.into_iter().filter_map(restored).collect();
        let stats = self.leader.leases().stats(self.leader.queue(), &self.leader.context(), &Holes::default());
        assert_eq!(stats.leased, self.leases.len(), "the new leader has other leases");
        self.check_image();
    }

    fn commit_all(&mut self) {
        while self.leader.next_records().is_some() {
            self.commit();
        }
    }

    /// Ends the faults and checks that every message is settled.
    fn finish(&mut self) {
        self.commit_all();
        self.end_all_reservations();
        let all = QueueConfig { dead_max: 100_000, breaker: None, ..config(self.order, 0) };
        self.send(Command::Configure { config: Box::new(all) });
        self.send(Command::Resume);
        self.commit_all();
        for round in 0.. {
            let queue = self.leader.queue();
            let mut open = (0..self.leader.log_end).map(offset).filter(|offset| !queue.is_done(*offset));
            if open.all(|offset| queue.entry(offset).is_some_and(Entry::is_dead)) {
                break;
            }
            let first = self.leader.leases().peek(Offset::ZERO, 5, &self.leader.context());
            assert!(round < 1_000, "the queue is stuck: {first:?}");
            self.acquire(0, 5);
            self.run(Op::Work { worker: 0, outcome: 0 });
            self.wait(100);
            self.commit_all();
        }
        self.check_image();
        let stats = self.leader.leases().stats(self.leader.queue(), &self.leader.context(), &Holes::default());
        assert_eq!(
            (stats.ready, stats.blocked, stats.delayed, stats.resting, stats.leased, stats.settling),
            Default::default()
        );
        assert_eq!(
            stats.acked + stats.dropped + stats.trimmed + stats.dead as u64,
            self.leader.log_end + self.replayed
        );
    }
}

fn is_ack<E>(result: &Result<Settled, E>) -> bool {
    matches!(result, Ok(Settled::Acked | Settled::AlreadyDone))
}

fn run(order: Order, number: usize, ops: Vec<Op>) {
    let mut world = World::new(order, number);
    ops.into_iter().for_each(|op| world.run(op));
    world.finish();
}

proptest! {
    #[test]
    fn without_an_order(number in 0..4_usize, ops in ops()) {
        run(Order::None, number, ops);
    }

    #[test]
    fn by_key(number in 0..4_usize, ops in ops()) {
        run(Order::Key, number, ops);
    }

    #[test]
    fn by_partition(number in 0..4_usize, ops in ops()) {
        run(Order::Partition, number, ops);
    }
}

fn produce(count: u64) -> Op {
    Op::Produce { count, key: 0, priority: 3, tenant: 0, in_ms: None, ttl_ms: None }
}

fn purge(end: u64) -> Op {
    Op::Send(Command::Purge { end: offset(end), holes: Holes::default() })
}

#[test]
fn a_purge_under_a_new_leader_does_not_hide_a_reserved_message() {
    let reserve = Op::Transact { worker: 0, decides: false, stray: None };
    let ops = vec![produce(1), Op::Acquire { worker: 0, max: 1 }, reserve, Op::CommitLog(1), Op::Crash, purge(1)];
    run(Order::None, 0, ops);
}

#[test]
fn a_message_is_replayed_once_although_a_second_purge_of_it_is_in_flight() {
    let replay = || Op::Replay { from: 0, count: 1 };
    run(Order::None, 0, vec![produce(1), purge(1), purge(1), Op::CommitLog(1), replay(), Op::CommitLog(1), replay()]);
}

#[test]
fn a_reserved_message_keeps_its_place_behind_one_that_has_become_due() {
    let delayed = Op::Produce { count: 1, key: 0, priority: 3, tenant: 0, in_ms: Some(1_500), ttl_ms: None };
    let acquire = || Op::Acquire { worker: 0, max: 1 };
    let reserve = Op::Transact { worker: 0, decides: false, stray: None };
    let mut ops = vec![delayed, produce(2), acquire(), reserve, Op::Wait(3_000), Op::CommitLog(3), Op::Crash];
    ops.extend([acquire(), Op::Work { worker: 0, outcome: 0 }, Op::CommitLog(3), acquire()]);
    run(Order::Partition, 1, ops);
}
