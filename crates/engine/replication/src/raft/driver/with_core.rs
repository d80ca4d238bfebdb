//! The driver while openraft's core runs: it passes inputs on, and watches for the moment to stop the core.
//!
//! A busy core is never idle by itself. So once the Raft group is settled, new inputs are held back until the core has
//! finished the earlier ones.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use highwater_types::{LogIndex, Term};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::Fatal;
use tokio::sync::oneshot;
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, sleep_until};

use super::{Driver, End, parking};
use crate::raft::core_handle::CoreHandle;
use crate::raft::inbox::{Core, Input, Purged};
use crate::raft::proposal::{Submitted, Undecided};
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{Command, Raft, TypeConfig};
use crate::raft::view::View;
use crate::raft::{checkpoint, read_barrier};

/// The interval at which the core is called to check that it still answers: the metrics of one that panicked look healthy.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// The time for which the core of a replica with peers stays after it was needed, because such needs come in a row.
const LINGER: Duration = Duration::from_millis(250);
/// The time for which inputs are held back at most, and the pause before the next attempt.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct WithCore<'a> {
    driver: &'a mut Driver,
    raft: &'a CoreHandle,
    calls: FuturesUnordered<BoxFuture<'a, Done>>,
    /// The number of [`Core`]s that are in use.
    users: usize,
    /// Shared with every proposal that the core has not answered.
    proposals: Arc<()>,
    hold: Hold,
    held: VecDeque<Input>,
    /// The earliest time at which the core is stopped, unless the replica has no peers.
    stays_until: Instant,
    /// The goal of [`parking::is_settled`], and its term.
    goal: (Term, Option<LogIndex>),
}

/// What is held back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hold {
    Nothing,
    /// A resumed leader would refuse proposals until a majority has answered it.
    Proposals,
    /// Everything that the steady state can do, until this time at the latest.
    ForParking(Instant),
}

/// A call that has ended.
enum Done {
    Answered,
    Renewed,
    Unused,
}

impl<'a> WithCore<'a> {
    pub(super) fn new(driver: &'a mut Driver, raft: &'a CoreHandle) -> Self {
        let (view, stays_until) = (driver.view.get(), driver.timer.now() + LINGER);
        let (calls, mut hold) = (FuturesUnordered::new(), Hold::Nothing);
        if view.is_leader && !view.peers.is_empty() {
            calls.push(read_barrier::of_core(raft).map(|_| Done::Renewed).boxed());
            hold = Hold::Proposals;
        }
        let goal = (view.term(), view.last);
        Self {
            driver,
            raft,
            calls,
            users: 0,
            proposals: Arc::default(),
            hold,
            held: VecDeque::new(),
            stays_until,
            goal,
        }
    }

    /// Returns when the core can be stopped. The view then no longer follows it.
    pub(super) async fn run(mut self, machine: &mut oneshot::Receiver<Box<StateMachine>>) -> Result<(), End> {
        let (mut metrics, mut probe_at) = (self.raft.metrics(), self.driver.timer.now() + PROBE_INTERVAL);
        loop {
            while let Some(input) = self.driver.taken.pop_front() {
                self.pass_on(input).await.map_err(End::failed)?;
            }
            let (view, now) = (self.driver.view.get(), self.driver.timer.now());
            self.driver.supervisor.observe(&view, self.driver.store.log());
            self.decide_earlier_proposals(&view);
            if self.may_begin_log(&view) || self.advance_parking(&view, now) {
                self.release_held();
                self.driver.view.update(|steady| *steady = view);
                return Ok(());
            }
            let wake_at = match self.hold {
                Hold::ForParking(until) => until,
                _ if now < self.stays_until => self.stays_until,
                _ => probe_at,
            };
            let Driver { inbox, taken, .. } = &mut *self.driver;
            let has_released = !taken.is_empty();
            tokio::select! {
                biased;
                () = std::future::ready(()), if has_released => {}
                Some(done) = self.calls.next() => self.finish(&done),
                taken = poll_fn(|cx| inbox.poll_take(cx, taken)) => taken?,
                changed = metrics.changed() => if changed.is_err() {
                    return Err(failure(self.raft, "its core has stopped").await);
                },
                _ = &mut *machine => return Err(failure(self.raft, "its state machine has stopped").await),
                () = sleep_until(wake_at) => {}
            }
            if now >= probe_at {
                self.raft.with_raft_state(|_| ()).await.map_err(End::failed)?;
                probe_at = now + PROBE_INTERVAL;
            }
        }
    }

