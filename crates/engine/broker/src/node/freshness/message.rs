//! The encoding of the marks that a node knows.

use highwater_proto::internal::v1::{KnownStarts, StartMark as Message};
use highwater_storage::{StartMark, Starts};
use highwater_types::NodeId;

/// The maximum number of its last starts that a node sends. Only the node itself can check older ones.
const TOLD_MAX: usize = 64;

/// Encodes the marks that this node knows.
pub(super) fn known(starts: &Starts) -> KnownStarts {
    let own = starts.last(TOLD_MAX).map(|mark| message(NodeId::new(0), mark));
    let others = starts.others().map(|(node, mark)| message(node, mark));
    KnownStarts { own: own.collect(), others: others.collect() }
}

/// Decodes the marks of another node: those of its own starts, and those that it remembers about others.
pub(super) fn read(known: &KnownStarts) -> (Vec<StartMark>, Vec<(NodeId, StartMark)>) {
    let own = known.own.iter().filter_map(mark).collect();
    let others = known.others.iter().filter_map(|other| Some((NodeId::new(other.node), mark(other)?)));
    (own, others.collect())
}

fn message(node: NodeId, mark: StartMark) -> Message {
    let StartMark { number, beat, nonce } = mark;
    Message { node: node.get(), number, beat, nonce: bytes::Bytes::copy_from_slice(&nonce) }
}

fn mark(message: &Message) -> Option<StartMark> {
    let nonce = message.nonce[..].try_into().ok()?;
    Some(StartMark { number: message.number, beat: message.beat, nonce })
}
