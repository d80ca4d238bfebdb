//! Decides for the consumer groups of a coordinator, with the engine of crate `groups`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_groups::consumer::limits::TICK_BYTES_MAX;
use highwater_groups::consumer::outbox::Position;
use highwater_groups::consumer::{
    Answer, Command, Config, Context, Decision, GroupRecord, GroupsImage, Outbox, Reply, Sessions, record,
};
use highwater_metadata::MetadataImage;
use highwater_storage::EntryKind;
use highwater_types::{TopicId, TopicName, UserName};
use tokio::sync::watch;
use tokio::time::Instant;

use super::error::CoordinatorError;
use super::notifier::RebalanceNotifier;
use super::topics::Topics;
use crate::clock::Clock;
use crate::decisions::{
    Batch, Decider, Limits, PendingReplies, Record, Refusable, Refusal, ReplySender, SharedImage, TaskClock,
};
use crate::partition::{Space, Writes};
use crate::planted::{Bug, is_planted};
use crate::shortage::Shortage;

/// The longest wait for a deadline, which is checked again after it.
const TICK_WAIT_MAX: Duration = Duration::from_secs(24 * 3_600);

/// A command, and the recipient of its answer. Commands of the coordinator itself have none.
pub(super) struct Request {
    pub(super) command: Command,
    pub(super) user: Option<UserName>,
    pub(super) reply: Option<ReplySender<Answer, CoordinatorError>>,
}

impl Refusable for Request {
    fn may_write(&self) -> bool {
        if let Command::Share(command) = &self.command {
            return command.needs_space();
        }
        // Only the sync of the member that assigns partitions carries assignments.
        let is_plain_sync = matches!(&self.command, Command::Sync(sync) if sync.assignments.is_empty());
        // Members must stay alive while the disk is full, and a heartbeat without news rarely leads to a record.
        let is_plain_heartbeat = matches!(&self.command, Command::ConsumerHeartbeat(heartbeat) if heartbeat.is_plain());
        let is_question = matches!(
            self.command,
            Command::Heartbeat { .. }
                | Command::CheckEpoch { .. }
                | Command::FetchOffsets { .. }
                | Command::DescribeGroup { .. }
                | Command::ListGroups { .. }
        );
        // The engine has to know changes of topics even if their records find no space.
        self.reply.is_some() && !is_plain_sync && !is_plain_heartbeat && !is_question
    }

    fn refuse(self, refusal: Refusal) {
        if let Some(reply) = self.reply {
            let _gone = reply.send(Err(refusal.into()));
        }
    }
}

pub(super) struct ConsumerGroups {
    image: SharedImage<GroupsImage>,
    images: watch::Receiver<Arc<MetadataImage>>,
    topics: Topics,
    time: TaskClock,
    config: Config,
    notifier: RebalanceNotifier,
    space: Space,
    shortage: Shortage,
}

/// The state of a term: the sessions of members, and the answers that wait for a commit.
pub(super) struct State {
    sessions: Sessions,
    outbox: Outbox,
    replies: PendingReplies<Answer, CoordinatorError>,
}

impl State {
    fn send(&mut self, replies: Vec<Reply>) {
        replies.into_iter().for_each(|Reply { to, answer }| self.replies.answer(to, answer));
    }

    /// Releases the answers that waited for a position, which is now committed and replayed.
    fn committed(&mut self, position: Position) {
        let replies = self.outbox.committed(position);
        self.send(replies);
    }
}

impl Decider for ConsumerGroups {
    type Request = Request;
    type Record = GroupRecord;
    type State = State;
    /// The position up to which the records go.
    type OnCommit = Option<Position>;

    const LIMITS: Limits = Limits { entry_bytes: 1 << 20, in_flight_bytes: u64::MAX, headroom_bytes: 768 << 10 };

    fn begin(&mut self) -> (State, Vec<Request>) {
        let image = self.image.lock().clone();
        let topics = Arc::clone(&self.images.borrow_and_update());
        // Reports topics that were deleted while no node led, or whose reported deletion was not committed.
        let deleted = self.topics.deleted_of(&topics, &image);
        let sessions = self.with_context(|context| Sessions::new(self.config, &image, context));
        (State { sessions, outbox: Outbox::default(), replies: PendingReplies::new() }, own(deleted))
    }

    fn decide(&mut self, state: &mut State, batch: &mut Batch<Self>, request: Request) {
        state.sessions.set_memory(self.shortage.state());
        // The engine has to know changed topics before it decides on commands about them.
        let changes = if self.images.has_changed().unwrap_or(false) { self.topic_changes() } else { Vec::new() };
        for Request { command, user, reply } in changes.into_iter().chain([request]) {
            let ticket = state.replies.admit(reply);
            let decision = self
                .with_context(|context| state.sessions.decide_for(user, &self.image.lock(), ticket, command, context));
            self.take_in(state, batch, decision);
        }
    }

