//! Decides for the transactional ids of a coordinator, with the engine of crate `groups`, and sees each decided
//! transaction to its end. A new leader goes on with those that its image shows as unfinished.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use highwater_groups::consumer::{GroupRecord, GroupsImage};
use highwater_groups::transaction::{
    Answer, Command, Decision, Phase, Status, StatusTable, TransactionError, TransactionalId,
};
use tokio::time::Instant;

use super::CoordinatorError;
use crate::clock::Clock;
use crate::decisions::{Batch, Decider, Limits, Refusable, Refusal, ReplySender, SharedImage};
use crate::partition::{Space, Writes};
use crate::planted::{Bug, is_planted};
use crate::shortage::Shortage;
use crate::transactions::Transactions;

/// The interval at which timeouts are checked. A request waits for the end of a transaction for one or two of them.
const TICK: Duration = Duration::from_secs(1);
/// The most ids that one tick aborts, and the most that it forgets.
const TICK_IDS_MAX: usize = 1_000;

type Recipient = ReplySender<Decided, CoordinatorError>;

pub(super) struct Request {
    pub(super) id: TransactionalId,
    pub(super) command: Command,
    /// `None` for commands of the coordinator itself.
    pub(super) reply: Option<Recipient>,
}

pub(super) struct Decided {
    pub(super) answer: Result<Answer, TransactionError>,
    /// False if no record was committed for it, so that a deposed leader may have given it.
    pub(super) is_committed: bool,
}

impl Refusable for Request {
    fn may_write(&self) -> bool {
        self.reply.is_some() && self.command != Command::Describe
    }

    fn refuse(self, refusal: Refusal) {
        let _gone = self.reply.map(|reply| reply.send(Err(refusal.into())));
    }
}

pub(super) struct TransactionalIds {
    pub(super) image: SharedImage<GroupsImage>,
    pub(super) calls: Transactions,
    pub(super) clock: Clock,
    pub(super) space: Space,
    pub(super) shortage: Shortage,
}

pub(super) struct State {
    /// Ahead of the image by the records in flight.
    statuses: StatusTable,
    completions: FuturesUnordered<BoxFuture<'static, Request>>,
    /// Requests that wait for the end of a transaction, since when. A client that was refused would pause for longer.
    waiting: Vec<(Instant, Request)>,
    next_tick: Instant,
}

impl Decider for TransactionalIds {
    type Request = Request;
    type Record = GroupRecord;
    type State = State;
    type OnCommit = Vec<(Recipient, Decided)>;

    const LIMITS: Limits = Limits { entry_bytes: 256 << 10, in_flight_bytes: 8 << 20, headroom_bytes: 128 << 10 };

    fn begin(&mut self) -> (State, Vec<Request>) {
        let statuses = StatusTable::of(self.image.lock().transactional_ids());
        let completions = statuses.all().values().filter_map(|status| self.completion(status)).collect();
        (State { statuses, completions, waiting: Vec::new(), next_tick: self.clock.instant() + TICK }, Vec::new())
    }

    fn decide(&mut self, state: &mut State, batch: &mut Batch<Self>, request: Request) {
        let id = request.id.clone();
        let known = state.statuses.all().get(&id).map(Arc::as_ref);
        let Decision { status, answer } =
            state.statuses.decide(&id, &request.command, self.clock.real().trusted, self.shortage.state());
        let waits = answer == Err(TransactionError::Concurrent);
        // An answer that depends on a record in flight follows a copy of that record.
        let is_in_flight = || self.image.lock().transactional_ids().get(&id).map(Arc::as_ref) != known;
        let is_committed = status.as_deref() != known || (!waits && request.reply.is_some() && is_in_flight());
        if is_committed {
            state.record(batch, id.clone(), status);
        }
        match request.reply {
            Some(_) if waits => state.waiting.push((self.clock.instant(), request)),
            Some(reply) if is_committed => batch.on_commit.push((reply, Decided { answer, is_committed })),
            Some(reply) => drop(reply.send(Ok(Decided { answer, is_committed }))),
            None => {
                let woken: Vec<_> = state.waiting.extract_if(.., |(_, waiting)| waiting.id == id).collect();
                woken.into_iter().for_each(|(_, request)| self.decide(state, batch, request));
            }
        }
    }

    fn next_tick(&self, state: &State) -> Option<Instant> {
        (!state.statuses.all().is_empty()).then_some(state.next_tick)
    }

    fn tick(&mut self, state: &mut State, batch: &mut Batch<Self>) {
        let instant = self.clock.instant();
        let now = self.clock.real().trusted;
        state.next_tick = instant + TICK;
        for (_, request) in state.waiting.extract_if(.., |(since, _)| *since + TICK <= instant) {
            let refused = Decided { answer: Err(TransactionError::Concurrent), is_committed: false };
            let _gone = request.reply.map(|reply| reply.send(Ok(refused)));
        }
        let expired =
            state.statuses.all().values().filter(|status| status.is_expired(now) && !is_planted(Bug::TimeoutIgnored));
        for status in expired.take(TICK_IDS_MAX).cloned().collect::<Vec<_>>() {
            let id = status.transaction.id.clone();
            if status.phase == Phase::Open {
                tracing::info!(transactional_id = %id, status.timeout_ms, "aborting a transaction after its timeout");
                self.decide(state, batch, Request { id, command: Command::Abort, reply: None });
            } else {
                state.record(batch, id, None);
            }
        }
        state.statuses.surplus(TICK_IDS_MAX).into_iter().for_each(|id| state.record(batch, id, None));
    }

    fn committed(&mut self, state: &mut State, batch: Batch<Self>) {
        for record in &batch.records {
            if let GroupRecord::TransactionChanged { status: Some(status), .. } = record {
                state.completions.extend(self.completion(status));
            }
        }
        batch.on_commit.into_iter().for_each(|(reply, decided)| drop(reply.send(Ok(decided))));
    }

    async fn next_requests(&mut self, state: &mut State) -> Vec<Request> {
        let Some(first) = state.completions.next().await else { return std::future::pending().await };
        std::iter::successors(Some(first), |_| state.completions.next().now_or_never()?).collect()
    }

    fn claim(&self, bytes: u64) -> u64 {
        self.space.claim(Writes::Transactions, bytes)
    }
}

impl TransactionalIds {
    /// Returns the work that a committed status calls for.
    fn completion(&self, status: &Arc<Status>) -> Option<BoxFuture<'static, Request>> {
        matches!(status.phase, Phase::Acking(_) | Phase::Ending { .. }).then(|| {
            let id = status.transaction.id.clone();
            self.calls.clone().complete(Arc::clone(status)).map(|command| Request { id, command, reply: None }).boxed()
        })
    }
}

impl State {
    fn record(&mut self, batch: &mut Batch<TransactionalIds>, id: TransactionalId, status: Option<Arc<Status>>) {
        self.statuses.set(&id, status.as_ref());
        batch.add(vec![GroupRecord::TransactionChanged { id, status }]);
    }
}
