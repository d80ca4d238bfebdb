//! The task that writes to a partition; each partition has exactly one.
//!
//! Owns: the order in which batches enter the log, the check of idempotent producers, and the answers.
//! Never: writes to the log itself (the Raft group does), reads records, or holds more than its queue and the byte
//! permits allow.
//!
//! ```text
//!   queue ─► judge ─► reserve ─► submit ──► Raft group ──► committed, applied ─► answers, in order
//!             ▲  committed table + in flight                        │
//!             └─────────────────────────────────────────────────────┘
//! ```
//!
//! Invariants:
//! - A batch is judged against everything before it and proposed only for the leader epoch of that judgement. It shares
//!   a [`ProposalGuard`] with the batches in flight that the judgement relied on, so the judgement still holds when the
//!   batch is appended. Once a batch behind the guard is refused, the writer accepts nothing more until all of them are
//!   decided; then it judges new batches by the committed table.
//! - Batches that an idempotent producer sent behind a refused or undecided one are refused too, until that one arrives
//!   again (see `retries`).
//! - No batch waits for ever. A leader without contact to its peers answers batches in flight with "outcome unknown".
//! - Disk space is reserved before anything is proposed: a full disk is a definite refusal, never a failed append.

mod changes;
mod conditions;
mod election;
mod keys;
mod order;
mod receipts;
mod room;
mod transactions;

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use highwater_storage::log::APPEND_BYTES_MAX;
use highwater_storage::{EntryKind, Log, framed_bytes};
use highwater_types::batch::ValidBatch;
use highwater_types::limits::BATCH_BYTES_MAX;
use highwater_types::{Offset, ProducerId, Term};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

pub use self::conditions::{Conditions, FirstSequence};
use self::election::Election;
use self::room::Refusals;
pub use self::room::Room;
use super::error::AppendError;
use super::idempotency_keys::{Digest, ENTRY_BYTES, IdempotencyKey};
use super::in_flight::InFlightProducers;
use super::pending::{Answer, Pending, Placed};
use super::producers::{Place, Producers, SequenceError, Stamped};
use super::read::Reader;
use super::retries::Retries;
use super::seals::{SealState, Seals};
use super::space::{Space, Writes};
use super::state::{SharedKeys, SharedProducers};
use super::ticket::Reply;
use super::transactions::{Newest, SharedTransactions};
use crate::clock::Clock;
use crate::planted::{self, Site};
use crate::queues::SharedQueues;
use crate::raft::{
    Appended, Committed, InFlightProposals, Leadership, Proposal, ProposalGuard, ProposeError, ProposeTicket, Replica,
};
use crate::runtime::gather;
use crate::state_memory::Account;

/// The capacity of the writer's queue, and the most batches that it takes from the queue at once.
const QUEUE_BATCHES_MAX: usize = 256;

/// The most batches in flight. At this limit the writer stops taking batches, the queue fills, and producers wait.
const IN_FLIGHT_BATCHES_MAX: usize = 4_096;

/// The most bytes in flight. Everything in flight may end up in a single append, which the task of the Raft core writes
/// at once.
const IN_FLIGHT_BYTES_MAX: u64 = 128 * 1024 * 1024;
const _: () = assert!(IN_FLIGHT_BYTES_MAX + 2 * (BATCH_BYTES_MAX as u64) < APPEND_BYTES_MAX);

/// The interval at which the writer checks whether batches in flight can still be decided soon.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The pause after a refusal by the Raft group, for producers without sequence numbers. Batches that they sent behind
/// the refused one are still on the wire, and would be stored before it.
const UNNUMBERED_PAUSE: Duration = Duration::from_millis(100);

/// A batch in the writer's queue. It is boxed there, because even an empty queue holds the memory of 32 items.
pub(super) struct Append {
    pub(super) batch: ValidBatch,
    pub(super) reply: Reply,
    pub(super) on_append: Option<oneshot::Sender<Appended>>,
    pub(super) conditions: Conditions,
}

