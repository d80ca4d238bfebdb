//! The parameters and results of the consumer group calls, and their conversion from and to the wire format.
//!
//! Never: guesses. Values that the server did not report are `None`, and so are states that this version does not know.

use std::time::Duration;

use highwater_proto::v1;
use highwater_types::{LeaderEpoch, NodeId, Offset, PartitionId, Timestamp, number};

use crate::error::ServerError;
use crate::topic_partition::TopicPartitionName;
use crate::wire::{FromWire, Missing, wire_enums, wire_structs, wire_values};

number! {
    /// The number of a consumer group's current assignment; it grows with every rebalance.
    GroupGeneration(i32)
}

/// The state of a consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum GroupState {
    /// The group has no members. It may have offsets.
    Empty,
    /// The members are joining the next generation.
    PreparingRebalance,
    /// The partitions are being assigned.
    CompletingRebalance,
    /// Every member has its partitions.
    Stable,
    /// The group is being deleted.
    Dead,
}

/// An entry in a list of consumer groups.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupListing {
    /// The group's name.
    pub group: String,
    /// The group's state.
    pub state: Option<GroupState>,
    /// `highwater` for groups of this API, `consumer` or `consumer-incremental` for those of Kafka clients; empty if the
    /// group never had members.
    pub protocol_type: String,
    /// The node that coordinates the group.
    pub coordinator: NodeId,
    /// The number of members.
    pub members: u32,
}

/// A consumer group with its members and offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupDescription {
    /// The group's name.
    pub group: String,
    /// The group's state.
    pub state: Option<GroupState>,
    /// The group's generation.
    pub generation: GroupGeneration,
    /// `highwater` for groups of this API, `consumer` or `consumer-incremental` for those of Kafka clients; empty if the
    /// group never had members.
    pub protocol_type: String,
    /// The assignor in use; empty while the group has no members.
    pub assignor: String,
    /// The node that coordinates the group.
    pub coordinator: NodeId,
    /// The members.
    pub members: Vec<GroupMember>,
    /// One entry for each partition that has a committed offset or is assigned to a member.
    pub offsets: Vec<GroupOffset>,
}

/// One member of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupMember {
    /// The member's id, as required by [`Admin::fence_member`](crate::Admin::fence_member).
    pub member_id: String,
    /// The name that the member keeps over restarts, if it has one.
    pub instance_id: Option<String>,
    /// The name that the client gave itself.
    pub client_id: String,
    /// The host from which the member last connected.
    pub host: String,
    /// The partitions that are assigned to the member.
    pub partitions: Vec<TopicPartitionName>,
}

/// The progress of a consumer group in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The committed offset, which is the next record to read; `None` if nothing was committed.
    pub offset: Option<Offset>,
    /// The leader epoch of the last record that was read, if known.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The text that was committed with the offset.
    pub metadata: String,
    /// The time of the commit.
    pub committed_at: Option<Timestamp>,
    /// The first offset that is still stored; `None` if the partition's leader did not answer.
    pub log_start: Option<Offset>,
    /// The high watermark of the partition; `None` if the partition's leader did not answer.
    pub log_end: Option<Offset>,
    /// The number of stored records that the group has not read. Without a committed offset all stored records count.
    pub lag_records: Option<u64>,
    /// The age of the first unread record, by its timestamp; zero if none is unread.
    pub lag: Option<Duration>,
    /// The member to which the partition is assigned; `None` if it is unassigned.
    pub member_id: Option<String>,
}

/// An offset that was not committed or not deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RefusedOffset {
    /// The partition.
    pub partition: TopicPartitionName,
    /// The reason.
    pub error: ServerError,
}

wire_enums! {
    GroupState { Empty, PreparingRebalance, CompletingRebalance, Stable, Dead }
}

wire_values! {
    generation: i32 => GroupGeneration = Ok(Self::new(generation));
    name: v1::PartitionName => TopicPartitionName = Self::from_wire(&name.topic, name.partition).ok_or("a valid topic name");
}

wire_structs! {
    GroupListing => GroupListing { group, state, protocol_type, coordinator, members }
    GroupDescription => GroupDescription {
        group, state, generation, protocol_type, assignor, coordinator, members, offsets,
    }
    GroupMember => GroupMember { member_id, instance_id, client_id, host, partitions }
    GroupOffset => GroupOffset {
        topic, partition, offset, leader_epoch, metadata, committed_at = committed_at_ms, log_start, log_end,
        lag_records, lag = lag_ms, member_id,
    }
}

impl FromWire<v1::RefusedOffset> for RefusedOffset {
    fn from_wire(wire: v1::RefusedOffset) -> Result<Self, Missing> {
        let error = wire.error.map(ServerError::from_wire).ok_or("the reason of a refusal")?;
        let name = v1::PartitionName { topic: wire.topic, partition: wire.partition };
        Ok(Self { partition: FromWire::from_wire(name)?, error })
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::ErrorCode;

    use super::*;
    use crate::testing::wire_error;
    use crate::wire::WireEnum;

    #[test]
    fn values_that_the_server_did_not_report_are_none() {
        let empty = v1::GroupOffset { offset: Some(-1), ..v1::GroupOffset::default() };
        let empty: GroupOffset = FromWire::from_wire(empty).unwrap();
        assert_eq!((empty.offset, empty.lag, empty.member_id), (None, None, None));
        let newer: GroupListing = FromWire::from_wire(v1::GroupListing { state: 99, ..Default::default() }).unwrap();
        assert_eq!(newer.state, None, "a state of a newer server");
        let member: GroupMember = FromWire::from_wire(v1::GroupMember::default()).unwrap();
        assert_eq!(member.instance_id, None);
    }

    #[test]
    fn states_are_the_same_on_both_sides() {
        use GroupState::{CompletingRebalance, Dead, Empty, PreparingRebalance, Stable};
        for state in [Empty, PreparingRebalance, CompletingRebalance, Stable, Dead] {
            assert_eq!(GroupState::from_number(state.to_number()), Some(state));
        }
    }

    #[test]
    fn a_refusal_without_a_reason_is_incomplete() {
        let error = Some(wire_error(ErrorCode::UnknownPartition));
        let mut wire = v1::RefusedOffset { topic: "t".into(), partition: 4, error };
        let found: RefusedOffset = FromWire::from_wire(wire.clone()).unwrap();
        assert_eq!((found.error.code, found.partition.to_string()), (ErrorCode::UnknownPartition, "t-4".to_owned()));
        wire.error = None;
        assert!(RefusedOffset::from_wire(wire).is_err());
    }
}
