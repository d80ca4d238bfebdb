//! Values for unit tests.

use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset, PartitionId, TopicName};

use crate::error::ServerError;
use crate::topic_partition::TopicPartitionName;

pub(crate) fn offset(offset: u64) -> Offset {
    Offset::new(offset).unwrap()
}

/// Returns the name of a partition of the topic `t`.
pub(crate) fn name(partition: u32) -> TopicPartitionName {
    TopicPartitionName::new(TopicName::new("t").unwrap(), PartitionId::new(partition))
}

/// Returns an error of the server, in the form of the API.
pub(crate) fn wire_error(code: ErrorCode) -> v1::Error {
    let message = format!("{code} by the test");
    v1::Error { code: code.number(), message, retryable: code.is_retryable(), ..v1::Error::default() }
}

pub(crate) fn error(code: ErrorCode) -> ServerError {
    ServerError::from_wire(wire_error(code))
}