/// The writer's task.
pub(super) struct Writer {
    replica: Replica,
    log: Log,
    clock: Clock,
    leadership: watch::Receiver<Leadership>,
    /// True while leadership is being transferred. The writer then takes no batches until the new leader is known.
    writes_paused: watch::Receiver<bool>,
    /// The last values of these two.
    observed: (Leadership, bool),
    seals: Seals,
    /// The last value of theirs. The writer takes no batches while there is a seal.
    sealed: SealState,
    election: Election,
    producers: SharedProducers,
    keys: SharedKeys,
    queues: SharedQueues,
    memory: Account,
    transactions: SharedTransactions,
    queue: mpsc::Receiver<Box<Append>>,
    stop: CancellationToken,
    checks: Interval,
    /// The leadership for which `in_flight_producers` is valid.
    led: Leadership,
    /// The guard around all batches that were judged with `in_flight_producers`.
    guard: ProposalGuard,
    in_flight_producers: InFlightProducers,
    /// The idempotency keys in flight behind the same guard, with the numbers of their batches.
    in_flight_keys: HashMap<Digest, (IdempotencyKey, u64)>,
    /// The same for the beginnings and markers of transactions.
    in_flight_transactions: HashMap<ProducerId, (Newest, u64)>,
    /// The offset behind the batches in flight, if all of them have named their own.
    in_flight_end: Option<Offset>,
    /// The number of the batch in flight that has receipts.
    in_flight_receipts: Option<u64>,
    retries: Retries,
    /// The term in which this replica leads, and when it began.
    serves_since: Option<(Term, Instant)>,
    /// The time of the last refusal by the Raft group of a batch that had been accepted here.
    refused_at: Option<Instant>,
    pending: Pending<Reply>,
    in_flight: InFlightProposals<Identity>,
    space: Space,
    /// The number of batches in flight, from the oldest, that were answered as unknown but whose outcome is still
    /// awaited.
    given_up: usize,
}

/// The parts of an accepted batch that its proposal needs.
struct Accepted {
    proposal: Proposal,
    identity: Identity,
    bytes: u64,
}

/// What tells a repeat of a batch in flight, and the number of that batch.
#[derive(Clone, Copy, Default)]
struct Identity {
    stamped: Option<Stamped>,
    transaction_of: Option<ProducerId>,
    key: Option<IdempotencyKey>,
    number: u64,
}

impl Writer {
    /// Creates the task, and the queue through which it receives batches. It uses the same replica as `reader`.
    pub(super) fn new(
        reader: &Reader,
        clock: Clock,
        producers: SharedProducers,
        keys: SharedKeys,
        space: Space,
        seals: Seals,
    ) -> (Self, mpsc::Sender<Box<Append>>) {
        let mut checks = tokio::time::interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (sender, queue) = mpsc::channel(QUEUE_BATCHES_MAX);
        let writer = Self {
            leadership: reader.replica.leadership(),
            writes_paused: reader.replica.writes_paused(),
            observed: (Leadership::default(), false),
            seals,
            sealed: SealState::default(),
            election: Election::default(),
            replica: reader.replica.clone(),
            log: reader.log.clone(),
            clock,
            producers,
            keys,
            queues: reader.queues.clone(),
            memory: reader.memory.clone(),
            transactions: reader.transactions.clone(),
            queue,
            stop: reader.stop.clone(),
            checks,
            led: Leadership::default(),
            guard: ProposalGuard::default(),
            in_flight_producers: InFlightProducers::default(),
            in_flight_keys: HashMap::new(),
            in_flight_transactions: HashMap::new(),
            in_flight_end: None,
            in_flight_receipts: None,
            retries: Retries::default(),
            serves_since: None,
            refused_at: None,
            pending: Pending::default(),
            in_flight: InFlightProposals::default(),
            space,
            given_up: 0,
        };
        (writer, sender)
    }

