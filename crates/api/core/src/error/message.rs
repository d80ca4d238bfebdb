//! The messages of `highwater.v1` for failures: in streams, in answers about several things, and between nodes.

use highwater_proto::v1;
use highwater_types::{ErrorCode, NodeId, Offset, OffsetRange, Sequence};

use super::{ApiError, Cause};

impl ApiError {
    /// Converts the error to a message.
    pub fn to_message(&self) -> v1::Error {
        v1::Error {
            code: self.code.number(),
            message: self.message.clone(),
            retryable: self.code.is_retryable() || self.cause == Some(Cause::TokenEnded),
            valid_start: self.valid.map(|range| range.start.to_wire()),
            valid_end: self.valid.map(|range| range.end.to_wire()),
            leader_node: self.leader.map(NodeId::get),
            leader_address: self.leader_address.clone(),
            expected_sequence: self.expected_sequence.map(Sequence::get),
        }
    }

    /// Reads the error from the message of another node.
    pub fn from_message(error: v1::Error) -> Self {
        let offset = |wire: Option<i64>| wire.and_then(Offset::from_wire);
        let valid = offset(error.valid_start).zip(offset(error.valid_end));
        Self {
            // A newer node may send a code that this version does not know.
            code: ErrorCode::from_number(error.code).unwrap_or(ErrorCode::Internal),
            message: error.message,
            valid: valid.map(|(start, end)| OffsetRange::new(start, end)),
            leader: error.leader_node.map(NodeId::new),
            leader_address: error.leader_address,
            expected_sequence: error.expected_sequence.map(Sequence::new),
            records: None,
            cause: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_on_the_wire_are_the_table_of_codes() {
        for code in ErrorCode::ALL {
            let wire = v1::ErrorCode::try_from(code.number()).expect("each code has its number on the wire");
            assert_eq!(wire.as_str_name(), format!("ERROR_CODE_{}", code.name()));
        }
        let unknown_here = (1..1_000)
            .filter(|number| v1::ErrorCode::try_from(*number).is_ok() && ErrorCode::from_number(*number).is_none());
        assert_eq!(unknown_here.count(), 0, "each number on the wire has its code");
    }

    #[test]
    fn a_message_carries_the_details() {
        let range = OffsetRange::new(Offset::ZERO, Offset::ZERO.saturating_add(9));
        let mut error = ApiError::new(ErrorCode::OffsetOutOfRange, "no such offset").with_valid(range);
        (error.leader, error.expected_sequence) = (Some(NodeId::new(3)), Some(Sequence::new(5)));
        assert_eq!(ApiError::from_message(error.to_message()), error);
    }
}
