//! Conversions between the messages of `highwater.v1` and the node's own types, for positions and limits of reads, and
//! for acknowledgements. A value that cannot be converted is rejected here.

use std::time::Duration;

use highwater_broker::partition::{Acks, AppendAck, Position};
use highwater_proto::v1;
use highwater_types::{ErrorCode, LeaderEpoch, Offset, OffsetRange, PartitionId, Timestamp, TopicId, limits};

use crate::error::{ApiError, Result};

/// The first record of a partition.
pub const START: v1::Position = v1::Position { at: Some(v1::position::At::Start(v1::position::Start {})) };
/// The end of a partition, after its last record.
pub const END: v1::Position = v1::Position { at: Some(v1::position::At::End(v1::position::End {})) };

/// Returns the requested durability; the default is a quorum.
pub fn acks_of(acks: v1::Acks) -> Acks {
    match acks {
        v1::Acks::None => Acks::None,
        v1::Acks::Leader => Acks::Leader,
        v1::Acks::Unspecified | v1::Acks::Quorum => Acks::Quorum,
    }
}

/// Converts a durability for the wire.
pub fn wire_acks_of(acks: Acks) -> v1::Acks {
    match acks {
        Acks::None => v1::Acks::None,
        Acks::Leader => v1::Acks::Leader,
        Acks::Quorum => v1::Acks::Quorum,
    }
}

/// Converts an acknowledgement for the wire.
pub fn wire_ack_of(topic_id: Option<TopicId>, partition: PartitionId, ack: &AppendAck) -> v1::ProduceAck {
    v1::ProduceAck {
        partition: partition.get(),
        base_offset: ack.base_offset.map_or(-1, Offset::to_wire),
        timestamp_ms: ack.timestamp.as_ms(),
        record_count: ack.record_count,
        duplicate: ack.duplicate,
        durability: wire_acks_of(ack.acks).into(),
        leader_epoch: ack.leader_epoch.get(),
        topic_id: topic_id.map(|id| id.to_string()).unwrap_or_default(),
    }
}

/// Reads the acknowledgement of another node.
pub fn ack_of(ack: &v1::ProduceAck) -> AppendAck {
    AppendAck {
        base_offset: Offset::from_wire(ack.base_offset),
        timestamp: Timestamp::from_ms(ack.timestamp_ms),
        record_count: ack.record_count,
        duplicate: ack.duplicate,
        acks: acks_of(ack.durability()),
        leader_epoch: LeaderEpoch::new(ack.leader_epoch),
    }
}

/// Returns the position to read from.
pub fn position_of(position: Option<v1::Position>) -> Result<Position> {
    match position.and_then(|position| position.at) {
        Some(v1::position::At::Offset(offset)) => match Offset::from_wire(offset) {
            Some(offset) => Ok(Position::Offset(offset)),
            None => Err(ApiError::new(ErrorCode::OffsetOutOfRange, format!("offset {offset} is negative"))),
        },
        Some(v1::position::At::TimestampMs(ms)) => Ok(Position::Timestamp(Timestamp::from_ms(ms))),
        Some(v1::position::At::Start(_)) => Ok(Position::Start),
        Some(v1::position::At::End(_)) => Ok(Position::End),
        None => Err(ApiError::invalid("the request must specify a position to read from")),
    }
}

/// Returns how long a read may wait: as long as requested, up to the server's limit.
pub fn wait_of(ms: u32) -> Duration {
    Duration::from_millis(u64::from(ms).min(limits::READ_WAIT_MS_MAX))
}

/// Returns the requested size, `default` if the request says 0, and never more than `max`.
pub fn bytes_of(requested: u32, default: usize, max: usize) -> usize {
    match usize::try_from(requested) {
        Ok(0) => default,
        Ok(bytes) => bytes.min(max),
        Err(_) => max,
    }
}

pub fn gap_to_wire(gap: &OffsetRange) -> v1::Gap {
    v1::Gap { missing_from: gap.start.to_wire(), continues_at: gap.end.to_wire() }
}
