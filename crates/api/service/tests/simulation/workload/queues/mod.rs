//! Queue groups: workers that share the messages of the first partition of each topic, and for each queue group an
//! operator. The operator creates the queue group on new partitions, sometimes makes changes, and checks in the end
//! that every message is done or dead.
//!
//! The workload only checks what an invariant cannot see: that all messages are settled in the end.

mod meddling;
mod operator;
mod worker;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use highwater_groups::queue::{AckToken, Answer, Backoff, Command, GroupId, Order, QueueConfig};
use highwater_tests::history::queue::Queue;
use highwater_types::ErrorCode;
use tokio::task::spawn_local;
use worker::Worker;

use super::{Busy, Clients, KnownTopic, Leaders, pause};
use crate::front::{Request, Response};
use crate::history::{Reply, named};

/// The number of workers of each queue group.
const WORKERS: [u64; 2] = [3, 2];

/// The duration of a lease in milliseconds: short, so that some leases expire.
pub const LEASE_MS: u64 = 1_500;

/// The longest duration of a lease with all extensions.
const LEASE_TOTAL_MS_MAX: u64 = 6_000;

/// The number of failed attempts after which a message is dead.
const ATTEMPTS_MAX: u32 = 3;

/// The number of other workers' tokens that are remembered for misuse.
const TOKENS_MAX: usize = 64;

/// A queue group, and whether all of its work is done. It works on the first partition of every topic: more would take
/// as much time as the rest of a run.
#[derive(Clone)]
pub(super) struct KnownQueues {
    number: u32,
    id: GroupId,
    config: QueueConfig,
    is_over: Rc<Cell<bool>>,
    /// The latest tokens of all workers.
    tokens: Rc<RefCell<VecDeque<(KnownTopic, AckToken)>>>,
}

impl KnownQueues {
    fn new(number: u32) -> Self {
        let id = GroupId::new(&format!("queue-{number}")).unwrap();
        // The first queue group delivers messages in any order, the second one keeps the order of each key.
        let (order, backoff) = match number {
            0 => (Order::None, Backoff::Fixed { pause_ms: 100 }),
            _ => (Order::Key, Backoff::None),
        };
        let config = QueueConfig {
            lease_ms: LEASE_MS,
            lease_total_ms_max: LEASE_TOTAL_MS_MAX,
            attempts_max: ATTEMPTS_MAX,
            backoff,
            order,
            look_ahead: 64,
            rate: "2000/s".parse().unwrap(),
            tenant_concurrency: 40,
            breaker: None,
            ..QueueConfig::default()
        };
        Self { number, id, config, is_over: Rc::default(), tokens: Rc::default() }
    }

    fn at(&self, topic: &KnownTopic) -> Queue {
        Queue { group: self.number, partition: named(topic.partition(0)) }
    }

    fn remember(&self, topic: &KnownTopic, token: AckToken) {
        let mut tokens = self.tokens.borrow_mut();
        if tokens.len() == TOKENS_MAX {
            tokens.pop_front();
        }
        tokens.push_back((topic.clone(), token));
    }

    /// Sends a command once.
    async fn ask(&self, leaders: &mut Leaders, topic: &KnownTopic, command: Command) -> Reply<Answer> {
        let (name, group) = (topic.name.clone(), self.id.clone());
        let request = Request::Queue { topic: name, partition: 0, group, command };
        match leaders.send(Some(topic.partition(0)), request).await {
            Some(Response::Queue(answer)) => Reply::Answer(answer),
            None | Some(Response::Refused { code: ErrorCode::OutcomeUnknown, .. }) => Reply::Unknown,
            // Trusts the answer that the command had no effect.
            Some(_) => Reply::NotDone,
        }
    }
}

/// Starts one of the two queue groups, sometimes both, with their workers.
pub fn run(clients: &Clients) {
    let chance = clients.dice().between(0..=4);
    let is_there = |number: u32| chance == 4 || chance % 2 == u64::from(number);
    for (number, workers) in (0..).zip(WORKERS).filter(|(number, _)| is_there(*number)) {
        let group = KnownQueues::new(number);
        spawn_local(operator::run(clients.clone(), group.clone(), Busy::new(&clients.in_groups)));
        for _ in 0..workers {
            spawn_local(work(clients.clone(), group.clone(), Busy::new(&clients.in_groups)));
        }
    }
}

/// Runs one worker after another.
async fn work(clients: Clients, group: KnownQueues, _busy: Busy) {
    let mut dice = clients.dice();
    while !group.is_over.get() {
        Worker::new(&clients, &group).live().await;
        pause(&mut dice, 20..=1_000).await;
    }
}