    /// Runs until it is stopped, then waits until the batches in flight are decided. Batches still in the queue are
    /// refused.
    pub(super) async fn run(mut self) {
        let mut changed = self.observe();
        loop {
            let (mut taken, (led, is_paused)) = (Vec::new(), self.observed);
            let is_elected =
                !led.serves_writes && self.election.is_completing(led, self.replica.node(), self.clock.instant());
            let is_sealed = self.keeps_seal(led);
            let has_room = self.in_flight.len() < IN_FLIGHT_BATCHES_MAX && !is_paused && !is_elected && !is_sealed;
            let waits = self.in_flight.len() > self.given_up || is_elected || is_sealed;
            let has_keys = led.serves_writes && has_room && self.in_flight.is_empty() && self.keys.lock().is_large();
            tokio::select! {
                biased;
                (identity, outcome) = self.in_flight.next() => self.settle(identity, outcome),
                () = &mut changed => {
                    if self.stop.is_cancelled() {
                        break;
                    }
                    changed = self.observe();
                }
                count = self.queue.recv_many(&mut taken, QUEUE_BATCHES_MAX), if has_room => {
                    if count == 0 {
                        break;
                    }
                    gather(&mut self.queue, &mut taken, QUEUE_BATCHES_MAX).await;
                    self.propose_in_steps(taken).await;
                }
                _ = self.checks.tick(), if waits => self.give_up_if_timed_out(),
                () = keys::until_idle(), if has_keys => Box::pin(self.expire_keys()).await,
            }
        }
        self.queue.close();
        while let Some(append) = self.queue.recv().await {
            self.decide(append.reply, Err(AppendError::Stopped));
        }
        while self.in_flight.len() > self.given_up {
            self.wait_for_one().await;
        }
    }

    /// Judges batches in order and proposes the accepted ones.
    #[allow(clippy::vec_box, reason = "the queue holds boxes")]
    async fn propose(&mut self, taken: Vec<Box<Append>>) {
        let led = self.update_leadership();
        let refusals = self.refusal(led).map_or_else(|| self.make_room(&taken), Refusals::of_all);
        let mut accepted = Vec::with_capacity(taken.len());
        {
            let producers = self.producers.clone();
            let producers = producers.lock();
            for append in taken {
                let is_late = append.conditions.term.is_some_and(|term| term != led.term);
                let refusal = refusals.apply_to(&append).or(is_late.then_some(AppendError::NotLeader { leader: None }));
                let refusal = refusal.or_else(|| self.check_place(append.conditions.at, accepted.is_empty()));
                let refusal = refusal.or_else(|| self.check_receipts(append.conditions.receipts.as_deref()?));
                if let Some(append) = self.judge(&producers, *append, refusal.as_ref()) {
                    self.accept(&producers, append, &mut accepted);
                }
            }
        }
        self.submit(accepted).await;
        planted::pass(Site::Writer, self.replica.group());
    }

    async fn submit(&mut self, accepted: Vec<Accepted>) {
        let since = self.clock.instant();
        for Accepted { proposal, identity, bytes } in accepted {
            while self.in_flight.len() > self.given_up && self.in_flight.bytes() + bytes > IN_FLIGHT_BYTES_MAX {
                self.wait_for_one().await;
            }
            // The guard may have closed while this loop waited.
            let ticket = if self.guard.is_closed() {
                ProposeTicket::refused(ProposeError::NotLeader { leader: None })
            } else {
                self.replica.submit(proposal).await
            };
            self.in_flight.push(ticket, identity, bytes, since);
        }
    }

    /// Waits until a batch in flight is decided or given up.
    async fn wait_for_one(&mut self) {
        tokio::select! {
            biased;
            (identity, outcome) = self.in_flight.next() => self.settle(identity, outcome),
            _ = self.checks.tick() => self.give_up_if_timed_out(),
        }
    }
}

impl Writer {
    /// Returns the reason why nothing may be appended now.
    fn refusal(&mut self, led: Leadership) -> Option<AppendError> {
        let is_new_term = led.term != self.led.term;
        if is_new_term || (self.guard.is_closed() && self.in_flight.is_empty()) {
            self.in_flight_producers.clear();
            self.in_flight_keys.clear();
            self.in_flight_transactions.clear();
            self.in_flight_end = None;
            self.in_flight_receipts = None;
            self.guard = ProposalGuard::default();
        }
        self.led = led;
        if !led.serves_writes {
            return Some(AppendError::NotLeader { leader: led.other_leader() });
        }
        // This replica has become the leader since it took the batches, and has inherited a seal.
        if led != self.observed.0 && self.seals.state.borrow().is_sealed() {
            return Some(AppendError::NotLeader { leader: None });
        }
        self.guard.is_closed().then_some(AppendError::OutOfTurn)
    }

