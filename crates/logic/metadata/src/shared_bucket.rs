//! The bucket of the cluster, and the nodes that have found it.
//!
//! Equal settings do not prove that two nodes have the same bucket: a path may lead to a directory on each machine. The
//! replicas would then remove records that only one machine has. So each node reports the id that it reads there.

use highwater_types::{BucketId, NodeId, NodeUuid, message};

use crate::{Member, MetadataImage};

/// The bucket of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedBucket {
    pub id: BucketId,
    /// The data directories of the nodes that have read this id from their bucket.
    pub found_by: Vec<NodeUuid>,
}

message! { SharedBucket { id = 1, found_by = 2 } }

/// The report of a node about its bucket. The first one decides which bucket the cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BucketFound {
    /// The data directory of the node.
    pub node: NodeUuid,
    /// The id that it has read.
    pub id: BucketId,
    /// The bucket that the operator has given up.
    pub replaces: Option<BucketId>,
}

message! { BucketFound { node = 1, id = 2, replaces = 3 } }

impl SharedBucket {
    /// Returns the nodes that have to find the bucket before it is written to. A minority that is down is not awaited.
    pub fn awaited(&self, image: &MetadataImage) -> Vec<NodeId> {
        let missing = || image.members().filter(|member| !self.found_by.contains(&member.registration.uuid));
        let is_minority = 2 * missing().count() < image.members().len();
        missing().filter(|member| !(is_minority && member.is_fenced)).map(Member::node).collect()
    }
}
