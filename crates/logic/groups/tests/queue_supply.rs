//! A queue without memory stops growing, and can still finish every message.

use highwater_groups::queue::{
    Acquired, Answer, Backoff, Command, Outcome, QueueConfig, Reason, Stall, Supply, WorkerId,
};
use highwater_types::{Offset, OffsetRange};

use crate::queue_leader::{Leader, offset};

const MESSAGES: u64 = 2_000;

fn with_supply(memory: Supply) -> Leader {
    let config = QueueConfig { attempts_max: 30, backoff: Backoff::None, breaker: None, ..QueueConfig::default() };
    let mut leader = Leader::new(config, 0);
    leader.log_end = MESSAGES;
    leader.memory = memory;
    leader
}

/// Gives one outcome to all messages that a worker gets.
fn work(leader: &mut Leader, outcome: &Outcome) -> Acquired {
    let worker = WorkerId::new("w").unwrap();
    let acquire = Command::Acquire { worker: worker.clone(), max: 1_000, terms: Default::default() };
    let Answer::Acquire(acquired) = leader.ask(acquire) else { panic!() };
    let outcomes = acquired.leases.iter().map(|lease| (lease.token, outcome.clone())).collect();
    leader.ask(Command::Settle { worker, outcomes });
    acquired
}

fn work_until_stalled(leader: &mut Leader, outcome: &Outcome) -> Option<Stall> {
    std::iter::repeat_with(|| work(leader, outcome)).find(|acquired| acquired.leases.is_empty())?.stall
}

fn failure() -> Outcome {
    Outcome::Fail { reason: Reason::new(&"x".repeat(500)), retry_after_ms: None }
}

#[test]
fn a_short_supply_limits_what_is_read_ahead() {
    let mut leader = with_supply(Supply::Short);
    assert_eq!(work(&mut leader, &Outcome::Ack).leases.len(), 256);
    work_until_stalled(&mut leader, &Outcome::Ack);
    assert_eq!(leader.queue().start(), offset(MESSAGES));
}

#[test]
fn retries_that_have_exhausted_the_supply_are_finished_by_the_next_leader() {
    let mut leader = with_supply(Supply::Enough);
    let empty = leader.queue().bytes();
    let failed = work(&mut leader, &failure()).leases.len();
    let full = leader.queue().bytes();
    assert!(full > failed * 500);

    leader.memory = Supply::Exhausted;
    leader.crash();
    assert_eq!(work(&mut leader, &failure()).leases.len(), Supply::ALLOWANCE);
    assert_eq!(leader.queue().entry(Offset::ZERO).unwrap().attempts, 2);
    assert_eq!(leader.queue().bytes(), full);
    work_until_stalled(&mut leader, &Outcome::Ack);
    assert_eq!(leader.queue().start(), offset(MESSAGES));
    assert_eq!(leader.queue().bytes(), empty);
}

#[test]
fn dead_messages_stop_a_queue_without_memory_and_none_is_lost() {
    let mut leader = with_supply(Supply::Exhausted);
    assert_eq!(work_until_stalled(&mut leader, &failure()), Some(Stall::DeadFull));
    assert!(leader.queue().bytes() + leader.leases().bytes_with(0) < 32 << 10);
    let dead = leader.queue().entry(Offset::ZERO).unwrap();
    assert!(dead.journal.iter().map(|attempt| attempt.number).eq([1, 30]));

    leader.ask(Command::Redrive { ranges: vec![OffsetRange::new(Offset::ZERO, Offset::MAX)] });
    work_until_stalled(&mut leader, &Outcome::Ack);
    assert_eq!(leader.queue().counts(), (MESSAGES, 0, 0));
}