    /// Judges one batch. Returns it if it is to be proposed.
    fn judge(&mut self, producers: &Producers, append: Append, refusal: Option<&AppendError>) -> Option<Append> {
        let stamped = Stamped::of(append.batch.header());
        let is_transactional = append.batch.header().is_transactional;
        let earlier = match (stamped, append.conditions.key) {
            (Some(batch), _) if is_transactional && self.reuses_sequence(producers, batch) => {
                Err(SequenceError::Ended { producer: batch.stamp.id, first: batch.stamp.first_sequence }.into())
            }
            // After the guard has closed it is unknown what is stored, so even a repeat cannot be recognised.
            _ if !self.knows_in_flight() => Ok(None),
            (Some(stamped), _) => self.check_order(producers, stamped, append.conditions.first_sequence),
            (None, Some(key)) => self.check_key(key),
            (None, None) => Ok(None),
        };
        let earlier = match earlier {
            Ok(None) if refusal.is_none() && is_transactional => {
                self.check_transaction(&append).inspect_err(|_| self.expect_again(stamped))
            }
            earlier => earlier,
        };
        match earlier {
            Ok(Some(Place::InFlight(number))) => self.pending.repeat(append.reply, number),
            Ok(Some(Place::Stored(base_offset))) => {
                self.decide(append.reply, Ok(Placed { base_offset, duplicate: true }))
            }
            Err(error) => {
                // A batch behind a refused one gets the same reason, if that reason still applies.
                let same = refusal.filter(|_| error == AppendError::OutOfTurn);
                self.decide(append.reply, Err(same.cloned().unwrap_or(error)));
            }
            Ok(None) => {
                let paused = || (stamped.is_none() && self.is_unnumbered_paused()).then_some(AppendError::OutOfTurn);
                let Some(refusal) = refusal.cloned().or_else(paused) else { return Some(append) };
                self.expect_again(stamped);
                self.decide(append.reply, Err(refusal));
            }
        }
        None
    }

    /// Notes a batch as in flight, and adds its entries to those that are to be proposed.
    fn accept(&mut self, producers: &Producers, append: Append, accepted: &mut Vec<Accepted>) {
        let Append { batch, reply, on_append, conditions: Conditions { key, transaction, at, receipts, .. } } = append;
        self.in_flight_end = at.map(|at| at.saturating_add(u64::from(batch.header().last_offset_delta) + 1));
        accepted.extend(transaction.and_then(|transaction| self.accept_beginning(&transaction)));
        accepted.extend(key.map(|key| self.accept_key(key, batch.header().crc)));
        let has_receipts = receipts.is_some();
        accepted.extend(receipts.map(|receipts| self.accept_receipts(*receipts, batch.header().crc)));
        let (stamped, number) = (Stamped::of(batch.header()), self.pending.accept(reply));
        if has_receipts {
            self.in_flight_receipts = Some(number);
        }
        if let Some(stamped) = stamped {
            self.in_flight_producers.accept(producers, stamped, number);
        }
        self.in_flight_keys.extend(key.map(|key| (key.digest, (key, number))));
        let transaction_of = self.note_marker(&batch, number);
        let bytes = framed_bytes(batch.bytes().len());
        let (kind, payload, term) = (EntryKind::Data, batch.into_bytes(), Some(self.led.term));
        let proposal = Proposal { kind, payload, term, on_append, guard: Some(self.guard.clone()) };
        accepted.push(Accepted { proposal, identity: Identity { stamped, transaction_of, key, number }, bytes });
    }

    /// Accepts an entry that the writer itself puts before a batch.
    fn accept_own(&mut self, kind: EntryKind, payload: Bytes) -> Accepted {
        let identity = Identity { number: self.pending.accept(Reply::to_nobody()), ..Identity::default() };
        let (bytes, term, guard) = (framed_bytes(payload.len()), Some(self.led.term), Some(self.guard.clone()));
        Accepted { proposal: Proposal { kind, payload, term, on_append: None, guard }, identity, bytes }
    }

