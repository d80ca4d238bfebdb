//! The handle through which fronts use a coordinator.

use std::collections::BTreeSet;

use highwater_groups::consumer::{Answer, Command, GroupId, GroupsImage, MemberId};
use highwater_groups::transaction::{self, TransactionError, TransactionalId};
use highwater_storage::Log;
use highwater_types::{TopicPartition, UserName};
use tokio::sync::{mpsc, oneshot, watch};

use super::decider::Request;
use super::error::CoordinatorError;
use super::notifier::RebalanceNotifier;
use super::transactions;
use crate::decisions::{Refusal, SharedImage, confirm_term};
use crate::raft::{Leadership, Replica};

/// A pending answer.
pub type Reply = oneshot::Receiver<Result<Answer, CoordinatorError>>;

/// A handle to a coordinator of this node. Cheap to clone; clones use the same coordinator.
#[derive(Clone, Debug)]
pub struct CoordinatorHandle {
    pub(super) requests: mpsc::Sender<Request>,
    pub(super) transactions: mpsc::Sender<transactions::Request>,
    pub(super) replica: Replica,
    pub(super) log: Log,
    pub(super) image: SharedImage<GroupsImage>,
    pub(super) notifier: RebalanceNotifier,
    pub(super) user: Option<UserName>,
}

impl CoordinatorHandle {
    /// Returns a handle whose new groups count against the share of a user.
    #[must_use]
    pub fn for_user(self, user: Option<UserName>) -> Self {
        Self { user, ..self }
    }

    /// Sends a command, and waits for the answer.
    ///
    /// # Errors
    /// [`CoordinatorError`]; only `OutcomeUnknown` leaves open whether the command was carried out.
    pub async fn ask(&self, command: Command) -> Result<Answer, CoordinatorError> {
        received(self.send(command).await?).await
    }

    /// Sends a command. Commands of one caller are decided in the order of its calls. This call waits only for room in
    /// the request queue.
    ///
    /// # Errors
    /// When the coordinator is stopping.
    pub async fn send(&self, command: Command) -> Result<Reply, CoordinatorError> {
        let (reply, answer) = oneshot::channel();
        let request = Request { command, user: self.user.clone(), reply: Some(reply) };
        self.requests.send(request).await.map_err(|_| CoordinatorError::Stopped)?;
        Ok(answer)
    }

    /// Sends a command about a transactional id, and waits for the answer.
    pub(crate) async fn decide_transaction(
        &self,
        id: TransactionalId,
        command: transaction::Command,
    ) -> Result<Result<transaction::Answer, TransactionError>, CoordinatorError> {
        let (term, (reply, decided)) = (self.leadership().borrow().term, oneshot::channel());
        let request = transactions::Request { id, command, reply: Some(reply) };
        self.transactions.send(request).await.map_err(|_| CoordinatorError::Stopped)?;
        let decided = decided.await.map_err(|_| CoordinatorError::OutcomeUnknown)??;
        if !decided.is_committed {
            confirm_term(&self.replica, term).await?;
        }
        Ok(decided.answer)
    }

    /// Returns the partitions whose offset in a group waits for the end of a transaction.
    pub fn unstable_offsets(&self, group: &GroupId) -> BTreeSet<TopicPartition> {
        self.image.lock().unstable_offsets(group).collect()
    }

    /// Returns the regular expression with which a member has subscribed, according to the committed records.
    pub fn pattern_of(&self, group: &GroupId, member: &MemberId) -> Option<String> {
        self.image.lock().group(group)?.members.iter().find(|known| known.id == *member)?.interest.pattern.clone()
    }

    /// Confirms that this node still leads, so that the caller can trust what it reads here.
    ///
    /// # Errors
    /// When this node does not lead, or cannot confirm that it does.
    pub async fn confirm(&self) -> Result<(), CoordinatorError> {
        self.replica.read_barrier().await.map(drop).map_err(|error| Refusal::from(error).into())
    }

    /// Returns a watch that changes when the members of a consumer group have to rejoin.
    pub fn rebalances(&self, group: &GroupId) -> watch::Receiver<()> {
        self.notifier.subscribe(group)
    }

    /// Returns all consumer groups, as committed and applied on this node. Cheap, because the copy shares its data.
    pub fn image(&self) -> GroupsImage {
        self.image.lock().clone()
    }

    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.replica.leadership()
    }

    /// Returns the underlying replica.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    pub(crate) fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the size of the coordinator's entries on disk.
    pub fn size_bytes(&self) -> u64 {
        self.log.state().size_bytes
    }
}

/// Waits for a pending answer.
///
/// # Errors
/// See [`CoordinatorHandle::ask`].
pub async fn received(reply: Reply) -> Result<Answer, CoordinatorError> {
    // The task drops a request without an answer when its term ends: the records may be in flight.
    reply.await.unwrap_or(Err(CoordinatorError::OutcomeUnknown))
}
