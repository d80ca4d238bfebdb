//! The ticket of an append: resolves when the batch has the acknowledgement that the producer asked for.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use highwater_types::{LeaderEpoch, Offset, Term, Timestamp};
use tokio::sync::oneshot;

use super::error::AppendError;
use super::pending::{Answer, Placed};
use crate::admission::BytePermit;
use crate::decisions::{Refusal, confirm_term};
use crate::raft::{Appended, Replica};

/// The condition on which an append is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Acks {
    /// None: the partition has received the batch. It may be lost without notice.
    None,
    /// The batch is in the leader's log, on disk or not. It is lost if that node loses power or its leadership before a
    /// majority has the batch on disk; its offsets may then go to other records. Readers see it only once a majority
    /// has it.
    Leader,
    /// A majority of the replicas has the batch on disk. It is never lost.
    #[default]
    Quorum,
}

/// An acknowledged append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendAck {
    /// The offset of the first record; `None` for [`Acks::None`], where the offset is not known yet.
    pub base_offset: Option<Offset>,
    /// The broker's clock when it received the batch.
    pub timestamp: Timestamp,
    /// The number of records in the batch.
    pub record_count: u32,
    /// True if an earlier attempt stored the batch: one of an idempotent producer, or with the same key.
    pub duplicate: bool,
    /// The condition that was met.
    pub acks: Acks,
    /// The epoch of the leader that accepted the batch.
    pub leader_epoch: LeaderEpoch,
}

/// Resolves when the batch is acknowledged according to its [`Acks`], or refused. Dropping the ticket does not cancel
/// the append.
///
/// Tickets of one partition with the same kind of acks resolve in the order of their appends, except that a
/// duplicate in a transaction takes a round trip longer.
#[derive(Debug)]
#[must_use = "a ticket says whether the batch was stored"]
pub struct AppendTicket {
    ack: AppendAck,
    stage: Stage,
    /// The replica that must still lead in this term before a duplicate is acknowledged.
    leader: Option<(Replica, Term)>,
}

#[derive(Debug)]
enum Stage {
    /// Nothing to wait for.
    Taken,
    /// Waits for the append to the leader's log. If that does not happen, the answer gives the reason.
    Appended(oneshot::Receiver<Appended>, oneshot::Receiver<Answered>),
    /// Waits until the batch is committed, recognised as a repeat, or refused.
    Answered(oneshot::Receiver<Answered>),
    /// The batch is a duplicate, and waits until a quorum confirms the leader that says so.
    Confirmed(Confirmation),
}

struct Confirmation(BoxFuture<'static, Result<(), Refusal>>);

impl fmt::Debug for Confirmation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Confirmation")
    }
}

/// The answer of the partition's writer, and the leader epoch in which it was decided.
pub(super) type Answered = (Answer, LeaderEpoch);

/// The writer's end of a ticket. Holds the permit for the batch's bytes until the batch is decided.
#[derive(Debug)]
pub(super) struct Reply {
    answered: oneshot::Sender<Answered>,
    permit: Option<BytePermit>,
}

impl Reply {
    /// Returns the reply for an entry that the writer proposes by itself.
    pub(super) fn to_nobody() -> Self {
        Self { answered: oneshot::channel().0, permit: None }
    }

    pub(super) fn give(self, answer: Answer, epoch: LeaderEpoch) {
        let Self { answered, permit } = self;
        // Release the bytes first, so that a producer that has the answer also finds their room free.
        drop(permit);
        // The producer may be gone, or may not wait for an answer.
        let _ = answered.send((answer, epoch));
    }
}

/// Creates both ends, and a third one for the log if the producer waits only for the append to the leader's log.
pub(super) fn ticket(
    acks: Acks,
    timestamp: Timestamp,
    record_count: u32,
    epoch: LeaderEpoch,
    permit: Option<BytePermit>,
) -> (AppendTicket, Reply, Option<oneshot::Sender<Appended>>) {
    let (answered, is_answered) = oneshot::channel();
    let (stage, on_append) = match acks {
        Acks::None => (Stage::Taken, None),
        Acks::Leader => {
            let (appended, is_appended) = oneshot::channel();
            (Stage::Appended(is_appended, is_answered), Some(appended))
        }
        Acks::Quorum => (Stage::Answered(is_answered), None),
    };
    let ack = AppendAck { base_offset: None, timestamp, record_count, duplicate: false, acks, leader_epoch: epoch };
    (AppendTicket { ack, stage, leader: None }, Reply { answered, permit }, on_append)
}

impl AppendTicket {
    /// Lets the acknowledgement of a duplicate wait until a quorum confirms that `replica` still leads in `term`.
    pub(super) fn confirming_duplicate(self, replica: Replica, term: Term) -> Self {
        Self { leader: Some((replica, term)), ..self }
    }
}

impl Future for AppendTicket {
    type Output = Result<AppendAck, AppendError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let ticket = &mut *self;
        if let Stage::Appended(appended, _) = &mut ticket.stage {
            match ready!(Pin::new(appended).poll(cx)) {
                Ok(Appended { id, base_offset }) => {
                    let ack = AppendAck { base_offset: Some(base_offset), leader_epoch: id.term.into(), ..ticket.ack };
                    return Poll::Ready(Ok(ack));
                }
                // The batch was refused or is a repeat, so it will not be appended. The answer says which.
                Err(_) => ticket.stage.fall_back(),
            }
        }
        if let Stage::Answered(answered) = &mut ticket.stage {
            let (answer, leader_epoch) =
                ready!(Pin::new(answered).poll(cx)).map_err(|_| AppendError::OutcomeUnknown)?;
            let Placed { base_offset, duplicate } = answer?;
            ticket.ack = AppendAck { base_offset: Some(base_offset), duplicate, leader_epoch, ..ticket.ack };
            if let Some((replica, term)) = ticket.leader.take().filter(|_| duplicate) {
                let confirmed = Box::pin(async move { confirm_term(&replica, term).await });
                ticket.stage = Stage::Confirmed(Confirmation(confirmed));
            }
        }
        if let Stage::Confirmed(Confirmation(confirmed)) = &mut ticket.stage {
            ready!(confirmed.as_mut().poll(cx)).map_err(|refusal| match refusal {
                Refusal::NotLeader { leader } => AppendError::NotLeader { leader },
                Refusal::Stopped | Refusal::DiskFull { .. } | Refusal::NotOpened { .. } => AppendError::Stopped,
            })?;
        }
        Poll::Ready(Ok(ticket.ack))
    }
}

impl Stage {
    fn fall_back(&mut self) {
        *self = match std::mem::replace(self, Self::Taken) {
            Self::Appended(_, answered) => Self::Answered(answered),
            other => other,
        };
    }
}
