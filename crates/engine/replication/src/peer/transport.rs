//! The interface that creates links to other nodes. Implemented over gRPC and in memory.

use std::fmt;

use futures_util::future::BoxFuture;
use tokio::sync::mpsc;

use super::error::PeerError;
use super::frame::Frame;
use super::hello::{Hello, Refusal};

/// A lane of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Small messages that elections and users wait for. They never wait for bulk.
    Urgent,
    /// Appends and snapshots.
    Bulk,
}

/// One side's end of a lane. Frames arrive whole, in order and once, or the lane ends.
pub struct Pipe {
    /// The channel to the other side. It is full while the other side does not keep up, and closed when the link is
    /// gone.
    pub to_peer: mpsc::Sender<Frame>,
    /// The channel from the other side. It ends with the reason, or without one when the link is gone.
    pub from_peer: mpsc::Receiver<Result<Frame, String>>,
}

/// A connection between two nodes that have greeted each other. It closes when either side drops either of its pipes.
pub struct Link {
    /// The hello of the other side.
    pub theirs: Hello,
    /// The urgent lane.
    pub urgent: Pipe,
    /// The bulk lane.
    pub bulk: Pipe,
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").field("theirs", &self.theirs).finish_non_exhaustive()
    }
}

/// A future that resolves to a new link.
pub type Dialing = BoxFuture<'static, Result<Link, PeerError>>;

/// A means to connect to other nodes.
pub trait Transport: Send + Sync + 'static {
    /// Connects to `address` (HOST:PORT) and greets with `ours`. Gives up by itself after a second or two.
    fn dial(&self, address: &str, ours: Hello) -> Dialing;
}

/// The receiver of links that other nodes dial.
pub trait Accept: Send + Sync + 'static {
    /// Checks a greeting, and returns the answer to it.
    ///
    /// # Errors
    /// When that node may not talk to this one.
    fn greet(&self, theirs: &Hello) -> Result<Hello, Refusal>;

    /// Serves a link until it is gone. Returns at once.
    fn accept(&self, link: Link);
}