    fn next_tick(&self, state: &State) -> Option<Instant> {
        Some(self.time.instant_of(state.sessions.next_deadline(), TICK_WAIT_MAX))
    }

    fn tick(&mut self, state: &mut State, batch: &mut Batch<Self>) {
        let decision = self.with_context(|context| state.sessions.tick(&self.image.lock(), context));
        self.take_in(state, batch, decision);
    }

    fn committed(&mut self, state: &mut State, batch: Batch<Self>) {
        if let Some(position) = batch.on_commit {
            state.committed(position);
        }
    }

    fn claim(&self, bytes: u64) -> u64 {
        self.space.claim(Writes::Groups, bytes)
    }

    async fn next_requests(&mut self, _: &mut State) -> Vec<Request> {
        if self.images.changed().await.is_err() {
            // The node is stopping, and stops this task as well.
            return std::future::pending().await;
        }
        self.topic_changes()
    }
}

impl ConsumerGroups {
    pub(super) fn new(
        image: SharedImage<GroupsImage>,
        images: watch::Receiver<Arc<MetadataImage>>,
        clock: Clock,
        config: Config,
        notifier: RebalanceNotifier,
        space: Space,
        shortage: Shortage,
    ) -> Self {
        let topics = Topics::of(&images.borrow());
        Self { image, images, topics, time: TaskClock::new(clock), config, notifier, space, shortage }
    }

    /// Returns commands that report the latest changes of topics to the engine.
    fn topic_changes(&mut self) -> Vec<Request> {
        let image = Arc::clone(&self.images.borrow_and_update());
        own(self.topics.follow(&image))
    }

    /// Takes in a decision: its records join the batch, and its answers wait for them.
    fn take_in(&self, state: &mut State, batch: &mut Batch<Self>, decision: Decision) {
        self.notifier.notify(&decision.began);
        let outgoing = state.outbox.push(decision);
        state.send(outgoing.replies);
        if let Some((position, records)) = outgoing.records {
            batch.add(records);
            batch.on_commit = Some(position);
            if is_planted(Bug::AnswerBeforeCommit) {
                state.committed(position);
            }
        }
    }

    fn with_context<T>(&self, f: impl FnOnce(&Context<'_>) -> T) -> T {
        let image = Arc::clone(&self.images.borrow());
        let partitions = |topic: TopicId| image.topic_by_id(topic).map_or(0, |topic| topic.partition_count());
        let topic_id =
            |name: &str| Some(image.topic(&TopicName::new(name).ok()?).filter(|topic| !topic.is_internal())?.id);
        let times = self.time.clock.times();
        f(&Context {
            now: self.time.moment(),
            wall: times.now,
            trusted: times.trusted,
            nonce: self.time.clock.unique_id().as_u128(),
            partitions: &partitions,
            topic_id: &topic_id,
        })
    }
}

fn own(commands: Vec<Command>) -> Vec<Request> {
    commands.into_iter().map(|command| Request { command, user: None, reply: None }).collect()
}

const _: () = assert!(ConsumerGroups::LIMITS.headroom_bytes > TICK_BYTES_MAX as u64);

impl Record for GroupRecord {
    const KIND: EntryKind = EntryKind::Groups;

    fn weight_bytes(&self) -> usize {
        const HEAD: usize = 64;
        HEAD + match self {
            Self::GenerationStarted(started) => started.members.iter().map(|member| member.record_bytes()).sum(),
            Self::Assigned { assignments, .. } => assignments.iter().map(|(_, bytes)| HEAD + bytes.len()).sum(),
            Self::OffsetsCommitted { offsets, .. }
            | Self::OffsetsBegun { offsets, .. }
            | Self::OffsetsPending { offsets, .. } => {
                offsets.iter().map(|(_, committed)| 40 + committed.metadata.len()).sum()
            }
            Self::OffsetsDeleted { partitions, .. } | Self::OffsetsExpired { partitions, .. } => partitions.len() * 24,
            Self::TransactionChanged { id, status } => {
                2 * id.as_str().len() + status.as_ref().map_or(0, |status| status.participants.len() * 24)
            }
            Self::CreatorSet { group, user } => group.as_str().len() + user.len(),
            Self::Share(record) => record.weight_bytes(),
            Self::TransactionEnded { transaction, .. } => transaction.id.as_str().len(),
            Self::MembersRemoved { members, .. } => members.len() * HEAD,
            Self::MemberReplaced { member, .. } | Self::MemberChanged { member, .. } => member.record_bytes(),
            Self::GenerationRaised { .. }
            | Self::GroupDeleted { .. }
            | Self::GroupExpired { .. }
            | Self::TopicDeleted { .. } => 0,
        }
    }

    fn encode(records: &mut Vec<Self>) -> Bytes {
        record::encode(records)
    }
}
