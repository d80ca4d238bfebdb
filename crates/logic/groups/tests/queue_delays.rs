//! Delayed messages that wait on disk: they hold up nothing, cost few reads, and come once, in time and in order.

use highwater_groups::queue::{
    Answer, Command, Decision, Message, MessageState, Order, Outcome, QueueConfig, Scan, Stats, WorkerId,
};
use highwater_types::{Holes, Offset, OffsetRange, Timestamp};
use proptest::prelude::*;

use crate::queue_leader::{Leader, offset};

const DAY: i64 = 86_400_000;

/// A queue whose records are committed at once.
struct Rig {
    leader: Leader,
    /// The delivery time of each message.
    log: Vec<Option<i64>>,
    record_bytes: u64,
    /// A read that has begun, and whose result has not been offered.
    reading: Option<OffsetRange>,
    offsets_read: u64,
    acked: Vec<usize>,
}

impl Rig {
    fn new(config: QueueConfig, record_bytes: u64) -> Self {
        Self {
            leader: Leader::new(config, 0),
            log: Vec::new(),
            record_bytes,
            reading: None,
            offsets_read: 0,
            acked: Vec::new(),
        }
    }

    fn with_small_window() -> Self {
        Self::new(QueueConfig { entries_max: 4_000, look_ahead: 1_000, ..QueueConfig::default() }, 100)
    }

    fn produce(&mut self, delays: impl IntoIterator<Item = Option<i64>>) {
        self.log.extend(delays.into_iter().map(|delay| delay.map(|ms| self.leader.wall_ms + ms)));
        self.leader.log_end = self.log.len() as u64;
    }

    fn commit(&mut self, decision: Decision) -> Option<Answer> {
        let mut replies = self.leader.propose(decision);
        replies.extend(std::iter::from_fn(|| self.leader.commit()).flatten());
        replies.pop().map(|reply| reply.answer)
    }

    fn ask(&mut self, command: Command) -> Answer {
        let (_, decision) = self.leader.decide(command);
        self.commit(decision).unwrap()
    }

    fn record(&mut self) {
        let decision = self.leader.record_delays();
        self.commit(decision);
    }

    /// Ends the current read and begins the next. Returns whether there is one.
    fn read(&mut self) -> bool {
        if let Some(range) = self.reading {
            let message = |at| Message {
                deliver_at: self.log[at as usize].map(Timestamp::from_ms),
                ..Message::plain(offset(at))
            };
            let messages = (range.start.get()..range.end.get()).map(message).collect();
            let scan = Scan { range, messages, record_bytes: self.record_bytes, ..Scan::default() };
            let decision = self.leader.with_leases(|leases, queue, context| leases.offer(queue, &scan, context));
            assert_eq!(decision.records, []);
            self.offsets_read += range.len();
            if self.leader.leases().has_delays_to_record() {
                self.record();
            }
        }
        self.reading = self.leader.leases().next_scan(self.leader.queue(), &self.leader.context());
        self.reading.is_some()
    }

    /// Acks what is deliverable without a read, and returns whether there was anything.
    fn work(&mut self) -> bool {
        let worker = WorkerId::new("w").unwrap();
        let Answer::Acquire(got) =
            self.ask(Command::Acquire { worker: worker.clone(), max: 500, terms: Default::default() })
        else {
            panic!()
        };
        for at in got.leases.iter().map(|lease| lease.offset.get() as usize) {
            assert!(self.log[at] <= Some(self.leader.wall_ms), "{at} comes too early");
            self.acked.push(at);
        }
        self.ask(Command::Settle {
            worker,
            outcomes: got.leases.iter().map(|lease| (lease.token, Outcome::Ack)).collect(),
        });
        !got.leases.is_empty()
    }

    /// Works until the queue has nothing more, and checks that exactly the messages that are due have been acked.
    fn drain(&mut self) {
        while self.reading.is_some() | self.work() | self.read() {}
        let (mut acked, wall) = (self.acked.clone(), Some(self.leader.wall_ms));
        acked.sort_unstable();
        assert!(acked.iter().copied().eq((0..self.log.len()).filter(|at| self.log[*at] <= wall)), "{:?}", self.stats());
        assert_eq!((self.stats().delayed, self.stats().unseen), (self.log.len() - acked.len(), 0));
    }

