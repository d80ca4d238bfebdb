//! Checks whether this data directory is the newest one that the node had.
//!
//! An older copy lacks votes and records that other nodes rely on. With its vote, a leader could be elected that lacks
//! acknowledged records. Each node remembers the newest start of all others ([`highwater_storage::starts`]). Two nodes
//! exchange what they remember before anything else passes between them, and every second while they run. A node that
//! others have seen at a later point than its own directory knows ends at once.
//!
//! ```text
//!   start ─► mark durable ─► contact all others ─► all have answered, or VOTE_TIMEOUT is over ─► vote
//!                               └─► one remembers more ─► disconnect from the others, end
//! ```
//!
//! Owns: the exchange about starts, and the decision when this node may vote. The exchange also carries the time of each
//! node, because that has to be known before the first vote, too.
//! Never: waits longer than [`VOTE_TIMEOUT`] for nodes that do not answer. After that the node continues, because a
//! cluster has to come up without the nodes that are down.
//!
//! Invariants:
//! - The marks that this node reports about itself are durable here.
//! - A node answers only after the marks in the request are durable on its disk. So every node that has answered a
//!   voting node remembers its start.
//! - Each node also passes on what it remembers about third nodes, so one witness is enough.

mod message;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_metadata::MetadataImage;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::error::Reason;
use highwater_proto::internal::v1::{ControlRequest, ControlResponse, KnownStarts, WhoAreYou};
use highwater_storage::{DataDir, FileError, Identity, StartFile, StartMark, Starts, starts};
use highwater_types::{NodeId, Timestamp};
use tokio::sync::watch;

use super::conditions::DiskProbe;
use super::error::StartError;
use super::formation::ClusterOptions;
use super::supervise::{Failures, NodeFailure};
use super::{address_book, on_disk};
use crate::clock::Clock;
use crate::controller::health::node_list;
use crate::peer::{FirstRequest, PeerError, Peers, Refusal};
use crate::planted::{Bug, is_planted};
use crate::raft::Voting;
use crate::runtime::blocking;

/// The time that a starting node waits for the answers of the others.
const VOTE_TIMEOUT: Duration = Duration::from_secs(3);

/// The interval at which a node raises its mark and exchanges marks with the others.
const BEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The time that one exchange waits for the answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

type Images = watch::Receiver<Arc<MetadataImage>>;

/// The marks of this node's starts, and the remembered marks of the others. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(super) struct Freshness(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    node: NodeId,
    file: StartFile,
    clock: Clock,
    peers: Peers,
    voting: Voting,
    failures: Failures,
    probe: DiskProbe,
    /// The nodes that remember this start, or cannot.
    compared: watch::Sender<BTreeSet<NodeId>>,
}

/// The first request on each link. It holds the state weakly, so that links do not keep the data directory open.
struct FirstExchange(Weak<Inner>);

impl Freshness {
    /// Records that the node starts. The node does not vote until [`Freshness::run`] or [`Freshness::allow_alone`]
    /// allows it.
    pub(super) async fn begin(
        data: &Arc<DataDir>,
        identity: Identity,
        clock: &Clock,
        peers: &Peers,
        failures: &Failures,
    ) -> Result<Self, StartError> {
        let on = Arc::clone(data);
        let nonce = clock.unique_id().into_bytes();
        let now = clock.trusted();
        let file = on_disk(move || Ok(on.begin_start(nonce, now)?)).await?;
        let (clock, peers, failures) = (clock.clone(), peers.clone(), failures.clone());
        let (voting, compared) = (Voting::not_yet(), watch::Sender::default());
        let (node, probe) = (identity.node, DiskProbe::default());
        let inner = Arc::new(Inner { node, file, clock, peers, voting, failures, probe, compared });
        inner.peers.set_first_request(Arc::new(FirstExchange(Arc::downgrade(&inner))));
        Ok(Self(inner))
    }

    /// Returns the node's permission to vote.
    pub(super) fn voting(&self) -> Voting {
        self.0.voting.clone()
    }

    /// Returns the probe for a slow disk: the writes of the marks, of which there is at least one in two seconds.
    pub(super) fn disk_probe(&self) -> DiskProbe {
        self.0.probe.clone()
    }

    /// Takes the time in the request of another node, and returns the one for the answer.
    pub(super) fn exchange_time(&self, theirs: Timestamp) -> Timestamp {
        self.0.clock.hear_late(theirs);
        self.0.clock.own_time()
    }

    /// Allows the node to vote at once, because it has no peers.
    pub(super) fn allow_alone(&self) {
        self.0.clock.begin_alone();
        self.0.voting.allow();
    }

    /// Allows the node to vote when that is safe, and raises its mark regularly until `stop`.
    pub(super) async fn run(self, options: ClusterOptions, images: Images, stop: impl Future<Output = ()>) {
        let allowed = async {
            self.allow_when_compared(&options, images.clone()).await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = stop => {}
            () = allowed => {}
            () = self.raise_marks(&options, &images) => {}
        }
    }

