//! Maps failures to Kafka's error codes, in one table.
//!
//! Owns: the numbers, which every API takes from here. The reason of a failure is in [`ApiError`].
//!
//! Where Kafka has no matching code, a failure that may pass gets a code after which clients search for the leader and
//! retry, and a permanent failure gets a code after which they give up.
//!
//! Clients expect certain codes for each API. Older clients give up for good after other codes, or throw an exception
//! in the middle of their work. So the same failure has a different code in some APIs: see [`KafkaCode::in_fetch`] and
//! the similar functions.

use highwater_service::ApiError;
use highwater_types::ErrorCode;

/// An error code on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KafkaCode(i16);

macro_rules! kafka_codes {
    ($($name:ident = $number:literal;)+) => {
        impl KafkaCode {
            $(pub(super) const $name: Self = Self($number);)+
        }
    };
}

kafka_codes! {
    UNKNOWN_SERVER_ERROR = -1;
    NONE = 0;
    OFFSET_OUT_OF_RANGE = 1;
    CORRUPT_MESSAGE = 2;
    UNKNOWN_TOPIC_OR_PARTITION = 3;
    LEADER_NOT_AVAILABLE = 5;
    NOT_LEADER_OR_FOLLOWER = 6;
    REQUEST_TIMED_OUT = 7;
    MESSAGE_TOO_LARGE = 10;
    OFFSET_METADATA_TOO_LARGE = 12;
    COORDINATOR_LOAD_IN_PROGRESS = 14;
    COORDINATOR_NOT_AVAILABLE = 15;
    NOT_COORDINATOR = 16;
    INVALID_TOPIC_EXCEPTION = 17;
    INVALID_REQUIRED_ACKS = 21;
    ILLEGAL_GENERATION = 22;
    INCONSISTENT_GROUP_PROTOCOL = 23;
    INVALID_GROUP_ID = 24;
    UNKNOWN_MEMBER_ID = 25;
    INVALID_SESSION_TIMEOUT = 26;
    REBALANCE_IN_PROGRESS = 27;
    TOPIC_AUTHORIZATION_FAILED = 29;
    GROUP_AUTHORIZATION_FAILED = 30;
    CLUSTER_AUTHORIZATION_FAILED = 31;
    INVALID_TIMESTAMP = 32;
    UNSUPPORTED_SASL_MECHANISM = 33;
    ILLEGAL_SASL_STATE = 34;
    UNSUPPORTED_VERSION = 35;
    TOPIC_ALREADY_EXISTS = 36;
    INVALID_PARTITIONS = 37;
    INVALID_REPLICATION_FACTOR = 38;
    INVALID_REPLICA_ASSIGNMENT = 39;
    INVALID_CONFIG = 40;
    INVALID_REQUEST = 42;
    UNSUPPORTED_FOR_MESSAGE_FORMAT = 43;
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45;
    DUPLICATE_SEQUENCE_NUMBER = 46;
    INVALID_PRODUCER_EPOCH = 47;
    INVALID_TXN_STATE = 48;
    INVALID_PRODUCER_ID_MAPPING = 49;
    INVALID_TRANSACTION_TIMEOUT = 50;
    CONCURRENT_TRANSACTIONS = 51;
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53;
    SECURITY_DISABLED = 54;
    OPERATION_NOT_ATTEMPTED = 55;
    KAFKA_STORAGE_ERROR = 56;
    SASL_AUTHENTICATION_FAILED = 58;
    UNKNOWN_PRODUCER_ID = 59;
    REASSIGNMENT_IN_PROGRESS = 60;
    NON_EMPTY_GROUP = 68;
    GROUP_ID_NOT_FOUND = 69;
    FETCH_SESSION_ID_NOT_FOUND = 70;
    INVALID_FETCH_SESSION_EPOCH = 71;
    FENCED_LEADER_EPOCH = 74;
    UNKNOWN_LEADER_EPOCH = 75;
    UNSUPPORTED_COMPRESSION_TYPE = 76;
    MEMBER_ID_REQUIRED = 79;
    PREFERRED_LEADER_NOT_AVAILABLE = 80;
    GROUP_MAX_SIZE_REACHED = 81;
    FENCED_INSTANCE_ID = 82;
    ELECTION_NOT_NEEDED = 84;
    NO_REASSIGNMENT_IN_PROGRESS = 85;
    GROUP_SUBSCRIBED_TO_TOPIC = 86;
    INVALID_RECORD = 87;
    UNSTABLE_OFFSET_COMMIT = 88;
    PRODUCER_FENCED = 90;
    RESOURCE_NOT_FOUND = 91;
    UNKNOWN_TOPIC_ID = 100;
    TRANSACTIONAL_ID_NOT_FOUND = 105;
    FETCH_SESSION_TOPIC_ID_ERROR = 106;
    FENCED_MEMBER_EPOCH = 110;
    UNRELEASED_INSTANCE_ID = 111;
    UNSUPPORTED_ASSIGNOR = 112;
    STALE_MEMBER_EPOCH = 113;
    MISMATCHED_ENDPOINT_TYPE = 114;
    UNSUPPORTED_ENDPOINT_TYPE = 115;
    TRANSACTION_ABORTABLE = 120;
    INVALID_RECORD_STATE = 121;
    SHARE_SESSION_NOT_FOUND = 122;
    INVALID_SHARE_SESSION_EPOCH = 123;
    INVALID_REGULAR_EXPRESSION = 128;
    REBOOTSTRAP_REQUIRED = 129;
    SHARE_SESSION_LIMIT_REACHED = 133;
}