    fn crash(&mut self) {
        self.leader.crash();
        (self.reading, self.offsets_read) = (None, 0);
    }

    fn stats(&self) -> Stats {
        self.leader.leases().stats(self.leader.queue(), &self.leader.context(), &Holes::default())
    }
}

fn scattered(number: i64) -> i64 {
    DAY + number * 982_451_653 % DAY
}

#[test]
fn delayed_messages_between_acked_ones_fill_no_window_and_a_new_leader_reads_few_of_them() {
    let mut rig = Rig::with_small_window();
    rig.produce((0..300_000).map(|number| (number % 2 == 0).then(|| scattered(number))));
    rig.drain();
    assert!(rig.leader.image.to_bytes().len() < 3 * 150_000);
    rig.crash();
    rig.produce([None]);
    rig.drain();
    assert!(rig.offsets_read < 40_000, "{}", rig.offsets_read);
    assert!(matches!(
        rig.leader.leases().state_of(rig.leader.queue(), offset(100_000), &rig.leader.context()),
        MessageState::Delayed { .. }
    ));

    (rig.leader.wall_ms, rig.offsets_read) = (DAY + 5_000, 0);
    rig.drain();
    let due = rig.acked.len() as u64 - 150_001;
    assert!(due > 0 && rig.offsets_read <= due * 1_024, "{} offsets were read for {due} messages", rig.offsets_read);
}

#[test]
fn messages_that_are_all_due_at_once_take_no_more_memory_than_a_backlog() {
    let mut rig = Rig::with_small_window();
    rig.produce(vec![Some(DAY); 50_000]);
    rig.drain();
    rig.leader.wall_ms = DAY;
    rig.ask(Command::Resume);
    while rig.read() {}
    let Stats { ready, unseen, delayed, .. } = rig.stats();
    assert!(ready <= 4_000 && (ready as u64 + unseen, delayed) == (50_000, 0), "{:?}", rig.stats());
    rig.drain();
    assert!(rig.acked.is_sorted());
    assert_eq!(rig.leader.queue().delayed_spans().count(), 0);
}

#[test]
fn a_purge_takes_all_of_them_in_steps() {
    let mut rig = Rig::with_small_window();
    rig.produce((0..240_000).map(|number| (number % 2 == 0).then_some(DAY)));
    rig.drain();
    for expected in [(50_000, true), (50_000, true), (20_000, false)] {
        let Answer::Purge(moved) = rig.ask(Command::Purge { end: Offset::MAX, holes: Holes::default() }) else {
            panic!()
        };
        assert_eq!((moved.messages, moved.has_more), expected);
    }
    assert_eq!((rig.stats().delayed, rig.leader.leases().delayed_spans().count()), (0, 0));
}

#[test]
fn a_queue_group_that_begins_again_inherits_no_span() {
    let mut rig = Rig::with_small_window();
    rig.produce((0..5_000).map(|number| (number % 2 == 0).then_some(DAY)));
    rig.drain();
    let _in_flight = rig.leader.decide(Command::Restart { start: Offset::ZERO, delivered_below: None });
    assert_eq!(rig.leader.record_delays().records, []);
}

proptest! {
    #[test]
    fn none_overtakes_an_older_one_that_is_due_no_later(
        entries_max in 1..24_usize,
        look_ahead in 1..12_usize,
        ops in prop::collection::vec((0..20, 0..30_i64), 1..300),
    ) {
        let mut rig = Rig::new(QueueConfig { order: Order::Partition, entries_max, look_ahead, ..QueueConfig::default() }, 70_000);
        for (op, number) in ops {
            match op {
                0..4 => rig.produce([Some(number), Some(10)]),
                4 => rig.produce([None]),
                5..8 => rig.leader.wall_ms += number / 5,
                8..12 => _ = rig.work(),
                12..17 => _ = rig.read(),
                17 => rig.record(),
                18 if number < 15 => rig.crash(),
                _ if number < 8 => rig.drain(),
                _ => {}
            }
        }
        rig.leader.wall_ms += 30;
        rig.drain();
        for (place, later) in rig.acked.iter().enumerate().filter(|(_, at)| rig.log[**at].is_some()) {
            let first = rig.acked[..place].iter().find(|first| *first > later && rig.log[**first] >= rig.log[*later]);
            prop_assert_eq!(first, None, "it came before {}", later);
        }
    }
}
