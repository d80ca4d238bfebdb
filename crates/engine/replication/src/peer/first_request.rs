//! The first request on each new connection to another node. Nothing else is sent there before the answer is checked.
//!
//! Never: used on connections for a single request ([`Peers::ask_address`](super::Peers::ask_address)).

use highwater_proto::internal::v1::{ControlRequest, ControlResponse};
use highwater_types::NodeId;

use super::error::PeerError;

/// A first request, and the check of its answer.
pub trait FirstRequest: Send + Sync + 'static {
    fn request(&self) -> ControlRequest;

    /// Checks whether other requests may go to the node that gave this answer.
    ///
    /// # Errors
    /// When they may not: the connection is closed, and made again later.
    fn check(&self, node: NodeId, answer: &ControlResponse) -> Result<(), PeerError>;
}
