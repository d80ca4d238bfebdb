//! The handle through which the service uses the queues of a partition.

use highwater_groups::queue::usage::{Starts, Usage};
use highwater_groups::queue::{
    Acquired, Answer, Command, Context, GroupId, LeaseTable, MessageResult, Queue, QueueConfig, QueuesImage,
    TenantChange, Terms, WorkerId,
};
use highwater_groups::transaction::{QueueAck, Transaction};
use highwater_metadata::QueueRetention;
use highwater_types::{Offset, Timestamp};
use tokio::sync::{mpsc, oneshot};

use super::active::{Inspected, Inspection};
use super::activity::Activity;
use super::decider::{GroupRequest, QueueStart, Request, SharedQueues};
use super::error::QueueError;
use crate::decisions::{Refusal, confirm_term};
use crate::planted::{Bug, is_planted};
use crate::raft::Replica;

/// A pending answer.
pub type Reply = oneshot::Receiver<Result<Answer, QueueError>>;

/// A handle to the queues of a partition of this node. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct QueueHandle {
    pub(super) requests: mpsc::Sender<Request>,
    pub(super) image: SharedQueues,
    pub(super) replica: Replica,
    activity: Activity,
}

impl QueueHandle {
    pub(crate) const fn new(
        requests: mpsc::Sender<Request>,
        image: SharedQueues,
        replica: Replica,
        activity: Activity,
    ) -> Self {
        Self { requests, image, replica, activity }
    }

    /// Returns the workers and the load of the queue groups, which are known while this node leads.
    pub const fn activity(&self) -> &Activity {
        &self.activity
    }

    /// Leases messages, which may be delivered only after [`QueueHandle::confirm_leader`].
    pub async fn acquire(
        &self,
        group: &GroupId,
        worker: WorkerId,
        max: usize,
        terms: Terms,
    ) -> Result<Acquired, QueueError> {
        match self.ask(group, Command::Acquire { worker, max, terms }).await? {
            Answer::Acquire(acquired) => Ok(acquired),
            // The engine gives no other answer to this command.
            _ => Err(QueueError::OutcomeUnknown),
        }
    }

    /// Confirms with a majority that this node still leads.
    ///
    /// # Errors
    /// [`QueueError::NotLeader`].
    pub async fn confirm_leader(&self) -> Result<(), QueueError> {
        if is_planted(Bug::GivenByOldLeader) {
            return Ok(());
        }
        let Err(error) = self.replica.read_barrier().await else { return Ok(()) };
        let leader = if let Refusal::NotLeader { leader } = error.into() { leader } else { None };
        Err(QueueError::NotLeader { leader })
    }

    /// Tries the acks on which a transaction depends, and returns whether this call or an earlier one succeeded. A `false`
    /// is final too, because a lease that has ended never comes back. Acks that do not decide are only reserved.
    pub(crate) async fn ack_in(&self, of: &Transaction, ack: QueueAck, decides: bool) -> Result<bool, QueueError> {
        let term = self.replica.leadership().borrow().term;
        let tokens = ack.tokens();
        let transaction = Box::new(of.clone());
        let command = if decides {
            Command::AckIn { worker: ack.worker, tokens, transaction }
        } else {
            Command::Reserve { worker: ack.worker, tokens, transaction }
        };
        self.ask_if_it_exists(&ack.group, command).await?;
        let is_reserved = |image: &QueuesImage| image.queue(&ack.group).is_some_and(|it| it.reserved_by(of).is_some());
        if self.with_image(|image| if decides { image.has_ack_of(of) } else { is_reserved(image) }) {
            return Ok(true);
        }
        confirm_term(&self.replica, term).await?;
        Ok(false)
    }

    /// Tells a queue group the outcome of a transaction that may have reserved messages.
    pub(crate) async fn end_reservation(
        &self,
        group: &GroupId,
        transaction: Transaction,
        is_commit: bool,
    ) -> Result<(), QueueError> {
        let term = self.replica.leadership().borrow().term;
        self.ask_if_it_exists(group, Command::EndReservation { transaction: Box::new(transaction), is_commit }).await?;
        // A deposed leader may not know the reservation.
        Ok(confirm_term(&self.replica, term).await?)
    }

    /// Returns the transactions that have reserved messages, each with their queue group.
    pub(crate) fn reservations(&self) -> Vec<(GroupId, Transaction)> {
        let image = self.image.lock();
        let all = image.queues().flat_map(|(group, queue)| queue.reservations().map(move |(by, _)| (group, by)));
        all.map(|(group, transaction)| (group.clone(), transaction.clone())).collect()
    }

