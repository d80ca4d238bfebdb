//! The request queue of a task that decides only while this node leads its Raft group: it passes requests on during
//! that time and refuses them otherwise.
//!
//! Owns: the waiting requests, and the time between two terms, when every request is refused at once.
//!
//! Never: decides, or knows what a request means.
//!
//! Invariant: after its Raft group refused a proposal, a task whose leadership is unchanged pauses before it starts
//! again. Otherwise it would make the same decision and be refused again, without end.

use std::pin::Pin;
use std::time::Duration;

use highwater_types::NodeId;
use tokio::sync::{mpsc, watch};

use crate::raft::{InFlightProposals, Leadership, ReadBarrierError};

/// The pause after the Raft group refused a proposal although the leadership is unchanged. In that case this node has
/// no contact to a quorum.
const REFUSED_PAUSE: Duration = Duration::from_millis(50);

/// Resolves when the task has to stop.
pub(crate) type Stop<'a> = Pin<&'a mut (dyn Future<Output = ()> + Send)>;

/// The reason why a request is refused. It was not carried out.
#[derive(Clone, Debug)]
pub(crate) enum Refusal {
    /// This node does not lead, or not yet.
    NotLeader { leader: Option<NodeId> },
    /// The task is stopping.
    Stopped,
    /// The disk has no room for the records of the request.
    DiskFull { reason: String },
    /// The file of the log cannot be opened again.
    NotOpened { reason: String },
}

impl From<ReadBarrierError> for Refusal {
    fn from(error: ReadBarrierError) -> Self {
        match error {
            ReadBarrierError::NotLeader { leader } => Self::NotLeader { leader },
            ReadBarrierError::NoQuorum => Self::NotLeader { leader: None },
            ReadBarrierError::Stopped => Self::Stopped,
        }
    }
}

/// Returns the end of the message of a refusal that names the leader, if it is known.
pub(crate) fn leader_hint(leader: Option<NodeId>) -> String {
    leader.map_or_else(String::new, |leader| format!("; node {leader} does"))
}

/// A request that can be answered with a refusal.
pub(crate) trait Refusable {
    /// Returns whether the request has to be refused while the disk is full.
    fn may_write(&self) -> bool {
        true
    }

    fn refuse(self, refusal: Refusal);
}

/// The requests of a task, and the leadership of its Raft group. `None` as the result of a function means that the task
/// has to stop.
pub(crate) struct GatedRequests<R> {
    pub(super) queue: mpsc::Receiver<R>,
    pub(super) leadership: watch::Receiver<Leadership>,
    /// A request that arrived at the moment when this node began to lead, or that was not wanted yet.
    early: Option<R>,
}

impl<R: Refusable> GatedRequests<R> {
    pub(crate) const fn new(queue: mpsc::Receiver<R>, leadership: watch::Receiver<Leadership>) -> Self {
        Self { queue, leadership, early: None }
    }

    /// Waits for the next request that arrives while this node leads, and refuses all others.
    pub(crate) async fn next(&mut self, mut stop: Stop<'_>) -> Option<(R, Leadership)> {
        loop {
            let leadership = self.until_led(stop.as_mut()).await?;
            if let Some(request) = self.early() {
                return Some((request, leadership));
            }
            tokio::select! {
                biased;
                () = &mut stop => return None,
                changed = self.leadership.changed() => changed.ok()?,
                request = self.queue.recv() => return Some((request?, leadership)),
            }
        }
    }

    /// Returns the next request if it has arrived already and is wanted. Otherwise it stays the next one.
    pub(crate) fn next_if(&mut self, is_wanted: impl FnOnce(&R) -> bool) -> Option<R> {
        self.early = self.early().or_else(|| self.queue.try_recv().ok());
        self.early.take_if(|request| is_wanted(request))
    }

    /// Returns the request that has to be taken first in a term, if any.
    pub(super) fn early(&mut self) -> Option<R> {
        self.early.take()
    }

    /// Waits until this node leads, and refuses all requests until then.
    pub(super) async fn until_led(&mut self, mut stop: Stop<'_>) -> Option<Leadership> {
        loop {
            let leadership = *self.leadership.borrow_and_update();
            if leadership.serves_writes {
                return Some(leadership);
            }
            self.refuse_until_changed(leadership, stop.as_mut()).await?;
        }
    }

    /// Waits until all proposals of a term are decided, because the log's contents are uncertain until then. If the
    /// leadership is unchanged after that, pauses as well.
    pub(super) async fn end_term<T>(
        &mut self,
        leadership: Leadership,
        mut in_flight: InFlightProposals<T>,
        mut stop: Stop<'_>,
    ) -> Option<()> {
        while !in_flight.is_empty() {
            tokio::select! {
                biased;
                _decided = in_flight.next() => {}
                () = &mut stop => return None,
                request = self.queue.recv() => request?.refuse(Refusal::NotLeader { leader: None }),
            }
        }
        if *self.leadership.borrow() != leadership {
            return Some(());
        }
        tokio::select! {
            biased;
            () = tokio::time::sleep(REFUSED_PAUSE) => Some(()),
            changed = self.refuse_until_changed(leadership, stop) => changed,
        }
    }

    /// Refuses all requests until the leadership may have changed. Dropping the future loses no request.
    async fn refuse_until_changed(&mut self, leadership: Leadership, mut stop: Stop<'_>) -> Option<()> {
        let leader = leadership.other_leader();
        // This node may have led too briefly to take the early request.
        if let Some(request) = self.early() {
            request.refuse(Refusal::NotLeader { leader });
        }
        loop {
            tokio::select! {
                biased;
                () = &mut stop => return None,
                changed = self.leadership.changed() => return changed.ok(),
                request = self.queue.recv() => {
                    let (request, newest) = (request?, *self.leadership.borrow());
                    if newest.serves_writes && newest != leadership {
                        // This node has just begun to lead.
                        self.early = Some(request);
                        return Some(());
                    }
                    request.refuse(Refusal::NotLeader { leader });
                }
            }
        }
    }

    /// Refuses all remaining requests.
    pub(crate) async fn close(mut self) {
        self.queue.close();
        if let Some(request) = self.early() {
            request.refuse(Refusal::Stopped);
        }
        while let Some(request) = self.queue.recv().await {
            request.refuse(Refusal::Stopped);
        }
    }
}