    /// Allows the node to vote as soon as all others have compared their marks, or the time is up.
    async fn allow_when_compared(&self, options: &ClusterOptions, mut images: Images) {
        let mut compared = self.0.compared.subscribe();
        let timeout = tokio::time::sleep(VOTE_TIMEOUT);
        tokio::pin!(timeout);
        loop {
            let others = self.others(options, &images.borrow_and_update());
            let missing: BTreeSet<NodeId> = others.difference(&compared.borrow_and_update()).copied().collect();
            if missing.is_empty() && !others.is_empty() {
                break;
            }
            tokio::select! {
                () = &mut timeout => {
                    if !missing.is_empty() {
                        let missing = node_list(&missing);
                        tracing::info!(missing, "not all other nodes could confirm that the data directory is current");
                    }
                    break;
                }
                Ok(()) = compared.changed() => {}
                Ok(()) = images.changed() => {}
            }
        }
        if self.0.failures.noted().is_none() {
            self.0.voting.allow();
        }
    }

    /// Raises the mark of this node regularly, first on its own disk and then on the other nodes.
    async fn raise_marks(&self, options: &ClusterOptions, images: &Images) {
        let (mut flushed, mut has_skipped) = (0, false);
        loop {
            tokio::time::sleep(BEAT_INTERVAL).await;
            // Without new writes a copy lacks nothing, so half the rate is enough.
            let before = std::mem::replace(&mut flushed, self.0.file.flush_rounds());
            has_skipped = !has_skipped && before == flushed;
            if has_skipped {
                continue;
            }
            let image = Arc::clone(&images.borrow());
            self.0.file.note(|starts| starts.retain(|node| !image.is_removed(node)));
            self.0.clock.retain_nodes(|node| !image.is_removed(node));
            self.0.probe.set(Some(self.0.clock.instant()));
            let written = self.0.write().await;
            self.0.probe.set(None);
            if let Err(error) = written {
                // A failed disk ends the node; a full one only leaves the mark as it was.
                tracing::debug!(%error, "cannot update the start history");
            }
            let others = self.others(options, &image).into_iter().filter(|node| self.0.peers.is_connected(*node));
            let _late = tokio::time::timeout(ANSWER_TIMEOUT, join_all(others.map(|node| self.ask(node)))).await;
        }
    }

    /// Returns the other nodes, as far as they are known.
    fn others(&self, options: &ClusterOptions, image: &MetadataImage) -> BTreeSet<NodeId> {
        address_book::of_nodes(image, options).into_keys().filter(|node| *node != self.0.node).collect()
    }

    async fn ask(&self, node: NodeId) {
        if let Ok(answer) = self.0.peers.ask(node, self.0.request()).await
            && let Err(error) = self.0.check(node, &answer)
        {
            // If the other nodes refuse this one for good, `membership` ends it.
            tracing::debug!(%node, %error, "cannot compare start histories with a node");
        }
    }

    /// Returns the number of the newest start of another node that this one knows of.
    pub(super) fn last_start_of(&self, node: NodeId) -> Option<u64> {
        self.0.file.with(|starts| starts.of(node).iter().map(|mark| mark.number).max())
    }

    /// Answers a node that has sent its marks.
    pub(super) async fn answer(&self, from: NodeId, theirs: &KnownStarts) -> Result<KnownStarts, FileError> {
        if let Err(refusal) = self.0.compare(from, theirs) {
            // That node detects it itself, from the answer.
            tracing::debug!(node = %from, %refusal, "refused a node");
        } else if !self.0.has_all_starts().await {
            // That node may vote once it has the answer. Nodes that contact this one later have to see its start.
            self.0.write().await?;
        }
        Ok(self.0.file.with(message::known))
    }
}

impl Inner {
    fn request(&self) -> ControlRequest {
        let starts = Some(self.file.with(message::known));
        let (uptime_ms, time_ms) = (self.clock.uptime_ms(), self.clock.own_time().as_ms());
        ControlRequest { kind: Some(Ask::WhoAreYou(WhoAreYou { starts, uptime_ms, time_ms })) }
    }

    /// Raises the mark of this node, and makes the received marks durable.
    async fn write(self: &Arc<Self>) -> Result<(), FileError> {
        let inner = Arc::clone(self);
        // The next start trusts this time.
        let now = self.clock.trusted();
        // The work is lost only when the process ends.
        blocking(move || inner.file.beat(now)).await.unwrap_or(Ok(()))
    }

    /// Returns whether the start of each node that this one has heard of is durable here.
    async fn has_all_starts(self: &Arc<Self>) -> bool {
        let inner = Arc::clone(self);
        blocking(move || inner.file.has_all_starts()).await.unwrap_or(true)
    }