impl KafkaCode {
    /// Returns the number on the wire.
    pub(super) const fn number(self) -> i16 {
        self.0
    }

    /// Returns the code for a failure at a group coordinator. Kafka has one code for a coordinator on another node and
    /// one for a missing coordinator. Those are among the few codes after which a member searches for the coordinator
    /// and continues.
    pub(super) fn of_coordinator(code: ErrorCode) -> Self {
        match code {
            ErrorCode::NotLeader | ErrorCode::ShuttingDown => Self::NOT_COORDINATOR,
            ErrorCode::PermissionDenied => Self::GROUP_AUTHORIZATION_FAILED,
            ErrorCode::LeaderUnavailable
            | ErrorCode::OutcomeUnknown
            | ErrorCode::DiskFull
            | ErrorCode::StorageFailed
            | ErrorCode::BucketUnavailable
            | ErrorCode::Overloaded => Self::COORDINATOR_NOT_AVAILABLE,
            other => other.into(),
        }
    }

    /// Returns the code for a fetched partition. The Java client throws an exception for all other codes, after it has
    /// moved its positions.
    pub(super) const fn in_fetch(self) -> Self {
        match self {
            Self::NONE
            | Self::OFFSET_OUT_OF_RANGE
            | Self::UNKNOWN_TOPIC_OR_PARTITION
            | Self::NOT_LEADER_OR_FOLLOWER
            | Self::KAFKA_STORAGE_ERROR
            | Self::FENCED_LEADER_EPOCH
            | Self::UNKNOWN_LEADER_EPOCH
            | Self::UNKNOWN_TOPIC_ID
            | Self::TOPIC_AUTHORIZATION_FAILED
            | Self::UNKNOWN_SERVER_ERROR => self,
            Self::INVALID_TOPIC_EXCEPTION => Self::UNKNOWN_TOPIC_OR_PARTITION,
            _ => Self::NOT_LEADER_OR_FOLLOWER,
        }
    }

    /// Does the same for a share consumer. It knows no offsets, and another leader has no more room for its group.
    pub(super) const fn in_share_fetch(self) -> Self {
        match self {
            Self::OFFSET_OUT_OF_RANGE => Self::NOT_LEADER_OR_FOLLOWER,
            Self::GROUP_MAX_SIZE_REACHED => self,
            other => other.in_fetch(),
        }
    }

    /// Returns the code for a batch that was queued and not acknowledged. After `KAFKA_STORAGE_ERROR`, clients report
    /// that the batch is not stored, but a failed sync leaves that open.
    pub(super) fn in_produce(code: ErrorCode) -> Self {
        match code {
            ErrorCode::StorageFailed => Self::REQUEST_TIMED_OUT,
            other => other.into(),
        }
    }

    /// Returns the code for a failed search for a coordinator: only after this one do older clients retry.
    pub(super) const fn in_find_coordinator(self) -> Self {
        match self {
            Self::NOT_COORDINATOR => Self::COORDINATOR_NOT_AVAILABLE,
            other => other,
        }
    }

