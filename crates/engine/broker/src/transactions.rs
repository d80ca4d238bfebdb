//! The calls between the coordinator of a transaction and its participants, on this node or on another one.
//!
//! ```text
//!   producer ──batch──► partition ──join──► coordinator ◄──end── producer
//!                           ▲                   │  │
//!                           └──────marker───────┘  └──ack──► queue
//! ```
//!
//! Owns: finding the leader that has to answer a call. `local` answers calls, `completion` carries out what a
//! coordinator has decided, and `orphans` ends transactions that no coordinator knows.
//!
//! Invariant: every call may be repeated.

mod completion;
mod local;
mod orphans;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_groups::queue::GroupId;
use highwater_groups::transaction::{Answer, Command, QueueAck, Status, Transaction, TransactionalId};
use highwater_proto::internal::v1::{ControlRequest, Error, control_request, control_response};
use highwater_types::{ErrorCode, NodeId, TopicPartition, oneof, wire};

use crate::coordinator;
use crate::peer::Peers;
use crate::router::Router;

const FORMAT: u8 = 1;

/// Makes and answers the calls of transactions. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Transactions {
    router: Router,
    /// `None` where there is no network.
    peers: Option<Peers>,
}

/// A request to the leader of a partition or of a coordinator.
#[derive(Clone, Debug)]
enum Call {
    Decide { id: TransactionalId, command: Command },
    ListPending,
    Mark { transaction: Transaction, is_commit: bool },
    Ack { transaction: Transaction, ack: QueueAck },
    // These two need feature level 29.
    Reserve { transaction: Transaction, ack: QueueAck },
    EndReservation { transaction: Transaction, group: GroupId, is_commit: bool },
}

#[derive(Debug)]
enum Reply {
    Decided(Answer),
    Listed { statuses: Vec<Status> },
    Marked,
    Acked { is_taken: bool },
}

oneof! {
    Call {
        Decide { id = 1, command = 2 } = 1,
        ListPending {} = 2,
        Mark { transaction = 1, is_commit = 2 } = 3,
        Ack { transaction = 1, ack = 2 } = 4,
        Reserve { transaction = 1, ack = 2 } = 5,
        EndReservation { transaction = 1, group = 2, is_commit = 3 } = 6,
    }
}
oneof! { Reply { Decided(answer) = 1, Listed { statuses = 1 } = 2, Marked {} = 3, Acked { is_taken = 1 } = 4 } }

impl Reply {
    fn into_answer(self) -> Result<Answer, CallError> {
        match self {
            Self::Decided(answer) => Ok(answer),
            other => Err(CallError::unexpected(&other)),
        }
    }
}

/// The reason why a call was refused, or has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct CallError {
    /// The error code that clients act on.
    pub code: ErrorCode,
    /// The reason, for people.
    pub message: String,
}

impl CallError {
    pub(crate) fn new(code: ErrorCode, reason: impl ToString) -> Self {
        Self { code, message: reason.to_string() }
    }

    fn no_leader() -> Self {
        Self::new(ErrorCode::LeaderUnavailable, "a partition of the transaction has no leader at the moment; try again")
    }

    fn unexpected(reply: &impl std::fmt::Debug) -> Self {
        Self::new(ErrorCode::Internal, format!("unexpected message about a transaction: {reply:?}"))
    }
}

impl Transactions {
    pub(crate) const fn new(router: Router, peers: Option<Peers>) -> Self {
        Self { router, peers }
    }

    /// Sends a command to the coordinator of a transactional id.
    ///
    /// # Errors
    /// When the coordinator refuses it or does not answer.
    pub fn decide<'a>(&'a self, id: &'a TransactionalId, command: Command) -> BoxFuture<'a, Result<Answer, CallError>> {
        Box::pin(async move {
            let at = coordinator::of_name(&self.router.image(), id.as_str()).ok_or_else(CallError::no_leader)?;
            self.call(at, Call::Decide { id: id.clone(), command }).await?.into_answer()
        })
    }

    /// Does the same if this node leads the coordinator. The command is never sent to another node.
    ///
    /// # Errors
    /// As [`Transactions::decide`], and when this node does not lead the coordinator.
    pub fn decide_here<'a>(
        &'a self,
        id: &'a TransactionalId,
        command: Command,
    ) -> BoxFuture<'a, Result<Answer, CallError>> {
        Box::pin(async move {
            let at = coordinator::of_name(&self.router.image(), id.as_str()).ok_or_else(CallError::no_leader)?;
            self.answer(at, Call::Decide { id: id.clone(), command }).await?.into_answer()
        })
    }

    /// Returns the transactions of a coordinator that have not ended.
    pub async fn pending(&self, coordinator: TopicPartition) -> Result<Vec<Status>, CallError> {
        match self.call(coordinator, Call::ListPending).await? {
            Reply::Listed { statuses } => Ok(statuses),
            other => Err(CallError::unexpected(&other)),
        }
    }

    /// Calls the leader that this node's replica knows; without a replica, each node that has one.
    async fn call(&self, at: TopicPartition, call: Call) -> Result<Reply, CallError> {
        let known = self.router.opened(at).and_then(|open| open.replica().leadership().borrow().leader);
        let holders = || self.router.image().assignment(at).into_iter().flat_map(|found| found.holders()).collect();
        let nodes: Vec<NodeId> = known.map_or_else(holders, |leader| vec![leader]);
        for node in nodes {
            let result = match &self.peers {
                _ if node == self.router.node() => self.answer(at, call.clone()).await,
                Some(peers) if peers.is_connected(node) => Self::call_peer(peers, node, at, call.clone()).await,
                _ => continue,
            };
            match result {
                Err(CallError { code: ErrorCode::NotLeader | ErrorCode::LeaderUnavailable, .. }) => {}
                result => return result,
            }
        }
        Err(CallError::no_leader())
    }

    async fn call_peer(peers: &Peers, node: NodeId, at: TopicPartition, call: Call) -> Result<Reply, CallError> {
        let kind = Some(control_request::Kind::Transaction(wire::encode(FORMAT, &(at, call))));
        let answer = peers.ask(node, ControlRequest { kind }).await;
        match answer.map_err(|error| CallError::new(ErrorCode::OutcomeUnknown, error))?.kind {
            Some(control_response::Kind::Transaction(reply)) => {
                wire::decode(FORMAT, &reply).map_err(|error| CallError::unexpected(&error))
            }
            // A node that starts or stops gives no code.
            Some(control_response::Kind::Error(Error { code, message, .. })) => {
                Err(CallError { code: ErrorCode::from_number(code).unwrap_or(ErrorCode::OutcomeUnknown), message })
            }
            other => Err(CallError::unexpected(&other)),
        }
    }

    /// Answers the call of another node.
    pub(crate) async fn answer_peer(&self, call: &[u8]) -> Result<Bytes, Error> {
        let reply = match wire::decode(FORMAT, call) {
            Ok((at, call)) => self.answer(at, call).await,
            Err(error) => Err(CallError::unexpected(&error)),
        };
        let refused = |CallError { code, message }| Error { code: code.number(), message, ..Error::default() };
        reply.map(|reply| wire::encode(FORMAT, &reply)).map_err(refused)
    }
}