    /// Checks the answer of a node to this one's marks. By then, they are durable there.
    fn check(&self, node: NodeId, answer: &ControlResponse) -> Result<(), PeerError> {
        let address = || format!("node {node}");
        match &answer.kind {
            Some(Answer::Identified(identified)) => {
                // An older version sends no starts, and remembers none.
                if let Some(theirs) = &identified.starts {
                    let refused = |refusal| PeerError::Refused { address: address(), refusal };
                    self.compare(node, theirs).map_err(refused)?;
                }
                if let Some(time_ms) = identified.time_ms {
                    self.clock.hear(node, Timestamp::from_ms(time_ms), identified.asked_at_ms);
                }
                self.clock.confirm();
                self.compared.send_if_modified(|compared| compared.insert(node));
                Ok(())
            }
            Some(Answer::Error(error)) if error.reason() == Reason::Refused => {
                let refusal = Refusal::Theirs { words: error.message.clone() };
                Err(PeerError::Refused { address: address(), refusal })
            }
            Some(Answer::Error(error)) => {
                Err(PeerError::Answered { address: address(), reason: error.message.clone() })
            }
            _ => Err(PeerError::Answered { address: address(), reason: "a message of the wrong kind".to_owned() }),
        }
    }

    /// Notes the marks of another node.
    fn compare(&self, from: NodeId, theirs: &KnownStarts) -> Result<(), Refusal> {
        let (own, others) = message::read(theirs);
        // The copy of a whole cluster remembers starts that the originals never had, and must not end them by that.
        self.file.with(|starts| check_current(starts, from, &own))?;
        let remembered = others.iter().filter(|(node, _)| *node == self.node).map(|(_, mark)| *mark);
        let lacking = |starts: &Starts| remembered.into_iter().find_map(|mark| Some((mark, lacks(starts, mark)?)));
        if let Some((remembered, found)) = self.file.with(lacking) {
            self.end(NodeFailure::OlderCopy { node: self.node, found, witness: from, remembered });
            return Err(Refusal::OlderCopy { node: self.node, found, remembered });
        }
        self.file.note(|starts| remember(starts, self.node, from, &own, &others))
    }

    /// Ends this node, and disconnects it from the others, because what it sends may be wrong.
    fn end(&self, failure: NodeFailure) {
        self.voting.forbid();
        self.failures.report(failure);
        self.peers.cut();
    }
}

/// Returns the newest mark of this directory, if the directory lacks the remembered one.
fn lacks(starts: &Starts, remembered: StartMark) -> Option<StartMark> {
    if starts.holds(remembered) || is_check_disabled() {
        return None;
    }
    starts.newest()
}

/// Returns whether a simulation has planted a bug that disables these checks.
fn is_check_disabled() -> bool {
    is_planted(Bug::OlderCopyTaken) || is_planted(Bug::ReusedNodeId)
}

/// Returns whether a node may have sent `earlier` just before `later`: a request can overtake an answer that was sent
/// before it. If the directory is a copy after all, its node detects that itself, from the answer.
fn is_overtaken(earlier: StartMark, later: StartMark) -> bool {
    const BEATS_MAX: u64 = 3;
    let is_same_start = (earlier.number, earlier.nonce) == (later.number, later.nonce);
    is_same_start && later.beat.saturating_sub(earlier.beat) <= BEATS_MAX
}

/// Checks that the directory of `from`, whose marks are `own`, has every mark that was seen of it.
fn check_current(starts: &Starts, from: NodeId, own: &[StartMark]) -> Result<(), Refusal> {
    let Some(newest) = own.last().filter(|_| !is_check_disabled()) else { return Ok(()) };
    let is_there = |mark: StartMark| starts::holds(own, mark) || is_overtaken(*newest, mark);
    let lacking = starts.of(from).iter().copied().find(|mark| !is_there(*mark));
    lacking.map_or(Ok(()), |remembered| Err(Refusal::OlderCopy { node: from, found: *newest, remembered }))
}

/// Remembers what `from` reports about itself and about others, unless its directory lacks a mark that was seen before.
fn remember(
    starts: &mut Starts,
    this: NodeId,
    from: NodeId,
    own: &[StartMark],
    others: &[(NodeId, StartMark)],
) -> Result<(), Refusal> {
    check_current(starts, from, own)?;
    if let Some(newest) = own.last() {
        starts.confirm(from, *newest);
    }
    for (node, mark) in others {
        if *node != this {
            starts.remember(*node, *mark);
        }
    }
    Ok(())
}

impl FirstRequest for FirstExchange {
    fn request(&self) -> ControlRequest {
        self.0.upgrade().map_or_else(ControlRequest::default, |inner| inner.request())
    }

    fn check(&self, node: NodeId, answer: &ControlResponse) -> Result<(), PeerError> {
        self.0.upgrade().ok_or(PeerError::Stopped)?.check(node, answer)
    }
}
