//! A member while its stream lasts: its identity, its partitions, and the events that concern it.
//!
//! Owns: the loop that takes events from the client, the coordinator, the feeds and the metadata, and the order of the
//! messages to the client. The reactions are in submodules: joining and leaving in `membership`, assignments in
//! `assignment`, the client's requests in `requests`.
//!
//! Invariants:
//! - The client gets the assignment of a partition before its first record, and no record after its revocation.
//! - The coordinator gets a heartbeat only when the client sent one.
//! - The messages that wait for a slow client are bounded: at the limit, neither its requests nor records are taken.

mod assignment;
mod membership;
mod requests;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_api_core::answers::{Answers, Requests, ended_by};
use highwater_api_core::error::{ApiError, Result};
use highwater_broker::coordinator::{CoordinatorError, CoordinatorHandle};
use highwater_broker::raft::Leadership;
use highwater_groups::consumer::{Answer, GenerationId, GroupId, MemberId};
use highwater_metadata::MetadataImage;
use highwater_proto::v1;
use highwater_proto::v1::session_request::Kind as Request;
use highwater_proto::v1::session_response::Kind;
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, Offset, Timestamp, TopicId, TopicPartition};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::assigned::AssignedPartitions;
use super::claims::Claim;
use super::commits::{Commits, FinishedCommit, Outcome};
use super::feed::{Credit, Item};
use super::join::Joined;
use super::open::Opening;
use super::starts::Start;
use crate::GroupService;

/// Requests of the client are taken only while fewer messages wait for it.
const ANSWERS_WAITING_MAX: usize = 64;
/// Records are taken from the feeds only while fewer messages wait for the client.
const ANSWERS_WAITING_FOR_RECORDS: usize = 2;
/// Requests of the client are taken only while fewer commits and seeks are in flight.
const IN_FLIGHT_MAX: usize = 256;
/// Items of feeds that wait for the stream; beside these, each feed holds one.
const ITEMS_WAITING_MAX: usize = 2;

/// The ways in which a session ends, apart from errors of its group.
enum End {
    Left,
    /// The client disconnected without leaving.
    Gone,
    /// A request was refused, or could not be read.
    Failed(ApiError),
    /// Another stream serves the member.
    Superseded,
}

/// A finished lookup for a seek.
struct FoundPosition {
    request: u64,
    at: TopicPartition,
    /// The assignment of the partition that the seek was for.
    assignment_serial: u64,
    offset: Result<Offset>,
}

pub(super) struct Member {
    service: GroupService,
    coordinator: CoordinatorHandle,
    group: GroupId,
    opening: Opening,
    /// The memory of a subscription that has replaced the first.
    subscription_memory: Option<BytePermit>,
    opened_at: Timestamp,
    /// The topics that existed when the stream was opened.
    topics_at_open: BTreeSet<TopicId>,
    /// The member's id, as soon as it has one.
    id: Arc<OnceLock<MemberId>>,
    claim: Option<Claim>,
    generation: Option<GenerationId>,
    /// The topics of the latest join.
    topics: Vec<TopicId>,
    /// The partitions that the newest generation assigns to the member.
    assignment: BTreeSet<TopicPartition>,
    partitions: AssignedPartitions,
    last_serial: u64,
    joining: Option<BoxFuture<'static, Result<Joined>>>,
    /// True if the member has to join again when the join in flight is done.
    joins_again: bool,
    heartbeat: Option<BoxFuture<'static, Result<Answer, CoordinatorError>>>,
    starting: FuturesUnordered<BoxFuture<'static, Result<Vec<Start>>>>,
    /// True once the member has been in a generation on this stream.
    has_joined: bool,
    /// True once the client got its assignment on this stream.
    has_sent_assignment: bool,
    commits: Commits,
    seeks: FuturesUnordered<BoxFuture<'static, FoundPosition>>,
    is_leaving: bool,
    credit: Arc<Credit>,
    items: mpsc::Receiver<Item>,
    item_sender: mpsc::Sender<Item>,
    answers: Answers<v1::SessionResponse>,
    /// When the client last sent a heartbeat or a commit.
    heard_at: Instant,
    rebalances: watch::Receiver<()>,
    /// True if a rebalance was announced and no heartbeat was sent since.
    may_rebalance: bool,
    images: watch::Receiver<Arc<MetadataImage>>,
    leadership: watch::Receiver<Leadership>,
    led: Leadership,
}

