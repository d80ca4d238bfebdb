//! The one task that decides: takes a command, decides it on the newest image, proposes, and answers after the apply.
//!
//! It shares the request queue with the other replicated decisions (see `decisions`), but is no `DecisionTask`:
//! commands change each other's preconditions, so each one is decided on an image that includes the one
//! before. In return its caller learns for certain that a refused proposal changed nothing, and may repeat the command.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_metadata::{Command, CommandError, Context, Decision, MetadataImage, Policy, Reply, decide, record};
use highwater_storage::{EntryKind, Log, framed_bytes};
use highwater_types::{Term, TopicId, UserName};
use tokio::sync::{mpsc, oneshot, watch};

use super::ControllerError;
use super::heartbeats::Heartbeats;
use crate::clock::Clock;
use crate::decisions::{GatedRequests, Refusable, Refusal};
use crate::raft::{OWN_BYTES_MAX, Proposal, ProposeError, ProposeTicket, Replica};
use crate::runtime::step_aside;
use crate::shortage::Shortage;

/// The time in which the entry of a command has to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that a command waits for the outcome of an earlier one that timed out.
const SETTLE_TIMEOUT: Duration = Duration::from_millis(500);

/// The number of commands or records from which an entry takes no further command.
const SHARED_MAX: usize = 128;

/// A command, and the channel for its answer.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) command: Command,
    pub(super) user: Option<UserName>,
    pub(super) reply: oneshot::Sender<Result<Reply, ControllerError>>,
}

impl Request {
    const fn shares_entry(&self) -> bool {
        matches!(self.command, Command::Topology(_)) && !self.is_slow()
    }

    const fn is_slow(&self) -> bool {
        matches!(&self.command, Command::Topology(request) if request.is_slow())
    }

    fn answer(self, answer: Result<Reply, ControllerError>) {
        if let Err(error) = &answer {
            tracing::debug!(command = ?self.command, %error, "a command failed");
        }
        // The caller may have stopped waiting; the change remains.
        let _gone = self.reply.send(answer);
    }
}

impl Refusable for Request {
    fn refuse(self, refusal: Refusal) {
        let _gone = self.reply.send(Err(refusal.into()));
    }
}

pub(super) struct Task {
    pub(super) replica: Replica,
    pub(super) log: Log,
    pub(super) image: watch::Receiver<Arc<MetadataImage>>,
    pub(super) policy: Policy,
    pub(super) shortage: Shortage,
    pub(super) clock: Clock,
    pub(super) heartbeats: Heartbeats,
    /// An entry that timed out, so its command was answered with an unknown outcome. The next decision depends on its
    /// outcome.
    pub(super) undecided: Option<ProposeTicket>,
}

impl Task {
    /// Decides commands until `stop`. Commands that still wait then are answered as not executed.
    pub(super) async fn run(mut self, commands: mpsc::Receiver<Request>, stop: impl Future<Output = ()> + Send) {
        tokio::pin!(stop);
        let mut requests = GatedRequests::new(commands, self.replica.leadership());
        // A leader that has not yet applied what earlier leaders committed gets no command, because it would decide on
        // an old image.
        while let Some((request, leadership)) = requests.next(stop.as_mut()).await {
            match self.settle().await {
                Ok(()) => self.execute(request, &mut requests, leadership.term).await,
                Err(error) => request.answer(Err(error)),
            }
        }
        requests.close().await;
    }

    /// Executes a command, together with the declarations that wait behind a declaration.
    async fn execute(&mut self, first: Request, requests: &mut GatedRequests<Request>, term: Term) {
        let mut image = MetadataImage::clone(&self.image.borrow());
        let (mut next, mut records, mut decided) = (Some(first), Vec::new(), Vec::new());
        while let Some(request) = next {
            let start = records.len();
            let reply = step_aside(request.is_slow(), || self.decide(&image, &request)).map(|decision| {
                records.extend(decision.records);
                decision.reply
            });
            let has_room = request.shares_entry() && records.len().max(decided.len()) < SHARED_MAX;
            decided.push((request, reply));
            next = requests.next_if(|waiting| has_room && waiting.shares_entry());
            if next.is_some() {
                records.iter().skip(start).for_each(|record| image.replay(record));
            }
        }
        let committed = if records.is_empty() { Ok(()) } else { self.commit(record::encode(&records), term).await };
        for record in records.iter().filter(|_| committed.is_ok()) {
            match record.is_declaration() {
                true => tracing::debug!(%record, "metadata changed"),
                false => tracing::info!(%record, "metadata changed"),
            }
        }
        // Even a refusal may depend on the records before it.
        decided.into_iter().for_each(|(request, reply)| request.answer(committed.clone().and(reply)));
    }

    fn decide(
        &self,
        image: &MetadataImage,
        Request { command, user, .. }: &Request,
    ) -> Result<Decision, ControllerError> {
        if let Command::RemoveNode { node } = command
            && self.replica.members().all_voters().contains(node)
        {
            return Err(CommandError::NodeVotes { node: *node }.into());
        }
        Ok(decide(image, command, &self.context(user.clone()))?)
    }

    /// Waits for the outcome of an entry that timed out. Until then, the next image is unknown.
    async fn settle(&mut self) -> Result<(), ControllerError> {
        let Some(ticket) = &mut self.undecided else { return Ok(()) };
        if tokio::time::timeout(SETTLE_TIMEOUT, ticket).await.is_err() {
            return Err(ControllerError::NotController { leader: None });
        }
        self.undecided = None;
        Ok(())
    }

    /// Waits until the records are committed and applied. They were decided in `term` and are valid only in it.
    async fn commit(&mut self, payload: Bytes, term: Term) -> Result<(), ControllerError> {
        // A write that finds no room ends the Raft group, so the room is reserved before.
        self.log.reserve_urgently(framed_bytes(payload.len()) + OWN_BYTES_MAX)?;
        let proposal = Proposal { kind: EntryKind::Metadata, payload, term: Some(term), on_append: None, guard: None };
        let mut ticket = self.replica.submit(proposal).await;
        let Ok(done) = tokio::time::timeout(COMMIT_TIMEOUT, &mut ticket).await else {
            self.undecided = Some(ticket);
            return Err(ControllerError::OutcomeUnknown);
        };
        match done {
            Ok(_committed) => Ok(()),
            Err(ProposeError::NotLeader { leader }) => Err(ControllerError::NotController { leader }),
            Err(ProposeError::Stopped) => Err(ControllerError::Stopped),
            Err(ProposeError::OutcomeUnknown) => Err(match self.log.poisoned() {
                Some(poisoned) => ControllerError::StorageFailed { reason: poisoned.reason().to_owned() },
                None => ControllerError::OutcomeUnknown,
            }),
        }
    }

    fn context(&self, user: Option<UserName>) -> Context {
        Context {
            now: self.clock.now(),
            topic_id: TopicId::new(self.clock.unique_id()),
            seed: self.clock.unique_id().as_u64_pair().1,
            policy: Policy { memory: self.shortage.state(), ..self.policy },
            levels: self.heartbeats.levels(self.clock.instant()),
            disks: self.heartbeats.disks().into_iter().map(|(node, disk)| (node, disk.state())).collect(),
            user,
        }
    }
}
