//! The stable error codes. Every protocol maps its own codes from these, and clients act on them.
//!
//! Released numbers and names never change and are never reused. `highwater.v1.ErrorCode` contains the same codes; a
//! test compares both.

use std::fmt;

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $number:literal, $text:literal, $retryable:literal;)+) => {
        /// Reason why an operation failed, for programs. The error text is for people.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum ErrorCode {
            $($(#[$doc])* $name = $number,)+
        }

        impl ErrorCode {
            /// All codes.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// Returns the number used in the protocol.
            #[must_use]
            pub const fn number(self) -> i32 {
                self as i32
            }

            /// Returns the code with this number in the protocol; `None` if this version does not know it.
            #[must_use]
            pub const fn from_number(number: i32) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)+
                    _ => None,
                }
            }

            /// Returns the name used in the protocol, in capitals.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)+
                }
            }

            /// Returns whether the same request may succeed later without a change. An idempotent producer can safely
            /// retry it.
            #[must_use]
            pub const fn is_retryable(self) -> bool {
                match self {
                    $(Self::$name => $retryable,)+
                }
            }
        }
    };
}

codes! {
    /// A bug in the server; its log contains details.
    Internal = 1, "INTERNAL", false;
    /// The request is invalid; nothing was done.
    InvalidRequest = 2, "INVALID_REQUEST", false;
    /// No topic has this name or id.
    UnknownTopic = 3, "UNKNOWN_TOPIC", false;
    /// The topic has no such partition.
    UnknownPartition = 4, "UNKNOWN_PARTITION", false;
    /// A topic with this name already exists.
    TopicExists = 5, "TOPIC_EXISTS", false;
    /// The name is not a valid topic name.
    InvalidTopicName = 6, "INVALID_TOPIC_NAME", false;
    /// A setting has an unknown name or an invalid value.
    InvalidConfig = 7, "INVALID_CONFIG", false;
    /// The cluster has too few nodes for the requested number of replicas.
    InvalidReplication = 8, "INVALID_REPLICATION", false;
    /// The offset was deleted or does not exist yet. The error text and details contain the valid range.
    OffsetOutOfRange = 9, "OFFSET_OUT_OF_RANGE", false;
    /// The batch's checksum does not match: the batch was damaged in transit.
    CorruptBatch = 10, "CORRUPT_BATCH", false;
    /// The batch is invalid; the error text contains the reason. Nothing was stored.
    InvalidBatch = 11, "INVALID_BATCH", false;
    /// The batch is larger than its topic allows. Nothing was stored.
    BatchTooLarge = 12, "BATCH_TOO_LARGE", false;
    /// This version does not support the compression codec.
    UnsupportedCompression = 13, "UNSUPPORTED_COMPRESSION", false;
    /// The sequence of an idempotent batch does not follow the previous one. Nothing was stored.
    OutOfOrderSequence = 14, "OUT_OF_ORDER_SEQUENCE", false;
    /// A newer instance of this producer exists. Nothing was stored.
    ProducerFenced = 15, "PRODUCER_FENCED", false;
    /// An idempotent batch was sent again, but its offset is no longer known. It is already stored.
    DuplicateSequence = 16, "DUPLICATE_SEQUENCE", false;
    /// Another node is the leader of the partition; request the metadata again.
    NotLeader = 17, "NOT_LEADER", true;
    /// The partition currently has no leader.
    LeaderUnavailable = 18, "LEADER_UNAVAILABLE", true;
    /// The disk is too full to accept records. Reading and deleting still work. Nothing was stored.
    DiskFull = 19, "DISK_FULL", true;
    /// The server currently has no memory left for requests. Nothing was stored.
    Overloaded = 20, "OVERLOADED", true;
    /// The node is shutting down. Nothing was stored.
    ShuttingDown = 21, "SHUTTING_DOWN", true;
    /// The node's disk failed, and the node stopped accepting writes. The record may or may not have been stored.
    StorageFailed = 22, "STORAGE_FAILED", true;
    /// The operation timed out. It may or may not have taken effect.
    OutcomeUnknown = 23, "OUTCOME_UNKNOWN", true;
    /// The server does not support this operation.
    Unsupported = 24, "UNSUPPORTED", false;
    /// The batch's idempotent producer is unknown, and this is not its first batch. This attempt stored nothing.
    /// Earlier attempts may have stored the batch, but the server may no longer know that.
    UnknownProducer = 25, "UNKNOWN_PRODUCER", false;
    /// The group does not exist.
    UnknownGroup = 26, "UNKNOWN_GROUP", false;
    /// The group does not have this member (any more). The client can join again as a new member.
    UnknownMember = 27, "UNKNOWN_MEMBER", false;
    /// The group has started a new generation; the member must join again.
    IllegalGeneration = 28, "ILLEGAL_GENERATION", false;
    /// Another client has replaced this static member.
    FencedInstance = 29, "FENCED_INSTANCE", false;
    /// The group is rebalancing.
    RebalanceInProgress = 30, "REBALANCE_IN_PROGRESS", true;
    /// The operation requires a group without members.
    GroupNotEmpty = 31, "GROUP_NOT_EMPTY", false;
    /// A limit on members, groups, offsets or their metadata is reached.
    GroupLimit = 32, "GROUP_LIMIT", false;
    /// The member's assignment strategies or its protocol type do not match those of the group.
    InconsistentProtocol = 33, "INCONSISTENT_PROTOCOL", false;
    /// The partition is not assigned to this member.
    NotAssigned = 34, "NOT_ASSIGNED", false;
    /// The worker no longer holds the lease of the message with this token.
    LeaseLost = 35, "LEASE_LOST", false;
    /// An earlier change of the message is still in progress.
    MessageBusy = 36, "MESSAGE_BUSY", true;
    /// A worker holds the lease of the message, and the operation requires a message without a lease.
    MessageLeased = 37, "MESSAGE_LEASED", true;
    /// The message is already acknowledged or dead for this group.
    MessageSettled = 38, "MESSAGE_SETTLED", false;
    /// The timestamp of a record is further in the future or past than its topic accepts. Nothing was stored.
    InvalidTimestamp = 39, "INVALID_TIMESTAMP", false;
    /// The cluster has users, and the request has no login or a wrong one. Nothing was done.
    Unauthenticated = 40, "UNAUTHENTICATED", false;
    /// The user has no permission for this. Nothing was done, and the thing that the request names may not exist.
    PermissionDenied = 41, "PERMISSION_DENIED", false;
    /// No producer has this transactional id.
    UnknownTransactionalId = 42, "UNKNOWN_TRANSACTIONAL_ID", false;
    /// The producer's last transaction is still ending.
    TransactionEnding = 43, "TRANSACTION_ENDING", true;
    /// The producer has no open transaction that the request fits.
    TransactionNotOpen = 44, "TRANSACTION_NOT_OPEN", false;
    /// There is no such virtual host, exchange, named queue or binding.
    UnknownResource = 45, "UNKNOWN_RESOURCE", false;
    /// The records are only in the bucket of tiered storage, which is slow or fails at the moment.
    BucketUnavailable = 46, "BUCKET_UNAVAILABLE", true;
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_codes_agree() {
        for code in ErrorCode::ALL {
            assert_eq!(ErrorCode::from_number(code.number()), Some(*code));
        }
        assert_eq!(ErrorCode::from_number(0), None, "0 is 'no error' on the wire");
    }
}