    async fn ask_if_it_exists(&self, group: &GroupId, command: Command) -> Result<(), QueueError> {
        match self.ask(group, command).await {
            Ok(_) | Err(QueueError::UnknownGroup { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Sends a command to a queue group, and waits for the answer.
    ///
    /// # Errors
    /// [`QueueError`]; only `OutcomeUnknown` leaves open whether the command was carried out.
    pub async fn ask(&self, group: &GroupId, command: Command) -> Result<Answer, QueueError> {
        received(self.send(group, command).await?).await
    }

    /// Sends a command to a queue group. Commands of one caller are decided in the order of its calls. This call waits
    /// only for room in the request queue.
    ///
    /// # Errors
    /// When the partition is stopping.
    pub async fn send(&self, group: &GroupId, command: Command) -> Result<Reply, QueueError> {
        let (reply, answer) = oneshot::channel();
        self.request(group, GroupRequest::Command(command, Some(reply))).await?;
        Ok(answer)
    }

    /// Creates a queue group that begins at the log's start, or at its end if `from_end` is set. Returns whether the
    /// group is new; an existing one stays unchanged.
    ///
    /// # Errors
    /// [`QueueError`].
    pub async fn create(&self, group: &GroupId, config: QueueConfig, from_end: bool) -> Result<bool, QueueError> {
        self.create_with_tenants(group, config, Vec::new(), from_end).await
    }

    /// Does the same for a queue group in which single tenants have limits from the start.
    pub async fn create_with_tenants(
        &self,
        group: &GroupId,
        config: QueueConfig,
        tenants: Vec<TenantChange>,
        from_end: bool,
    ) -> Result<bool, QueueError> {
        let start = if from_end { QueueStart::End } else { QueueStart::At(Offset::ZERO) };
        self.create_from(group, config, tenants, start).await
    }

    /// Does the same for a queue group that begins at an offset.
    pub async fn create_at(
        &self,
        group: &GroupId,
        config: QueueConfig,
        tenants: Vec<TenantChange>,
        start: Offset,
    ) -> Result<bool, QueueError> {
        self.create_from(group, config, tenants, QueueStart::At(start)).await
    }

    async fn create_from(
        &self,
        group: &GroupId,
        config: QueueConfig,
        tenants: Vec<TenantChange>,
        start: QueueStart,
    ) -> Result<bool, QueueError> {
        let (reply, made) = oneshot::channel();
        let request = Request::Create { group: group.clone(), config: Box::new(config), tenants, start, reply };
        self.requests.send(request).await.map_err(|_| QueueError::Stopped)?;
        made.await.unwrap_or(Err(QueueError::OutcomeUnknown))
    }

    /// Runs a function on a queue group in the task that decides for it, without changing the group.
    ///
    /// # Errors
    /// [`QueueError`].
    pub async fn inspect<T: Send + 'static>(
        &self,
        group: &GroupId,
        inspect: impl FnOnce(&LeaseTable, &Queue, &Context) -> T + Send + 'static,
    ) -> Result<T, QueueError> {
        let (reply, seen) = oneshot::channel();
        let inspection: Inspection = Box::new(move |inspected: Inspected<'_>| {
            let _gone = reply.send(inspected.map(|(leases, queue, context)| inspect(leases, queue, context)));
        });
        self.request(group, GroupRequest::Inspect(inspection)).await?;
        // The task drops an inspection when its term ends.
        seen.await.unwrap_or(Err(QueueError::NotLeader { leader: None }))
    }

    /// Returns whether the source of a mirror may have delivered a leased message.
    ///
    /// # Errors
    /// [`QueueError`].
    pub async fn is_from_source(&self, group: &GroupId, offset: Offset) -> Result<bool, QueueError> {
        let (reply, answer) = oneshot::channel();
        self.request(group, GroupRequest::IsFromSource(offset, reply)).await?;
        answer.await.unwrap_or(Err(QueueError::NotLeader { leader: None }))
    }

    /// Returns how the tenants of a queue group have used its workers since the last call.
    ///
    /// # Errors
    /// [`QueueError`].
    pub async fn usage(&self, group: &GroupId) -> Result<Usage, QueueError> {
        let (reply, answer) = oneshot::channel();
        self.request(group, GroupRequest::Usage(reply)).await?;
        answer.await.unwrap_or(Err(QueueError::NotLeader { leader: None }))
    }

    /// Replaces the tenants that are held back for those in other partitions.
    ///
    /// # Errors
    /// When the partition is stopping.
    pub async fn hold_back(&self, group: &GroupId, starts: Starts) -> Result<(), QueueError> {
        self.request(group, GroupRequest::HoldBack(starts)).await
    }

    /// Resolves with the number of deliverable messages when there are some for the worker, and with an error when this
    /// node no longer leads. This is a hint: another worker may get them first.
    ///
    /// # Errors
    /// When the partition is stopping.
    pub async fn available(&self, group: &GroupId, worker: &WorkerId) -> Result<oneshot::Receiver<usize>, QueueError> {
        let (wake, woken) = oneshot::channel();
        self.request(group, GroupRequest::Wait(worker.clone(), wake)).await?;
        Ok(woken)
    }

    /// Resolves when the next message dies, and with an error when the group's leases end with its term or its deletion.
    /// A queue group has one such observer.
    ///
    /// # Errors
    /// When the partition is stopping.
    pub async fn next_death(&self, group: &GroupId) -> Result<oneshot::Receiver<()>, QueueError> {
        let (observer, death) = oneshot::channel();
        self.request(group, GroupRequest::WatchDeaths(observer)).await?;
        Ok(death)
    }

    /// Returns the first message that a queue group has not finished; `None` if there is no such group.
    pub fn start(&self, group: &GroupId) -> Option<Offset> {
        self.image.lock().queue(group).map(Queue::start)
    }

    /// Notifies the task that the log's start has moved, so that queue groups drop the removed messages.
    pub(crate) fn trimmed(&self) {
        // When the request queue is full, the next retention round notifies the task.
        let _full = self.requests.try_send(Request::Trimmed);
    }

    /// Returns the settings of a queue group, as committed and applied on this node.
    pub fn config(&self, group: &GroupId) -> Option<QueueConfig> {
        self.image.lock().queue(group).map(|queue| *queue.config())
    }

    /// Returns whether a record of an open or aborted transaction may be a message of some queue group. It can stay one
    /// after the isolation of its share group has changed.
    pub(crate) fn may_have_uncommitted(&self) -> bool {
        self.image.lock().queues().any(|(_, queue)| queue.config().share.is_some())
    }

    /// Returns the number of dead messages of a queue group.
    pub fn dead_count(&self, group: &GroupId) -> usize {
        self.image.lock().queue(group).map_or(0, Queue::dead_count)
    }

    /// Returns whether a queue group has finished the message at this offset.
    pub fn is_done(&self, group: &GroupId, offset: Offset) -> bool {
        self.image.lock().queue(group).is_some_and(|queue| queue.is_done(offset))
    }

    /// Returns whether a message of an existing queue group is neither done nor dead.
    pub fn is_open(&self, group: &GroupId, offset: Offset) -> bool {
        self.image.lock().queue(group).is_some_and(|queue| queue.is_open(offset))
    }

    /// Returns the result that a worker left with the ack of a message, until it expires.
    pub fn result(&self, group: &GroupId, offset: Offset, now: Timestamp) -> Option<MessageResult> {
        self.image.lock().result(group, offset, now).cloned()
    }

    /// Looks at the queue groups, as committed and applied on this node. The task of the queues waits meanwhile.
    pub fn with_image<T>(&self, look: impl FnOnce(&QueuesImage) -> T) -> T {
        look(&self.image.lock())
    }

    /// Returns all queue groups, as committed and applied on this node.
    pub fn image(&self) -> QueuesImage {
        self.image.lock().clone()
    }

    /// Returns the first offset that these queue groups still need in the log; `None` when the retention keeps records
    /// regardless of queues.
    pub(crate) fn done_below(&self, retention: &QueueRetention) -> Option<Offset> {
        Self::first_of(&self.image.lock(), retention, Queue::first_in_log)
    }

    /// Returns the same offset for the case that the records of all dead messages are retained outside the log.
    pub(crate) fn open_below(&self, retention: &QueueRetention) -> Option<Offset> {
        Self::first_of(&self.image.lock(), retention, Queue::first_open)
    }

    /// Returns the queue groups if the retention lets their acks free records, and all that it names exist.
    pub(crate) fn image_that_frees(&self, retention: &QueueRetention) -> Option<QueuesImage> {
        let image = self.image.lock();
        Self::first_of(&image, retention, Queue::start).map(|_| image.clone())
    }

    fn first_of(image: &QueuesImage, retention: &QueueRetention, first: impl Fn(&Queue) -> Offset) -> Option<Offset> {
        match retention {
            QueueRetention::None => None,
            QueueRetention::Interest => image.queues().map(|(_, queue)| first(queue)).min(),
            QueueRetention::Ack(groups) => {
                // A queue group that does not exist yet has finished no message.
                let of_group = |group: &String| image.queue(&GroupId::new(group).ok()?).map(&first);
                let all: Option<Vec<Offset>> = groups.iter().map(of_group).collect();
                all?.into_iter().min()
            }
        }
    }

    async fn request(&self, group: &GroupId, request: GroupRequest) -> Result<(), QueueError> {
        self.requests.send(Request::Group(group.clone(), request)).await.map_err(|_| QueueError::Stopped)
    }
}

/// Waits for a pending answer.
///
/// # Errors
/// See [`QueueHandle::ask`].
pub async fn received(reply: Reply) -> Result<Answer, QueueError> {
    // The task drops a request without an answer when its term ends: the records may be in flight.
    reply.await.unwrap_or(Err(QueueError::OutcomeUnknown))
}
