//! Links through other nodes, for two nodes that both run but cannot reach each other.
//!
//! ```text
//!   node 1 ──hello of 1, "to node 3"──► node 2 ──hello of 1──► node 3
//!   node 1 ◄──────hello of 3─────────── node 2 ◄──hello of 3── node 3        then node 2 copies frames both ways
//! ```
//!
//! Owns: the search for a relay, and the relay's part. A relay takes the path of its own link to the target, which may
//! lead through another relay.
//! Never: reads the frames. Pings, requests and budgets work from end to end, as on a direct link.
//!
//! Invariant: a link passes no node twice, and at most [`RELAYS_MAX`] relays.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use highwater_types::{FeatureLevel, NodeId};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::error::PeerError;
use super::frame::{Frame, FrameReader, FrameWriter, Malformed};
use super::hello::{self, Hello, Refusal};
use super::link::LinkHandle;
use super::message::Kind;
use super::peers::Shared;
use super::serve::next;
use super::transport::{Lane, Link};
use super::writer::Timing;
use super::{DIAL_TIMEOUT, SILENCE_MAX};

/// The maximum number of nodes between the two ends of a link.
const RELAYS_MAX: usize = 3;
/// The time in which a node has to say whether it reaches another one.
const QUESTION_TIMEOUT: Duration = Duration::from_millis(300);

/// The way that a link takes.
#[derive(Clone, Debug)]
pub(super) struct Path {
    /// The address that is dialed: the target's, or that of the first relay.
    pub(super) address: String,
    /// The relays, in order; empty for a direct link.
    pub(super) via: Vec<NodeId>,
    /// The time at which the link was opened.
    pub(super) since: Instant,
}

/// Asks the directly connected nodes whether they reach `node`, and opens a link through the nearest that does.
pub(super) async fn find(shared: &Shared, node: NodeId) -> Option<(Link, Path)> {
    let me = shared.me();
    let own = me.node?;
    let is_candidate = |other: NodeId, path: &Path| {
        other != node && path.via.is_empty() && shared.understands(other, FeatureLevel::SEVEN)
    };
    let candidates = shared.links().into_iter().filter(|(other, _, path)| is_candidate(*other, path));
    let offers = candidates.map(|(relay, link, path)| async move {
        let further = timeout(QUESTION_TIMEOUT, ask(&link, node)).await.ok()??;
        let via: Vec<NodeId> = std::iter::once(relay).chain(further).collect();
        (via.len() <= RELAYS_MAX && !via.contains(&own)).then_some(Path { via, ..path })
    });
    let mut offers: Vec<Path> = join_all(offers).await.into_iter().flatten().collect();
    offers.sort_by_key(|path| path.via.len());
    for path in offers {
        match dial(shared, node, &path, me.clone()).await {
            Ok(link) => return Some((link, Path { since: shared.clock.instant(), ..path })),
            Err(error) => tracing::debug!(%node, %error, "a node cannot be reached through another one"),
        }
    }
    None
}

/// Returns the relays of the other side's link to `node`; `None` if it has no link.
async fn ask(link: &LinkHandle, node: NodeId) -> Option<Vec<NodeId>> {
    let question = Bytes::copy_from_slice(&node.get().to_le_bytes());
    let mut answer = link.send(Lane::Urgent, Timing::Now, Kind::Path, question.into()).await.ok()?;
    let relays = answer.get().await.ok()?.into_bytes();
    Some(relays.as_chunks().0.iter().map(|number| NodeId::new(u64::from_le_bytes(*number))).collect())
}

/// Answers the question of [`ask`].
pub(super) fn answer(shared: &Shared, question: Frame) -> Result<Frame, String> {
    let node = FrameReader::new("question for a path", question).u64().map_err(|malformed| malformed.to_string())?;
    let path = shared.path_to(NodeId::new(node)).ok_or_else(|| format!("this node has no link to node {node}"))?;
    let mut out = FrameWriter::default();
    path.via.iter().for_each(|relay| out.put_u64(relay.get()));
    Ok(out.finish())
}

/// Opens a link to `node` along a path, and greets with `ours`.
pub(super) async fn dial(shared: &Shared, node: NodeId, path: &Path, mut ours: Hello) -> Result<Link, PeerError> {
    let (address, is_relayed) = (path.address.as_str(), !path.via.is_empty());
    ours.route.to = is_relayed.then_some(node);
    let mut link = shared.dial(address, ours).await?;
    if is_relayed {
        let first = next(&mut link.urgent.from_peer, Some(DIAL_TIMEOUT)).await;
        let first = first.map_err(|reason| PeerError::unreachable(address, reason))?;
        link.theirs = read_greeting(first).map_err(|refusal| PeerError::refused(address, refusal))?;
        shared.check(&link.theirs).map_err(|refusal| PeerError::refused(address, refusal))?;
    }
    if link.theirs.node == Some(node) {
        return Ok(link);
    }
    let theirs = link.theirs.node.unwrap_or(NodeId::new(0));
    Err(PeerError::refused(address, Refusal::OtherNode { expected: node, theirs }))
}

/// Continues a link to `target`, and copies its frames until it ends. Returns the reason.
pub(super) async fn pass_on(shared: &Shared, near: Link, target: NodeId) -> String {
    let (mut theirs, own) = (near.theirs.clone(), shared.me().node);
    theirs.route.via.extend(own);
    let has_passed = |node: &NodeId| theirs.node == Some(*node) || theirs.route.via.contains(node);
    let is_usable =
        |path: &Path| theirs.route.via.len() + path.via.len() <= RELAYS_MAX && !path.via.iter().any(has_passed);
    let Some(path) = shared.path_to(target).filter(is_usable) else {
        return format!("this node has no usable link to node {target}");
    };
    let far = match dial(shared, target, &path, theirs).await {
        Ok(far) => far,
        Err(error) => return error.to_string(),
    };
    if near.urgent.to_peer.send(write_greeting(&far.theirs)).await.is_err() {
        return "it was closed".to_owned();
    }
    // Both ends send pings on the urgent lane, so the relay notices when both have vanished.
    tokio::select! {
        biased;
        reason = copy(near.urgent.from_peer, far.urgent.to_peer, Some(SILENCE_MAX)) => reason,
        reason = copy(far.urgent.from_peer, near.urgent.to_peer, Some(SILENCE_MAX)) => reason,
        reason = copy(near.bulk.from_peer, far.bulk.to_peer, None) => reason,
        reason = copy(far.bulk.from_peer, near.bulk.to_peer, None) => reason,
    }
}

async fn copy(
    mut from: mpsc::Receiver<Result<Frame, String>>,
    to: mpsc::Sender<Frame>,
    silence_max: Option<Duration>,
) -> String {
    loop {
        let frame = match next(&mut from, silence_max).await {
            Ok(frame) => frame,
            Err(reason) => return reason,
        };
        if to.send(frame).await.is_err() {
            return "it was closed".to_owned();
        }
    }
}

/// Encodes the target's greeting for the node that dialed: the length of the hello, the hello, and the introduction.
fn write_greeting(theirs: &Hello) -> Frame {
    let (mut out, hello) = (FrameWriter::default(), hello::encode(theirs));
    out.put_count(hello.len());
    out.put_frame(hello);
    out.put_slice(&hello::introduce(theirs));
    out.finish()
}

fn read_greeting(frame: Frame) -> Result<Hello, Refusal> {
    let mut input = FrameReader::new("greeting", frame);
    let hello: Result<Frame, Malformed> = input.count(1).and_then(|bytes| input.frame(bytes));
    hello::decode(hello?, Some(&input.rest()?))
}
