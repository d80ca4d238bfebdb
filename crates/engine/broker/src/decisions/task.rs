//! The task that decides for one Raft group: it takes requests while this node leads, lets the decider decide, proposes
//! the records in batches, and reports what is committed.

use std::time::Duration;

use highwater_storage::{EntryKind, Log, ReserveError, framed_bytes};
use highwater_types::Term;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::requests::{GatedRequests, Refusable, Refusal, Stop};
use super::{Batch, Decider, Record};
use crate::clock::Clock;
use crate::raft::{InFlightProposals, OWN_BYTES_MAX, Proposal, ProposalGuard, ProposeError, ProposeTicket, Replica};
use crate::runtime::gather;

/// The most requests that are decided in one batch.
const BATCH_REQUESTS: usize = 256;

/// The most entries in flight. At this limit new requests wait, and more of them then share an entry.
const IN_FLIGHT_ENTRIES_MAX: usize = 16;

/// The interval at which the task checks whether entries in flight can still be decided soon.
const PROGRESS_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The pause after a full disk prevented the processing of deadlines.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(1);

/// Decides the requests about the state of one Raft group.
pub(crate) struct DecisionTask<D: Decider> {
    decider: D,
    replica: Replica,
    log: Log,
    clock: Clock,
    requests: GatedRequests<D::Request>,
    /// True while leadership is being transferred. The task then takes no requests until the new leader is known.
    writes_paused: watch::Receiver<bool>,
    progress_check: Interval,
}

/// A term in which this node leads: what was decided in it, and what of that is not committed yet.
struct Leading<D: Decider> {
    term: Term,
    state: D::State,
    /// Records of decisions that are not proposed yet.
    gathered: Batch<D>,
    /// Keeps all later proposals out of the log after one was refused.
    guard: ProposalGuard,
    in_flight: InFlightProposals<Batch<D>>,
}

impl<D: Decider> Leading<D> {
    /// Ends the term. The pending requests learn that their outcome is unknown. Returns the proposals in flight, which
    /// must be decided before the next term begins.
    fn end(self) -> InFlightProposals<Batch<D>> {
        self.guard.close();
        self.in_flight
    }
}

impl<D: Decider> DecisionTask<D> {
    pub(crate) fn new(
        decider: D,
        replica: Replica,
        log: Log,
        clock: Clock,
        requests: mpsc::Receiver<D::Request>,
    ) -> Self {
        let (requests, writes_paused) = (GatedRequests::new(requests, replica.leadership()), replica.writes_paused());
        let mut progress_check = tokio::time::interval(PROGRESS_CHECK_INTERVAL);
        progress_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { decider, replica, log, clock, requests, writes_paused, progress_check }
    }

    /// Runs until `stop` resolves. Requests that are still queued by then are refused.
    pub(crate) async fn run(mut self, stop: impl Future<Output = ()> + Send) {
        tokio::pin!(stop);
        while self.run_term(stop.as_mut()).await.is_some() {}
        self.requests.close().await;
    }

    /// Waits until this node leads, and decides requests as long as it leads in that term. Returns `None` when the task
    /// has to stop.
    async fn run_term(&mut self, mut stop: Stop<'_>) -> Option<()> {
        let leadership = self.requests.until_led(stop.as_mut()).await?;
        let (state, first_requests) = self.decider.begin();
        let (gathered, guard, in_flight) = (Batch::default(), ProposalGuard::default(), InFlightProposals::default());
        let mut leading = Leading { term: leadership.term, state, gathered, guard, in_flight };
        let over = self.lead(&mut leading, first_requests, stop.as_mut()).await;
        tracing::debug!(group = self.replica.group(), term = %leadership.term, "stopped deciding at the end of the term");
        let in_flight = leading.end();
        self.decider.claim(0);
        over?;
        self.requests.end_term(leadership, in_flight, stop).await
    }