    /// Returns the code for a failed offset fetch: only after this one do older clients search for the coordinator and
    /// retry.
    pub(super) const fn in_offset_fetch(self) -> Self {
        match self {
            Self::COORDINATOR_NOT_AVAILABLE | Self::REQUEST_TIMED_OUT => Self::NOT_COORDINATOR,
            other => other,
        }
    }

    /// Returns the code for a failed allocation of a producer id. Failures that may pass are reported as a coordinator
    /// that is loading, because older clients give up for good after all other codes.
    pub(super) const fn in_init_producer_id(code: ErrorCode) -> Self {
        match code {
            ErrorCode::Internal | ErrorCode::Unsupported => Self::UNKNOWN_SERVER_ERROR,
            _ => Self::COORDINATOR_LOAD_IN_PROGRESS,
        }
    }
}

impl From<ErrorCode> for KafkaCode {
    fn from(code: ErrorCode) -> Self {
        match code {
            ErrorCode::InvalidRequest | ErrorCode::NotAssigned => Self::INVALID_REQUEST,
            ErrorCode::LeaseLost | ErrorCode::MessageSettled => Self::INVALID_RECORD_STATE,
            ErrorCode::MessageBusy | ErrorCode::MessageLeased => Self::REQUEST_TIMED_OUT,
            ErrorCode::UnknownTopic | ErrorCode::UnknownPartition => Self::UNKNOWN_TOPIC_OR_PARTITION,
            ErrorCode::TopicExists => Self::TOPIC_ALREADY_EXISTS,
            ErrorCode::PermissionDenied => Self::TOPIC_AUTHORIZATION_FAILED,
            ErrorCode::InvalidTopicName => Self::INVALID_TOPIC_EXCEPTION,
            ErrorCode::InvalidConfig => Self::INVALID_CONFIG,
            ErrorCode::InvalidReplication => Self::INVALID_REPLICATION_FACTOR,
            ErrorCode::OffsetOutOfRange => Self::OFFSET_OUT_OF_RANGE,
            ErrorCode::CorruptBatch => Self::CORRUPT_MESSAGE,
            ErrorCode::InvalidBatch => Self::INVALID_RECORD,
            ErrorCode::InvalidTimestamp => Self::INVALID_TIMESTAMP,
            ErrorCode::BatchTooLarge => Self::MESSAGE_TOO_LARGE,
            ErrorCode::UnsupportedCompression => Self::UNSUPPORTED_COMPRESSION_TYPE,
            ErrorCode::OutOfOrderSequence => Self::OUT_OF_ORDER_SEQUENCE_NUMBER,
            ErrorCode::ProducerFenced => Self::INVALID_PRODUCER_EPOCH,
            ErrorCode::DuplicateSequence => Self::DUPLICATE_SEQUENCE_NUMBER,
            ErrorCode::UnknownProducer => Self::UNKNOWN_PRODUCER_ID,
            // Another node takes over the partitions of a stopping node. Only `Metadata` reports a partition without a
            // leader as such.
            ErrorCode::NotLeader | ErrorCode::ShuttingDown | ErrorCode::LeaderUnavailable => {
                Self::NOT_LEADER_OR_FOLLOWER
            }
            ErrorCode::DiskFull | ErrorCode::StorageFailed | ErrorCode::BucketUnavailable => Self::KAFKA_STORAGE_ERROR,
            ErrorCode::Overloaded | ErrorCode::OutcomeUnknown | ErrorCode::TransactionEnding => Self::REQUEST_TIMED_OUT,
            ErrorCode::Unsupported => Self::UNSUPPORTED_FOR_MESSAGE_FORMAT,
            ErrorCode::UnknownTransactionalId => Self::INVALID_PRODUCER_ID_MAPPING,
            ErrorCode::TransactionNotOpen => Self::INVALID_TXN_STATE,
            ErrorCode::UnknownGroup => Self::GROUP_ID_NOT_FOUND,
            ErrorCode::UnknownMember => Self::UNKNOWN_MEMBER_ID,
            ErrorCode::IllegalGeneration => Self::ILLEGAL_GENERATION,
            ErrorCode::FencedInstance => Self::FENCED_INSTANCE_ID,
            ErrorCode::RebalanceInProgress => Self::REBALANCE_IN_PROGRESS,
            ErrorCode::GroupNotEmpty => Self::NON_EMPTY_GROUP,
            ErrorCode::GroupLimit => Self::GROUP_MAX_SIZE_REACHED,
            ErrorCode::InconsistentProtocol => Self::INCONSISTENT_GROUP_PROTOCOL,
            // Codes that were added to the table later have no equivalent that clients know.
            ErrorCode::Internal | _ => Self::UNKNOWN_SERVER_ERROR,
        }
    }
}

