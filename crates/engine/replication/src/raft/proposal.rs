//! A proposal, and the ticket that resolves to its outcome.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use highwater_storage::EntryKind;
use highwater_types::{EntryId, NodeId, Offset, Term};
use openraft::errors::{ClientWriteError, ForwardToLeader};
use openraft::raft::responder::Responder as _;
use openraft::raft::{ClientWriteResponse, ClientWriteResult};
use tokio::sync::oneshot;

use super::proposal_guard::{GuardedResponder, ProposalGuard};
use super::types::{Appended, Applied, Proposed, TypeConfig, entry_id, log_id};

/// An entry to append to the log of a Raft group.
#[derive(Debug)]
pub struct Proposal {
    /// Its kind; not [`EntryKind::Blank`] or [`EntryKind::Membership`], which openraft writes by itself.
    pub kind: EntryKind,
    /// Its bytes. For [`EntryKind::Data`], one record batch. They are not copied before they are written.
    pub payload: Bytes,
    /// The term in which this node has to lead for the entry to be appended, because it was validated in that term.
    pub term: Option<Term>,
    /// Notified when the entry is in the leader's log and readable there, before it is durable or committed. Dropped
    /// without a message if that never happens.
    pub on_append: Option<oneshot::Sender<Appended>>,
    /// The guard of the proposals that were validated together: this one is stored only if no earlier one was refused.
    pub guard: Option<ProposalGuard>,
}

/// An entry that is durable on a majority and applied here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    pub id: EntryId,
    /// The offset of its first record; for an entry without records, the offset of the next record after it.
    pub base_offset: Offset,
}

/// An error of a proposal that was not committed, or whose outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This replica does not lead the Raft group (in the given term), or refused an earlier proposal with
    /// the same guard. Nothing was appended.
    #[error("this node does not lead the group")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// The replica stopped before it accepted the proposal. Nothing was appended.
    #[error("the replica has stopped")]
    Stopped,
    /// The entry was appended here, but then the leader changed or the replica stopped. It may be committed or not.
    #[error("the leader changed or the replica stopped before the entry was committed; it may or may not be committed")]
    OutcomeUnknown,
}

impl ProposeError {
    /// Returns whether it is certain that nothing was appended.
    pub const fn is_definite(&self) -> bool {
        !matches!(self, Self::OutcomeUnknown)
    }
}

type Answer = ClientWriteResult<TypeConfig>;
type AnswerReceiver = oneshot::Receiver<Answer>;

/// A proposal in the inbox of its replica.
pub(super) struct Submitted {
    pub(super) entry: Proposed,
    pub(super) term: Option<Term>,
    pub(super) responder: GuardedResponder<Answer>,
}

impl Submitted {
    pub(super) fn new(Proposal { kind, payload, term, on_append, guard }: Proposal) -> (Self, ProposeTicket) {
        let (responder, answer) = GuardedResponder::new_pair(guard.clone());
        (Self { entry: Proposed { kind, payload, on_append, guard }, term, responder }, ProposeTicket(Ok(answer)))
    }

    pub(super) fn refuse(self, leader: Option<NodeId>) {
        let forward = leader.map_or_else(ForwardToLeader::empty, |leader| ForwardToLeader::new(leader.get(), ()));
        self.responder.on_complete(Err(ClientWriteError::ForwardToLeader(forward)));
    }

    pub(super) fn appended(self, id: EntryId, base_offset: Offset) -> Undecided {
        if let Some(listener) = self.entry.on_append {
            // The proposer may have stopped waiting.
            let _ = listener.send(Appended { id, base_offset });
        }
        Undecided { id, base_offset, responder: self.responder }
    }
}

/// A proposal that a steady leader has appended.
pub(super) struct Undecided {
    pub(super) id: EntryId,
    base_offset: Offset,
    responder: GuardedResponder<Answer>,
}

impl Undecided {
    pub(super) fn commit(mut self) {
        let (log_id, data) = (log_id(self.id), Applied { base_offset: self.base_offset, is_blank: false });
        self.responder.on_commit(log_id);
        self.responder.on_complete(Ok(ClientWriteResponse { log_id, data, membership: None }));
    }

    /// Answers that the outcome is unknown: another replica may still have the entry.
    pub(super) fn discard(self) {
        self.responder.on_complete(Err(ClientWriteError::LogEntryDiscarded(ForwardToLeader::empty())));
    }
}

/// A future that resolves when the entry is committed and applied here, or when its outcome can no longer be known.
/// Tickets of one Raft group resolve in the order of their proposals, except for refused ones.
#[derive(Debug)]
#[must_use = "a ticket says whether the entry was committed"]
pub struct ProposeTicket(Result<AnswerReceiver, ProposeError>);

impl ProposeTicket {
    /// Returns a ticket of a proposal that was refused before it was sent.
    pub const fn refused(error: ProposeError) -> Self {
        Self(Err(error))
    }
}

impl Future for ProposeTicket {
    type Output = Result<Committed, ProposeError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = match &mut self.0 {
            Err(refused) => return Poll::Ready(Err(refused.clone())),
            Ok(answer) => ready!(Pin::new(answer).poll(cx)),
        };
        Poll::Ready(match answer {
            Ok(Ok(done)) if done.data.is_blank => Err(ProposeError::NotLeader { leader: None }),
            Ok(Ok(done)) => Ok(Committed { id: entry_id(&done.log_id), base_offset: done.data.base_offset }),
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => {
                Err(ProposeError::NotLeader { leader: forward.leader_id.map(NodeId::new) })
            }
            // The entry was discarded, or the core stopped while it held the proposal.
            Ok(Err(_)) | Err(_) => Err(ProposeError::OutcomeUnknown),
        })
    }
}