    /// Decides requests until the term is over. Returns `None` when the task has to stop.
    async fn lead(&mut self, leading: &mut Leading<D>, mut taken: Vec<D::Request>, mut stop: Stop<'_>) -> Option<()> {
        let mut full_until = self.clock.instant();
        taken.extend(self.requests.early());
        loop {
            self.decide(leading, &mut taken).await;
            if leading.guard.is_closed() {
                return Some(());
            }
            self.decider.advance(&mut leading.state);
            let is_paused = *self.writes_paused.borrow_and_update();
            let has_room = leading.in_flight.len() < IN_FLIGHT_ENTRIES_MAX
                && leading.in_flight.bytes() < D::LIMITS.in_flight_bytes
                && !is_paused;
            let takes_requests = has_room && self.decider.takes_requests(&leading.state);
            let next_tick = self.decider.next_tick(&leading.state).map(|due| due.max(full_until));
            tokio::select! {
                biased;
                (batch, outcome) = leading.in_flight.next() => match outcome {
                    Ok(_committed) => self.decider.committed(&mut leading.state, batch),
                    Err(error) => {
                        tracing::debug!(group = self.replica.group(), %error, "a decision was not committed");
                        return Some(());
                    }
                },
                () = &mut stop => return None,
                changed = self.requests.leadership.changed() => {
                    let leadership = *self.requests.leadership.borrow_and_update();
                    if changed.is_err() || !leadership.serves_writes || leadership.term != leading.term {
                        return Some(());
                    }
                }
                // Never closes while the task runs: the replica holds the sender, and this task holds the replica.
                _ = self.writes_paused.changed() => {}
                count = self.requests.queue.recv_many(&mut taken, BATCH_REQUESTS), if takes_requests => {
                    if count == 0 {
                        return None;
                    }
                    gather(&mut self.requests.queue, &mut taken, BATCH_REQUESTS).await;
                }
                own = self.decider.next_requests(&mut leading.state), if has_room => taken = own,
                () = until(next_tick), if has_room => match self.reserve(leading) {
                    Ok(()) => self.decider.tick(&mut leading.state, &mut leading.gathered),
                    Err(_full) => full_until = self.clock.instant() + FULL_DISK_PAUSE,
                },
                _ = self.progress_check.tick(), if !leading.in_flight.is_empty() => {
                    if leading.in_flight.timed_out(0, self.clock.instant(), self.replica.is_in_touch()).is_some() {
                        return Some(());
                    }
                }
            }
        }
    }

    /// Decides requests in their order, and proposes the records.
    async fn decide(&mut self, leading: &mut Leading<D>, requests: &mut Vec<D::Request>) {
        let refusal = if requests.is_empty() { None } else { self.reserve(leading).err() };
        for request in requests.drain(..) {
            match &refusal {
                Some(refusal) if request.may_write() => request.refuse(refusal.clone()),
                _ => self.decider.decide(&mut leading.state, &mut leading.gathered, request),
            }
            if leading.gathered.bytes >= D::LIMITS.entry_bytes {
                self.propose(leading).await;
            }
        }
        self.propose(leading).await;
    }

    /// Proposes the gathered records as one entry.
    async fn propose(&mut self, leading: &mut Leading<D>) {
        if leading.gathered.records.is_empty() {
            return;
        }
        let mut batch = std::mem::take(&mut leading.gathered);
        let payload = D::Record::encode(&mut batch.records);
        let bytes = framed_bytes(payload.len());
        let needed = self.decider.claim(leading.in_flight.bytes() + bytes) + OWN_BYTES_MAX;
        let (kind, term, guard) = (D::Record::KIND, Some(leading.term), Some(leading.guard.clone()));
        // Without disk space the proposal is refused here, which ends only the term; a failed append would end the
        // replica.
        let ticket = match leading.guard.is_closed() || self.reserve_bytes(needed).is_err() {
            true => ProposeTicket::refused(ProposeError::NotLeader { leader: None }),
            false => self.replica.submit(Proposal { kind, payload, term, on_append: None, guard }).await,
        };
        leading.in_flight.push(ticket, batch, bytes, self.clock.instant());
    }

    /// Only the decisions of queues free space, so only they may use the last of it.
    fn reserve_bytes(&self, bytes: u64) -> Result<(), ReserveError> {
        if D::Record::KIND == EntryKind::GroupDelta {
            self.log.reserve_urgently(bytes)
        } else {
            self.log.reserve(bytes)
        }
    }

    /// Reserves disk space for the next decisions, in addition to everything in flight.
    fn reserve(&self, leading: &Leading<D>) -> Result<(), Refusal> {
        let needed = self.decider.claim(leading.in_flight.bytes() + D::LIMITS.headroom_bytes) + OWN_BYTES_MAX;
        self.reserve_bytes(needed).map_err(|error| match error {
            ReserveError::Closed | ReserveError::Poisoned(_) => Refusal::Stopped,
            ReserveError::NotOpened(_) => Refusal::NotOpened { reason: error.to_string() },
            full => Refusal::DiskFull { reason: full.to_string() },
        })
    }
}

async fn until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due).await,
        None => std::future::pending().await,
    }
}