impl From<&ApiError> for KafkaCode {
    fn from(failure: &ApiError) -> Self {
        failure.code.into()
    }
}

/// A Kafka error code with a message for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Refusal {
    pub(super) code: KafkaCode,
    pub(super) message: String,
    /// The indexes of the records that caused the failure, in their batch.
    pub(super) records: Box<[u32]>,
}

impl Refusal {
    pub(super) fn new(code: KafkaCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), records: Box::default() }
    }
}

impl<F: Into<ApiError>> From<F> for Refusal {
    fn from(failure: F) -> Self {
        let failure = failure.into();
        Self { code: failure.code.into(), records: failure.bad_records().into(), message: failure.message }
    }
}

pub(super) fn code_of<T>(result: &Result<T, Refusal>) -> i16 {
    result.as_ref().map_or_else(|refusal| refusal.code, |_| KafkaCode::NONE).number()
}

/// Returns the message of a failed result.
pub(super) fn message_of<T>(result: &Result<T, Refusal>) -> Option<&str> {
    result.as_ref().err().map(|refusal| refusal.message.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retryable_errors_have_codes_after_which_clients_retry() {
        // The codes after which clients retry by themselves.
        let retried = [
            KafkaCode::NOT_LEADER_OR_FOLLOWER,
            KafkaCode::REQUEST_TIMED_OUT,
            KafkaCode::KAFKA_STORAGE_ERROR,
            KafkaCode::REBALANCE_IN_PROGRESS,
        ];
        for code in ErrorCode::ALL {
            let kafka = KafkaCode::from(*code);
            assert!(!code.is_retryable() || retried.contains(&kafka), "{code} became {kafka:?}");
            assert_ne!(kafka, KafkaCode::NONE, "{code}");
        }
    }

    #[test]
    fn each_api_has_codes_that_its_clients_accept() {
        // The codes that the Java clients 2.4 to 4.3 accept for a fetched partition.
        let in_fetch = [-1, 0, 1, 3, 6, 9, 29, 56, 74, 75, 78, 100];
        for code in ErrorCode::ALL {
            let kafka = KafkaCode::from(*code);
            assert!(in_fetch.contains(&kafka.in_fetch().number()), "Fetch: {code} became {kafka:?}");
            let offsets = KafkaCode::of_coordinator(*code).in_offset_fetch();
            assert!(!code.is_retryable() || [16, 27].contains(&offsets.number()), "OffsetFetch: {code} is {offsets:?}");
            let id = KafkaCode::in_init_producer_id(*code);
            assert!(!code.is_retryable() || id.number() == 14, "InitProducerId: {code} became {id:?}");
            let search = KafkaCode::of_coordinator(*code).in_find_coordinator();
            assert_ne!(search, KafkaCode::NOT_COORDINATOR, "FindCoordinator: {code}");
        }
    }

    #[test]
    fn an_unknown_outcome_has_a_code_that_clients_take_for_one() {
        for code in [ErrorCode::OutcomeUnknown, ErrorCode::StorageFailed] {
            // librdkafka reports a batch as possibly persisted after this code.
            assert_eq!(KafkaCode::in_produce(code), KafkaCode::REQUEST_TIMED_OUT, "{code}");
            // Kafka's coordinators give this code when their own write has timed out.
            assert_eq!(KafkaCode::of_coordinator(code), KafkaCode::COORDINATOR_NOT_AVAILABLE, "{code}");
            let in_transaction = crate::transactions::refused(true)(ApiError::new(code, ""));
            assert_eq!(in_transaction.code, KafkaCode::COORDINATOR_NOT_AVAILABLE, "{code}");
        }
        assert_eq!(KafkaCode::from(ErrorCode::OutcomeUnknown), KafkaCode::REQUEST_TIMED_OUT);
    }
}
