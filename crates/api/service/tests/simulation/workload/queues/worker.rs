//! One life of a worker: it requests messages, holds them for a while, and settles them. Misbehaviour is in `meddling`.

use highwater_groups::queue::{AckToken, Answer, Command, Outcome, Reason, WorkerId};
use highwater_tests::Dice;
use highwater_types::Offset;

use super::{KnownQueues, LEASE_MS};
use crate::history::{Call, Reply};
use crate::trace::note;
use crate::translation;
use crate::workload::{Clients, KnownTopic, Leaders, pause};

/// The number of its own tokens that a worker remembers.
const OWN_TOKENS_MAX: usize = 16;

/// The number of attempts to settle messages while no node accepts the request.
const TRIES: usize = 3;

/// Returns whether the message with this offset always fails, so that every queue group has some dead messages.
fn is_poison(offset: Offset) -> bool {
    offset.get() % 41 == 5
}

pub(super) struct Worker {
    pub clients: Clients,
    pub group: KnownQueues,
    pub leaders: Leaders,
    pub dice: Dice,
    number: u32,
    id: WorkerId,
    /// The tokens of leases that it has settled or abandoned.
    pub old: Vec<(KnownTopic, AckToken)>,
}

/// The worker died without settling its messages.
struct Died;

impl Worker {
    pub fn new(clients: &Clients, group: &KnownQueues) -> Self {
        let number = clients.number();
        Self {
            leaders: Leaders::new(clients),
            dice: clients.dice(),
            number,
            id: WorkerId::new(&format!("worker-{number}")).unwrap(),
            old: Vec::new(),
            clients: clients.clone(),
            group: group.clone(),
        }
    }

    /// Runs until the worker dies or everything is done.
    pub async fn live(&mut self) {
        while !self.group.is_over.get() {
            let topics = self.clients.topics.borrow().clone();
            let topic = if topics.is_empty() { None } else { Some(self.dice.pick(&topics)) };
            let tokens = match topic {
                Some(topic) => self.acquire(topic).await,
                None => Vec::new(),
            };
            let is_idle = tokens.is_empty();
            if let Some(topic) = topic
                && self.work(topic, tokens).await.is_err()
            {
                note!("worker {} dies", self.number);
                return;
            }
            if !self.clients.is_ending.get() {
                self.meddle().await;
            }
            pause(&mut self.dice, if is_idle { 50..=400 } else { 20..=200 }).await;
        }
    }

    async fn acquire(&mut self, topic: &KnownTopic) -> Vec<AckToken> {
        let max = if self.clients.is_ending.get() { 100 } else { self.dice.between(1..=30) };
        let op = self.clients.history.invoke(Call::Acquire { queue: self.group.at(topic), worker: self.number });
        let command =
            Command::Acquire { worker: self.id.clone(), max: usize::try_from(max).unwrap(), terms: Default::default() };
        let Reply::Answer(Answer::Acquire(acquired)) = self.group.ask(&mut self.leaders, topic, command).await else {
            return Vec::new();
        };
        self.clients.history.done(op, translation::leased(&acquired));
        acquired.leases.into_iter().map(|lease| lease.token).collect()
    }

    /// Holds messages for a while, and settles them.
    async fn work(&mut self, topic: &KnownTopic, tokens: Vec<AckToken>) -> Result<(), Died> {
        if tokens.is_empty() {
            return Ok(());
        }
        let is_ending = self.clients.is_ending.get();
        self.group.remember(topic, *self.dice.pick(&tokens));
        match self.dice.between(0..=99) {
            0..=2 if !is_ending => return Err(Died),
            // Longer than the lease allows.
            3..=6 if !is_ending => pause(&mut self.dice, LEASE_MS - 200..=LEASE_MS + 1_000).await,
            7..=12 => {
                let lease_ms = self.dice.between(300..=2_500);
                let extended = tokens.iter().map(|token| (*token, Outcome::Extend { lease_ms })).collect();
                self.settle(topic, extended).await;
                pause(&mut self.dice, 1..=lease_ms).await;
            }
            _ => pause(&mut self.dice, 1..=120).await,
        }
        let outcomes: Vec<(AckToken, Outcome)> =
            tokens.iter().filter_map(|token| Some((*token, self.outcome(*token)?))).collect();
        self.settle(topic, outcomes).await;
        self.old.push((topic.clone(), *self.dice.pick(&tokens)));
        if self.old.len() > OWN_TOKENS_MAX {
            self.old.remove(0);
        }
        Ok(())
    }

    /// Returns the outcome of a message; `None` if the worker forgets it.
    fn outcome(&mut self, token: AckToken) -> Option<Outcome> {
        let reason = || Reason::new("it went wrong");
        if is_poison(token.offset) {
            let retry_after_ms = self.dice.percent(30).then(|| self.dice.between(0..=300));
            return Some(Outcome::Fail { reason: Reason::new("poison"), retry_after_ms });
        }
        let chance = self.dice.between(0..=199);
        Some(match chance {
            _ if self.clients.is_ending.get() => Outcome::Ack,
            0..=7 => Outcome::Fail { reason: reason(), retry_after_ms: None },
            8..=9 => Outcome::Fail { reason: reason(), retry_after_ms: Some(self.dice.between(0..=600)) },
            10..=19 => Outcome::Release,
            20..=21 => Outcome::Lost { reason: Reason::new("its connection ended") },
            22..=23 => Outcome::Reject { reason: reason() },
            24..=25 => return None,
            _ => Outcome::Ack,
        })
    }

    /// Settles messages, and retries until a node accepts the request.
    async fn settle(&mut self, topic: &KnownTopic, outcomes: Vec<(AckToken, Outcome)>) {
        for _ in 0..TRIES {
            if outcomes.is_empty() || !matches!(self.say(topic, outcomes.clone()).await, Reply::NotDone) {
                return;
            }
            pause(&mut self.dice, 5..=150).await;
        }
    }

    /// Sends a settle request once, with any tokens.
    pub async fn say(&mut self, topic: &KnownTopic, outcomes: Vec<(AckToken, Outcome)>) -> Reply<Answer> {
        let (queue, worker) = (self.group.at(topic), self.number);
        let call = Call::Settle { queue, worker, outcomes: translation::outcomes(&outcomes) };
        let op = self.clients.history.invoke(call);
        let command = Command::Settle { worker: self.id.clone(), outcomes };
        let reply = self.group.ask(&mut self.leaders, topic, command).await;
        self.clients.history.replied(op, &reply, |answer| match answer {
            Answer::Settle(Ok(results)) => Some(translation::settled(results)),
            other => {
                self.clients.history.object("workers_may_settle", format!("{queue}, worker {worker}: {other:?}"));
                None
            }
        });
        reply
    }
}