impl Member {
    pub(super) fn new(
        service: GroupService,
        coordinator: CoordinatorHandle,
        group: GroupId,
        opening: Opening,
        answers: Answers<v1::SessionResponse>,
    ) -> Self {
        let (item_sender, items) = mpsc::channel(ITEMS_WAITING_MAX);
        let mut images = service.controller.image();
        let image = Arc::clone(&images.borrow_and_update());
        let topics = opening.subscription.topics(&image);
        let mut leadership = coordinator.leadership();
        let led = *leadership.borrow_and_update();
        let id = Arc::new(OnceLock::new());
        let claim = opening.member.clone().map(|member| service.state().member_claims.claim(group.clone(), member));
        if let Some(member) = &opening.member {
            let _first = id.set(member.clone());
        }
        let credit = Arc::new(Credit::default());
        credit.give(opening.credit);
        Self {
            subscription_memory: None,
            opened_at: service.clock.now(),
            topics_at_open: topics.iter().copied().collect(),
            id,
            claim,
            generation: opening.generation,
            topics,
            assignment: BTreeSet::new(),
            partitions: AssignedPartitions::default(),
            last_serial: 0,
            joining: None,
            joins_again: false,
            heartbeat: None,
            starting: FuturesUnordered::new(),
            has_joined: false,
            has_sent_assignment: false,
            commits: Commits::default(),
            seeks: FuturesUnordered::new(),
            is_leaving: false,
            credit,
            items,
            item_sender,
            answers,
            heard_at: service.clock.instant(),
            rebalances: coordinator.rebalances(&group),
            may_rebalance: false,
            images,
            leadership,
            led,
            service,
            coordinator,
            group,
            opening,
        }
    }

    /// Runs until the client leaves or disconnects, or the session cannot continue on this node.
    pub(super) async fn run(mut self, mut requests: Requests<Request>) -> Result<()> {
        self.join();
        match self.serve(&mut requests).await {
            Ok(End::Left | End::Superseded) => Ok(()),
            Ok(End::Gone) => {
                self.lose_client().await;
                Ok(())
            }
            Ok(End::Failed(error)) => {
                self.lose_client().await;
                ended_by(error)
            }
            Err(error) => {
                if is_removed(error.code) && self.opening.instance.is_none() {
                    // It can return only as a new member. A static member returns to its place.
                    self.leave().await;
                }
                Err(error)
            }
        }
    }

    async fn lose_client(mut self) {
        if self.claim.is_none() && self.opening.instance.is_none() {
            // The client does not know its member id yet, so it cannot return as this member.
            self.leave().await;
        } else {
            self.await_return();
        }
    }

