//! Maps the rejections of the service to Kafka's error codes, which depend on the part of the request that was rejected.

use highwater_service::{Rejection, Subject};

use super::error::{KafkaCode, Refusal};
use super::{groups, transactions};

/// Converts a rejection, for a request that does not know `PRODUCER_FENCED`.
pub(super) fn rejected(Rejection { subject, error }: Rejection) -> Refusal {
    let code = match subject {
        Subject::Partition => return error.into(),
        Subject::Transaction => return transactions::refused(false)(error),
        Subject::Group => return groups::refused(error),
        Subject::OtherPartition => KafkaCode::OPERATION_NOT_ATTEMPTED,
        Subject::TopicId => KafkaCode::UNKNOWN_TOPIC_ID,
        Subject::OlderEpoch => KafkaCode::FENCED_LEADER_EPOCH,
        Subject::NewerEpoch => KafkaCode::UNKNOWN_LEADER_EPOCH,
        Subject::Acks => KafkaCode::INVALID_REQUIRED_ACKS,
        Subject::Cluster => KafkaCode::CLUSTER_AUTHORIZATION_FAILED,
        Subject::GroupId => KafkaCode::INVALID_GROUP_ID,
        Subject::UnknownShareSession => KafkaCode::SHARE_SESSION_NOT_FOUND,
        Subject::ShareSessionEpoch => KafkaCode::INVALID_SHARE_SESSION_EPOCH,
        Subject::ShareSessionLimit => KafkaCode::SHARE_SESSION_LIMIT_REACHED,
        Subject::FencedEpoch => KafkaCode::FENCED_MEMBER_EPOCH,
        Subject::InstanceInUse => KafkaCode::UNRELEASED_INSTANCE_ID,
        Subject::Assignor => KafkaCode::UNSUPPORTED_ASSIGNOR,
        Subject::StaleEpoch => KafkaCode::STALE_MEMBER_EPOCH,
        Subject::Pattern => KafkaCode::INVALID_REGULAR_EXPRESSION,
        Subject::Feature => KafkaCode::UNSUPPORTED_VERSION,
        Subject::SessionTimeout => KafkaCode::INVALID_SESSION_TIMEOUT,
        Subject::OffsetMetadata => KafkaCode::OFFSET_METADATA_TOO_LARGE,
        Subject::OffsetInUse => KafkaCode::GROUP_SUBSCRIBED_TO_TOPIC,
        Subject::UnstableOffset => KafkaCode::UNSTABLE_OFFSET_COMMIT,
    };
    Refusal::new(code, error.message)
}
