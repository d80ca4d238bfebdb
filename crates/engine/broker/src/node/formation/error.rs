//! The errors of formation.

use highwater_storage::{FileError, Identity, SetIdentityError};
use highwater_types::{ClusterId, NodeId};

/// An error that keeps a node with an empty data directory from getting a place in a cluster, or with which it refuses
/// an offered place. Nothing changed.
#[derive(Debug, thiserror::Error)]
pub enum FormationError {
    #[error(
        "cluster.first_voters is [{}], and this node is reached at {own}; name each node by its cluster.advertised, \
         including this one, or set cluster.join instead",
        voters.join(", ")
    )]
    NotNamed {
        /// The list.
        voters: Vec<String>,
        /// The address of this node.
        own: String,
    },
    #[error(
        "cluster.addresses must contain {node}={own}, because this is node {node} and other nodes reach it there; correct \
         it or cluster.advertised, or unset it if the cluster has finished its move"
    )]
    NotListed {
        node: NodeId,
        /// Its address.
        own: String,
    },
    #[error(
        "cluster.addresses is set, but the data directory belongs to no cluster; put the node's directory in place, or \
         unset it for a new node"
    )]
    NothingToMove,
    /// Two nodes have different lists.
    #[error(
        "the node at {address} has cluster.first_voters [{}], this node [{}]; give all of them the same list in the \
         same order",
        theirs.join(", "), ours.join(", ")
    )]
    OtherList {
        /// The other node.
        address: String,
        /// Its list.
        theirs: Vec<String>,
        /// The list of this node.
        ours: Vec<String>,
    },
    /// The cluster exists, and another data directory has this node's place.
    #[error(
        "node {place} of cluster {cluster} is registered with a different data directory; a node that lost its data \
         must join under a new id: set cluster.join instead of cluster.first_voters, and see docs/operate/recovery.md"
    )]
    PlaceTaken { cluster: ClusterId, place: NodeId },
    /// The cluster exists, and this node was never part of it.
    #[error(
        "the node at {address} belongs to cluster {cluster}, which was formed without this node; to join it, set \
         cluster.join instead of cluster.first_voters"
    )]
    FormedWithout {
        /// The address of a node of that cluster.
        address: String,
        cluster: ClusterId,
    },
    /// Another first voter belongs to a cluster that was never finished, and whose founder had another data directory.
    #[error(
        "the node at {address} became node {node} of cluster {cluster}, whose founding node was lost before the \
         cluster was formed; it holds no records: empty its data directory, and start the first voters again"
    )]
    Abandoned {
        /// The address of that first voter.
        address: String,
        /// Its place.
        node: NodeId,
        cluster: ClusterId,
    },
    /// A place was offered to a node that already has one.
    #[error("this data directory is {present}; it cannot become node {offered} of cluster {cluster}")]
    HasAnother {
        present: Identity,
        /// The place that was offered.
        offered: NodeId,
        /// The cluster that offered it.
        cluster: ClusterId,
    },
    /// A place was offered to a node that does not expect one.
    #[error("this node is not among the first voters of a new cluster; it was set up to {instead}")]
    NotExpected {
        /// The role that it is configured for.
        instead: &'static str,
    },
    #[error("the node at {address} refused: {reason}")]
    Refused {
        address: String,
        /// Its message.
        reason: String,
    },
    /// Another node sent an invalid answer.
    #[error("the node at {address} sent a response without {what}; check that it runs the same version")]
    BadAnswer {
        address: String,
        /// The missing part.
        what: &'static str,
    },
    /// The identity cannot be written.
    #[error(transparent)]
    Identity(#[from] SetIdentityError),
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
}