    async fn serve(&mut self, requests: &mut Requests<Request>) -> Result<End> {
        let shutdown = self.service.shutdown.requested();
        tokio::pin!(shutdown);
        loop {
            // Leaves once its commits and messages are done, because the group continues without it afterwards.
            let waiting = self.answers.waiting();
            if self.is_leaving && self.commits.len() == 0 && self.starting.is_empty() && waiting == 0 {
                self.leave().await;
                return Ok(End::Left);
            }
            let in_flight = self.commits.len() + self.seeks.len();
            let takes_requests = waiting < ANSWERS_WAITING_MAX && in_flight < IN_FLIGHT_MAX && !self.is_leaving;
            // The session timeout runs only once the member is in a generation: the client sends heartbeats from then
            // on.
            let is_in = self.has_joined;
            let silent_at = self.heard_at + self.session_timeout();
            tokio::select! {
                biased;
                () = &mut shutdown => return Err(ApiError::shutting_down()),
                () = superseded(self.claim.as_ref()) => return Ok(End::Superseded),
                sent = self.answers.send_waiting() => if sent.is_err() {
                    return Ok(End::Gone);
                },
                _ = self.leadership.changed() => self.check_leader()?,
                joined = finished(&mut self.joining) => {
                    self.joining = None;
                    self.joined(joined?).await?;
                }
                Some(starts) = self.starting.next(), if !self.starting.is_empty() => self.start(starts?),
                commit = self.commits.next() => self.committed(commit)?,
                Some(found) = self.seeks.next(), if !self.seeks.is_empty() => self.finish_seek(found),
                answer = finished(&mut self.heartbeat) => {
                    self.heartbeat = None;
                    let answered = self.heartbeat_answered(answer);
                    self.answer_rebalance();
                    answered?;
                }
                request = requests.next(), if takes_requests => match request {
                    Some(Ok(request)) => self.take(request).await?,
                    Some(Err(error)) => return Ok(End::Failed(error)),
                    None => return Ok(End::Gone),
                },
                Some(item) = self.items.recv(), if waiting < ANSWERS_WAITING_FOR_RECORDS => self.pass_on(item),
                _ = self.rebalances.changed() => {
                    self.may_rebalance = true;
                    self.answer_rebalance();
                }
                changed = self.images.changed() => match changed {
                    Ok(()) => self.check_topics(),
                    Err(_) => return Err(ApiError::shutting_down()),
                },
                () = tokio::time::sleep_until(silent_at), if is_in => return Err(self.silent()),
            }
        }
    }

    fn committed(&mut self, commit: FinishedCommit) -> Result<()> {
        let Some(now) = self.identity() else { return Ok(()) };
        match self.commits.outcome(commit, &now, self.joining.is_some()) {
            Outcome::Answered(mut answer, committed, memory) => {
                answer.refused.extend(committed.refused.into_iter().map(|one| self.service.refused(one)));
                self.send_holding(Kind::Committed(answer), memory);
                Ok(())
            }
            Outcome::Deferred => {
                if self.joining.is_none() {
                    self.join();
                }
                Ok(())
            }
            Outcome::Over(error) => Err(error),
        }
    }

    /// Ends the session when another node coordinates the group, or this node does so in a new term.
    fn check_leader(&mut self) -> Result<()> {
        let led = *self.leadership.borrow_and_update();
        if led.serves_writes && led.term == self.led.term {
            return Ok(());
        }
        Err(CoordinatorError::NotCoordinator { leader: led.other_leader() }.into())
    }

    /// Joins again when the topics that the member reads have changed.
    fn check_topics(&mut self) {
        let image = Arc::clone(&self.images.borrow_and_update());
        let topics = self.opening.subscription.topics(&image);
        if topics == self.topics {
            return;
        }
        let new: Vec<TopicId> = topics.iter().filter(|topic| !self.topics.contains(topic)).copied().collect();
        self.commit_starts(&image, &new);
        self.topics = topics;
        self.join();
    }

    fn send(&mut self, kind: Kind) {
        self.send_holding(kind, None);
    }

    /// Sends an answer that keeps the memory of its request until the client has taken it.
    fn send_holding(&mut self, kind: Kind, permit: Option<BytePermit>) {
        let message = v1::SessionResponse { kind: Some(kind) };
        self.answers.push(highwater_api_core::Answer { message, permit, has_log_slices: false });
    }

    fn session_timeout(&self) -> Duration {
        Duration::from_millis(self.opening.session_timeout_ms.into())
    }

    fn silent(&self) -> ApiError {
        let ms = self.opening.session_timeout_ms;
        let message =
            format!("no heartbeat within the session timeout of {ms} ms; the member was removed from its group");
        ApiError::new(ErrorCode::UnknownMember, message)
    }
}

/// Returns whether the error means that the member was removed.
const fn is_removed(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::UnknownMember | ErrorCode::IllegalGeneration)
}

/// Returns the result of the future, or never if there is none.
async fn finished<T>(in_flight: &mut Option<BoxFuture<'static, T>>) -> T {
    match in_flight {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}

async fn superseded(claim: Option<&Claim>) {
    match claim {
        Some(claim) => claim.superseded().await,
        None => std::future::pending().await,
    }
}
