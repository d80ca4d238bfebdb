//! The rules of the network for bytes from one end to another.
//!
//! Invariant: a cut applies to one direction of the connections that one end has opened to another. It affects neither
//! the opposite direction, nor the connections that the other end has opened.

use std::collections::BTreeMap;
use std::time::Duration;

/// An end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum End {
    /// Any process that is not a node.
    Client,
    Node(u64),
}

/// One direction of the connections that one end opens to another, on any of its ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Way {
    /// The end that sends the bytes.
    pub(super) from: End,
    /// The end that receives them.
    pub(super) to: End,
    /// Whether the receiver has opened the connection.
    pub(super) is_back: bool,
}

impl Way {
    /// Returns both directions of a connection: first from the end that opened it, then back.
    pub(super) const fn both(opener: End, acceptor: End) -> [Self; 2] {
        [Self { from: opener, to: acceptor, is_back: false }, Self { from: acceptor, to: opener, is_back: true }]
    }
}

/// The effect of a cut on one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Block {
    /// Bytes are held back, and arrive after the cut, as if a real network had retransmitted them.
    Hold,
    /// Bytes are lost; connections that lost some are reset after the cut.
    Drop,
    /// Connections are reset immediately, and so are new ones.
    Reset,
}

/// The current rules.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    blocks: BTreeMap<Way, Block>,
    delays: BTreeMap<(End, End), Duration>,
}

impl Rules {
    /// Returns the cut of a direction, if there is one.
    pub(super) fn block(&self, way: Way) -> Option<Block> {
        self.blocks.get(&way).copied()
    }

    /// Returns the delay from one end to another.
    #[must_use]
    pub fn delay(&self, from: End, to: End) -> Duration {
        self.delays.get(&(from, to)).copied().unwrap_or_default()
    }

    pub(super) fn set_block(&mut self, way: Way, block: Block) {
        self.blocks.insert(way, block);
    }

    pub(super) fn set_delay(&mut self, from: End, to: End, delay: Duration) {
        self.delays.insert((from, to), delay);
    }

    pub(super) fn clear(&mut self) {
        self.blocks.clear();
        self.delays.clear();
    }
}