    async fn pass_on(&mut self, input: Input) -> Result<(), Fatal<TypeConfig>> {
        let raft = self.raft;
        match (input, self.hold) {
            (Input::Released(_), _) => {}
            (Input::Retire, _) => self.driver.supervisor.retire(),
            (Input::Begin(entry), _) => self.driver.first_entry = Some(entry),
            (Input::Purge(_, reply), _) => drop(reply.send(Purged::NeedsCore)),
            (Input::Heartbeat, _) => raft.trigger().heartbeat().await?,
            (input @ (Input::Core(_) | Input::Campaign), Hold::ForParking(_)) => {
                self.held.push_back(input);
                self.release_held();
            }
            (input, Hold::ForParking(_)) | (input @ Input::Propose(_), Hold::Proposals) => self.held.push_back(input),
            (Input::Campaign, _) => {
                self.linger(LINGER);
                raft.trigger().elect(true).await?;
            }
            (Input::Core(reply), _) => {
                let (_in_use, unused) = oneshot::channel();
                drop(reply.send(Core { raft: raft.clone(), _in_use }));
                self.users += 1;
                self.calls.push(unused.map(|_| Done::Unused).boxed());
            }
            (Input::Propose(Submitted { entry, term, responder }), _) => {
                let mut write = raft.write(Command::Proposed(entry)).responder(responder.counted(&self.proposals));
                if let Some(term) = term {
                    write = write.with_leader(term.get());
                }
                write.await?;
            }
            (Input::Append(append, reply), _) => {
                self.call(raft.append_entries(append).map(|answer| answer.map(|answer| reply.send(answer))))
            }
            (Input::Read(reply), _) => self.call(read_barrier::of_core(raft).map(|confirmed| reply.send(confirmed))),
            (Input::Machine(work), _) => self.call(raft.with_state_machine(|machine| {
                work(machine);
                Box::pin(async {})
            })),
        }
        Ok(())
    }

    /// Polls a call at once, so that the core receives calls in the order of the inputs.
    fn call(&mut self, call: impl Future + Send + 'a) {
        let mut call = call.map(|_| Done::Answered).boxed();
        if unconstrained(&mut call).now_or_never().is_none() {
            self.calls.push(call);
        }
    }

    fn finish(&mut self, done: &Done) {
        match done {
            Done::Answered => {}
            Done::Renewed => self.release_held(),
            Done::Unused => {
                self.users -= 1;
                self.linger(LINGER);
            }
        }
    }

    fn linger(&mut self, time: Duration) {
        self.stays_until = self.stays_until.max(self.driver.timer.now() + time);
    }

    fn release_held(&mut self) {
        self.hold = Hold::Nothing;
        self.held.append(&mut self.driver.taken);
        std::mem::swap(&mut self.held, &mut self.driver.taken);
    }

    /// Returns whether the core is stopped now for the first entry. Forgets that entry if a leader has sent it.
    fn may_begin_log(&mut self, view: &View) -> bool {
        if view.last.is_some() {
            self.driver.first_entry = None;
        }
        self.driver.first_entry.is_some() && self.users == 0 && self.calls.is_empty()
    }

    /// Begins or ends holding inputs back. Returns whether the core can be stopped now.
    fn advance_parking(&mut self, view: &View, now: Instant) -> bool {
        if self.goal.0 != view.term() {
            self.goal = (view.term(), view.last);
        }
        let is_drained = self.calls.is_empty() && Arc::strong_count(&self.proposals) == 1 && parking::is_drained(view);
        let has_contact = match view.is_leader {
            true => is_drained || view.has_lease(now),
            false => self.driver.timer.lock().hears_leader(view.term(), now),
        };
        let may_park = self.users == 0
            && has_contact
            && (now >= self.stays_until || (view.is_leader && view.peers.is_empty() && is_drained))
            && !self.driver.recovery.is_active()
            && parking::is_settled(view, self.goal.1, self.driver.has_peer_to_repair, now);
        match self.hold {
            _ if may_park && is_drained => return true,
            Hold::Nothing if may_park => self.hold = Hold::ForParking(now + DRAIN_TIMEOUT),
            Hold::ForParking(until) if !may_park || now >= until => {
                self.linger(DRAIN_TIMEOUT);
                self.release_held();
            }
            _ => {}
        }
        false
    }

    /// Answers the proposals of the steady state that the core has applied or discarded.
    fn decide_earlier_proposals(&mut self, view: &View) {
        let Driver { undecided, store, .. } = &mut *self.driver;
        let is_applied = |proposal: &Undecided| view.applied.is_some_and(|applied| applied.index >= proposal.id.index);
        // A leader discards none of its own entries.
        let is_kept = |proposal: &Undecided| {
            view.applied.filter(|_| is_applied(proposal)).map_or(view.term(), |applied| applied.term)
                == proposal.id.term
                || checkpoint::holds(store.log(), proposal.id).unwrap_or(false)
        };
        while let Some(proposal) = undecided.pop_front_if(|proposal| is_applied(proposal) || !is_kept(proposal)) {
            if is_applied(&proposal) && is_kept(&proposal) { proposal.commit() } else { proposal.discard() }
        }
    }
}

/// Returns the error with which the core has ended, or else `reason`.
async fn failure(raft: &Raft, reason: &str) -> End {
    // The core may answer one call before it hears that the state machine has failed.
    let _first = raft.with_raft_state(|_| ()).await;
    raft.with_raft_state(|_| ()).await.map_or_else(End::failed, |()| End::failed(reason))
}