    /// Returns whether batches can be judged on the assumption that everything in flight gets stored.
    fn knows_in_flight(&self) -> bool {
        self.led.serves_writes && !self.guard.is_closed()
    }

    fn is_unnumbered_paused(&self) -> bool {
        self.refused_at.is_some_and(|at| self.clock.instant().duration_since(at) < UNNUMBERED_PAUSE)
    }

    /// Answers a batch that is not proposed, once the answers before it have left.
    fn decide(&mut self, reply: Reply, answer: Answer) {
        if let Some((reply, answer)) = self.pending.decide(reply, answer) {
            reply.give(answer, self.led.epoch);
        }
    }

    /// Settles the oldest batch in flight.
    fn settle(&mut self, identity: Identity, outcome: Result<Committed, ProposeError>) {
        self.space.claim(Writes::Records, self.in_flight.bytes());
        self.in_flight_receipts.take_if(|number| *number == identity.number);
        if let Some(key) = identity.key {
            self.settle_key(key, identity.number);
        }
        if let Some(producer) = identity.transaction_of {
            self.settle_transaction(producer, identity.number);
        }
        if self.given_up > 0 {
            // Already answered as unknown.
            self.given_up -= 1;
            return;
        }
        match outcome {
            Ok(Committed { id, base_offset }) => {
                if let Some(batch) = identity.stamped {
                    self.in_flight_producers.settle(batch.stamp.id, identity.number, base_offset);
                }
                self.pending.on_committed(base_offset, |reply, answer| reply.give(answer, id.term.into()));
            }
            Err(error) => {
                // Batches that were judged on the assumption that this one gets stored no longer hold.
                self.guard.close();
                self.refused_at = Some(self.clock.instant());
                self.expect_again(identity.stamped);
                let (error, epoch) = (self.explain(error), self.led.epoch);
                self.pending.on_failed(&error, |reply, answer| reply.give(answer, epoch));
            }
        }
    }

    /// Answers everything in flight as unknown when no decision can be expected soon.
    fn give_up_if_timed_out(&mut self) {
        let (now, is_in_touch) = (self.clock.instant(), self.replica.is_in_touch());
        let Some(waited) = self.in_flight.timed_out(self.given_up, now, is_in_touch) else { return };
        let batches = self.in_flight.len() - self.given_up;
        // The node's log says it once for all partitions: see `node::conditions`.
        tracing::debug!(partition = self.replica.group(), batches, ?waited, "no quorum responds; outcomes are unknown");
        self.guard.close();
        for batch in self.in_flight.values(self.given_up).filter_map(|identity| identity.stamped) {
            self.retries.expect(batch, now);
        }
        let epoch = self.led.epoch;
        while self.given_up < self.in_flight.len() {
            self.given_up += 1;
            self.pending.on_failed(&AppendError::OutcomeUnknown, |reply, answer| reply.give(answer, epoch));
        }
    }

    fn explain(&self, error: ProposeError) -> AppendError {
        match error {
            ProposeError::NotLeader { leader } => {
                AppendError::NotLeader { leader: leader.filter(|leader| *leader != self.replica.node()) }
            }
            ProposeError::Stopped => AppendError::Stopped,
            ProposeError::OutcomeUnknown => match self.log.poisoned() {
                Some(poisoned) => AppendError::StorageFailed { reason: poisoned.to_string() },
                None => AppendError::OutcomeUnknown,
            },
        }
    }
}

fn framed(append: &Append) -> u64 {
    let Conditions { key, transaction, receipts, .. } = &append.conditions;
    let beginning = transaction.as_ref().map_or(0, |begun| framed_bytes(begun.id.as_str().len() + 64));
    let receipts = receipts.as_ref().map_or(0, |receipts| framed_bytes(receipts.entry_bytes()));
    framed_bytes(append.batch.bytes().len()) + key.map_or(0, |_| framed_bytes(ENTRY_BYTES)) + beginning + receipts
}
