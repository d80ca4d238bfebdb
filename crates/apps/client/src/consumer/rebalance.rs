//! Assignments, and the listener for rebalances.

use highwater_proto::v1;
use highwater_types::Offset;

use crate::topic_partition::TopicPartitionName;

/// A partition that was assigned to a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AssignedPartition {
    /// The partition.
    pub partition: TopicPartitionName,
    /// The offset of the first record to read: the group's committed offset, or the one that
    /// [`OffsetReset`](crate::OffsetReset) selects. `None` if neither is known:
    /// [`ConsumeError::Partition`](crate::ConsumeError::Partition) contains the reason, and the partition is read after
    /// a seek.
    pub offset: Option<Offset>,
}

impl AssignedPartition {
    pub(super) fn from_wire(wire: &v1::AssignedPartition) -> Option<Self> {
        let partition = TopicPartitionName::from_wire(&wire.topic, wire.partition)?;
        Some(Self { partition, offset: Offset::from_wire(wire.offset) })
    }
}

/// Receives assignments and revocations of partitions; set with
/// [`ConsumerBuilder::on_rebalance`](crate::ConsumerBuilder::on_rebalance).
///
/// The consumer's own task calls the methods, one after the other, and does nothing else meanwhile, not even send
/// heartbeats. They should return quickly and must not block.
///
/// ```
/// use highwater_client::{AssignedPartition, RebalanceListener, TopicPartitionName};
///
/// struct Log;
///
/// impl RebalanceListener for Log {
///     fn assigned(&mut self, partitions: &[AssignedPartition]) {
///         for assigned in partitions {
///             eprintln!("{} from offset {:?} on", assigned.partition, assigned.offset);
///         }
///     }
///     fn revoked(&mut self, partitions: &[TopicPartitionName]) {
///         eprintln!("no longer: {partitions:?}");
///     }
/// }
/// ```
pub trait RebalanceListener: Send + 'static {
    /// Called when partitions are assigned to this consumer in addition to those that it has, before their first record
    /// is returned.
    fn assigned(&mut self, partitions: &[AssignedPartition]) {
        let _ = partitions;
    }

    /// Called when partitions move to another consumer, or when this one closes. No more records of them are returned.
    /// After this method returns, the consumer commits the done records if [`Commit::Every`](crate::Commit) is set, and
    /// then releases the partitions.
    fn revoked(&mut self, partitions: &[TopicPartitionName]) {
        let _ = partitions;
    }

    /// Called when partitions are already lost, because the group considered this consumer dead. Other members may read
    /// them, and nothing can be committed for them any more.
    fn lost(&mut self, partitions: &[TopicPartitionName]) {
        let _ = partitions;
    }
}

/// A listener that does nothing.
pub(super) struct NoListener;

impl RebalanceListener for NoListener {}
