//! The status that ends a failed call.

use std::sync::Arc;

use bytes::Bytes;
use highwater_proto::ERROR_METADATA_KEY;
use highwater_service::{ApiError, shorten};
use highwater_types::ErrorCode;
use prost::Message;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

/// The longest message. Clients close the connection at headers beyond 8 KiB, and these have the message twice, once with
/// up to three bytes for each of its own.
const MESSAGE_BYTES_MAX: usize = 1_500;

/// Maps each error code to a gRPC code. gRPC libraries retry `UNAVAILABLE` by themselves, so it is used only when the
/// request surely had no effect.
fn grpc_code(code: ErrorCode) -> Code {
    match code {
        ErrorCode::InvalidRequest
        | ErrorCode::InvalidTopicName
        | ErrorCode::InvalidConfig
        | ErrorCode::InvalidReplication
        | ErrorCode::CorruptBatch
        | ErrorCode::InvalidBatch
        | ErrorCode::InvalidTimestamp
        | ErrorCode::BatchTooLarge
        | ErrorCode::UnsupportedCompression => Code::InvalidArgument,
        ErrorCode::UnknownTopic
        | ErrorCode::UnknownPartition
        | ErrorCode::UnknownTransactionalId
        | ErrorCode::UnknownResource
        | ErrorCode::UnknownGroup => Code::NotFound,
        ErrorCode::TopicExists | ErrorCode::DuplicateSequence => Code::AlreadyExists,
        ErrorCode::OffsetOutOfRange => Code::OutOfRange,
        ErrorCode::OutOfOrderSequence
        | ErrorCode::UnknownProducer
        | ErrorCode::ProducerFenced
        | ErrorCode::UnknownMember
        | ErrorCode::IllegalGeneration
        | ErrorCode::FencedInstance
        | ErrorCode::GroupNotEmpty
        | ErrorCode::InconsistentProtocol
        | ErrorCode::NotAssigned
        | ErrorCode::TransactionNotOpen
        | ErrorCode::LeaseLost
        | ErrorCode::MessageSettled
        | ErrorCode::NotLeader => Code::FailedPrecondition,
        ErrorCode::RebalanceInProgress
        | ErrorCode::TransactionEnding
        | ErrorCode::MessageBusy
        | ErrorCode::MessageLeased => Code::Aborted,
        ErrorCode::LeaderUnavailable | ErrorCode::ShuttingDown | ErrorCode::BucketUnavailable => Code::Unavailable,
        ErrorCode::DiskFull | ErrorCode::Overloaded | ErrorCode::GroupLimit => Code::ResourceExhausted,
        ErrorCode::OutcomeUnknown => Code::Unknown,
        ErrorCode::Unsupported => Code::Unimplemented,
        ErrorCode::Unauthenticated => Code::Unauthenticated,
        ErrorCode::PermissionDenied => Code::PermissionDenied,
        // A failed disk, bugs, and codes that were added later than this table.
        _ => Code::Internal,
    }
}

/// Converts an error to the status that ends a call, with the details in its metadata.
pub(super) fn status_of(mut error: ApiError) -> Status {
    shorten(&mut error.message, MESSAGE_BYTES_MAX);
    let details = error.to_message().encode_to_vec();
    let mut status = Status::new(grpc_code(error.code), error.message.clone());
    status.metadata_mut().insert_bin(ERROR_METADATA_KEY, MetadataValue::from_bytes(&Bytes::from(details)));
    status.set_source(Arc::new(error));
    status
}

#[cfg(test)]
mod tests {
    use highwater_proto::v1;
    use highwater_types::{NodeId, Offset, OffsetRange, Sequence};

    use super::*;

    #[test]
    fn only_what_was_not_done_invites_a_library_to_try_again() {
        for code in ErrorCode::ALL.iter().filter(|code| grpc_code(**code) == Code::Unavailable) {
            assert!(code.is_retryable(), "{code}");
            assert!(!matches!(code, ErrorCode::OutcomeUnknown | ErrorCode::StorageFailed), "{code}");
        }
    }

    #[test]
    fn an_error_about_a_huge_name_fits_into_the_headers() {
        let status = status_of(ApiError::invalid(format!("group '{}' is too long", "ä".repeat(100_000))));
        assert!(status.message().starts_with("group 'ä") && status.message().ends_with("ä' is too long"));
        assert!(
            status.into_http::<()>().headers().values().map(tonic::codegen::http::HeaderValue::len).sum::<usize>()
                < 7_500
        );
    }

    #[test]
    fn a_status_carries_its_details() {
        let range = OffsetRange::new(Offset::ZERO, Offset::ZERO.saturating_add(9));
        let mut error = ApiError::new(ErrorCode::OffsetOutOfRange, "no such offset").with_valid(range);
        error.leader = Some(NodeId::new(3));
        error.expected_sequence = Some(Sequence::new(5));
        let status = status_of(error);
        assert_eq!(status.code(), Code::OutOfRange);
        let details = status.metadata().get_bin(ERROR_METADATA_KEY).unwrap().to_bytes().unwrap();
        let error = v1::Error::decode(details).unwrap();
        assert_eq!((error.valid_start, error.valid_end), (Some(0), Some(9)));
        assert_eq!((error.leader_node, error.expected_sequence), (Some(3), Some(5)));
        assert_eq!(error.code(), v1::ErrorCode::OffsetOutOfRange);
    }
}
