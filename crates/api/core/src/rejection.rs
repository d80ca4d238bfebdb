//! Errors of operations whose requests name several things, such as a group, a transactional id and some topics. The same
//! [`ErrorCode`] can concern each of them, and some protocols have to say which.

use highwater_groups::consumer::command::{ConsumerError, MemberError};
use highwater_types::ErrorCode;

use crate::ApiError;

/// Something for each partition of some topics, which are identified by their names.
pub type ByTopic<T> = Vec<(String, Vec<T>)>;

/// The result for each partition of a request, with the partition's number, in the order of the request.
pub type PartitionResults<T, Topic = String> = Vec<(Topic, Vec<(i32, Result<T, Rejection>)>)>;

/// An error, with the part of the request that it concerns.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{error}")]
pub struct Rejection {
    /// The part of the request.
    pub subject: Subject,
    pub error: ApiError,
}

/// The part of a request that an error concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The topic, the partition or its records.
    Partition,
    /// Another partition of a request that succeeds for all of them or for none.
    OtherPartition,
    /// The id of the topic, which is unknown.
    TopicId,
    /// The leader epoch, which is older than that of the leader.
    OlderEpoch,
    /// The leader epoch, which is newer than that of this node.
    NewerEpoch,
    /// The condition for the acknowledgement, which is invalid.
    Acks,
    /// The cluster as a whole.
    Cluster,
    /// The transactional id or its coordinator.
    Transaction,
    /// The group, its member or its coordinator.
    Group,
    /// The id of the group, which is invalid.
    GroupId,
    /// The share session, which does not exist.
    UnknownShareSession,
    /// The epoch of the share session, which is not the next one.
    ShareSessionEpoch,
    /// The share session, for which the node has no room.
    ShareSessionLimit,
    /// The epoch of the member, which has to join again.
    FencedEpoch,
    /// The instance id, which another member still has.
    InstanceInUse,
    /// The assignor, which is unknown.
    Assignor,
    /// The epoch of the member, which may try again with its newest one.
    StaleEpoch,
    /// The regular expression, which is invalid.
    Pattern,
    /// The kind of request, which not every node knows yet.
    Feature,
    /// The session timeout, which is out of bounds.
    SessionTimeout,
    /// The text that is attached to an offset, which is too long.
    OffsetMetadata,
    /// The committed offset, which a member of the group still needs.
    OffsetInUse,
    /// The committed offset, which an open transaction is going to replace.
    UnstableOffset,
}

impl Subject {
    /// Returns an error about this part of the request.
    pub const fn with(self, error: ApiError) -> Rejection {
        Rejection { subject: self, error }
    }
}

impl From<ApiError> for Rejection {
    fn from(error: ApiError) -> Self {
        Subject::Partition.with(error)
    }
}

impl From<ConsumerError> for Rejection {
    fn from(error: ConsumerError) -> Self {
        let (subject, code) = match error {
            ConsumerError::Member(error) => return error.into(),
            ConsumerError::Limit(error) => return Subject::Group.with(error.into()),
            ConsumerError::Invalid { .. } => (Subject::Group, ErrorCode::InvalidRequest),
            ConsumerError::GroupNotFound(_) | ConsumerError::OtherKind(_) => (Subject::Group, ErrorCode::UnknownGroup),
            ConsumerError::FencedEpoch { .. } => (Subject::FencedEpoch, ErrorCode::IllegalGeneration),
            ConsumerError::UnreleasedInstance { .. } => (Subject::InstanceInUse, ErrorCode::FencedInstance),
        };
        subject.with(ApiError::new(code, error.to_string()))
    }
}

impl From<MemberError> for Rejection {
    fn from(error: MemberError) -> Self {
        match error {
            MemberError::StaleEpoch { .. } => Subject::StaleEpoch.with(error.into()),
            _ => Subject::Group.with(error.into()),
        }
    }
}
