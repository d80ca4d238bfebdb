//! The operations on the log of one partition that this node leads. They are not forwarded.

use futures_util::future::BoxFuture;
use highwater_api_log::local_replica::OffsetSpec;
use highwater_api_log::topics::check_name;
use highwater_metadata::Access;
use highwater_types::{ErrorCode, LeaderEpoch, Offset, Operation, ProducerEpoch, ProducerId, Sequence, Timestamp};
use tokio::time::Instant;

use super::Client;
use crate::{ApiError, Rejection, Result};

/// A partition, with the leader that the client expects.
#[derive(Clone, Copy, Debug)]
pub struct LedPartition<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    pub partition: i32,
    /// The epoch of its leader, if the client knows one.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// The offset of a record or of an end of the log.
#[derive(Clone, Copy, Debug)]
pub struct FoundOffset {
    pub offset: Offset,
    /// The timestamp of the record, if it was looked up.
    pub timestamp: Option<Timestamp>,
    /// The epoch of the current leader.
    pub leader_epoch: LeaderEpoch,
}

/// An idempotent producer that a partition remembers.
#[derive(Clone, Copy, Debug)]
pub struct KnownProducer {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    /// The sequence of its newest record.
    pub last_sequence: Sequence,
    /// The time of its last batch.
    pub last_seen: Timestamp,
    /// The first offset of its open transaction, if it has one.
    pub open_since: Option<Offset>,
}

impl Client {
    /// Finds an offset; `None` if no record matches. With `reads_committed`, the log ends at the last stable offset.
    pub fn find_offset<'a>(
        &'a self,
        at: LedPartition<'a>,
        spec: OffsetSpec,
        reads_committed: bool,
    ) -> BoxFuture<'a, Result<Option<FoundOffset>, Rejection>> {
        Box::pin(async move {
            let topic = self.permitted_name("find_offset", Operation::Describe, at.topic)?;
            self.wake(&topic, at.partition).await;
            let replica = self.local_leader_in(&topic, at.partition, at.leader_epoch)?;
            let leader_epoch = replica.leader_epoch();
            let found = replica.find_offset(spec, reads_committed).await?;
            Ok(found.map(|(offset, timestamp)| FoundOffset { offset, timestamp, leader_epoch }))
        })
    }

    /// Returns the last leader epoch up to `epoch`, and the end of its records; `None` if this node does not know `epoch`.
    pub fn end_of_epoch<'a>(
        &'a self,
        at: LedPartition<'a>,
        epoch: LeaderEpoch,
    ) -> BoxFuture<'a, Result<Option<(LeaderEpoch, Offset)>, Rejection>> {
        Box::pin(async move {
            let topic = self.permitted_name("end_of_epoch", Operation::Describe, at.topic)?;
            self.wake(&topic, at.partition).await;
            Ok(self.local_leader_in(&topic, at.partition, at.leader_epoch)?.end_of_epoch(epoch).await?)
        })
    }

    /// Deletes the records below an offset on every replica, or all committed records without an offset. Returns the
    /// first remaining offset. Gives up at `deadline`.
    pub fn delete_records<'a>(
        &'a self,
        topic: &'a str,
        partition: i32,
        below: Option<i64>,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Offset>> {
        Box::pin(async move {
            let name = check_name(topic)?;
            let needs = [Access::topic(Operation::Delete, topic)];
            let grant = self.0.authorize("delete_records", &needs, &|| format!("records of partition {partition}"))?;
            let delete = async {
                self.wake(&name, partition).await;
                let replica = self.local_leader(&name, partition)?;
                replica.delete_records(&self.0, below.map(valid_offset).transpose()?, deadline).await
            };
            grant.end(delete.await)
        })
    }

    /// Returns the idempotent producers that a partition remembers, sorted by id.
    pub fn describe_producers<'a>(
        &'a self,
        topic: &'a str,
        partition: i32,
    ) -> BoxFuture<'a, Result<Vec<KnownProducer>>> {
        Box::pin(async move {
            self.permitted_partition("describe_producers", Operation::Read, topic, partition)?;
            let name = check_name(topic)?;
            self.wake(&name, partition).await;
            let replica = self.local_leader(&name, partition)?;
            let producers = replica.handle.producers().into_iter().map(|producer| KnownProducer {
                id: producer.id,
                epoch: producer.epoch,
                last_sequence: producer.last_sequence,
                last_seen: producer.last_seen,
                open_since: replica.open_transaction(producer.id).map(|(_, first_offset)| first_offset),
            });
            Ok(producers.collect())
        })
    }
}

fn valid_offset(offset: i64) -> Result<Offset> {
    let invalid = || ApiError::new(ErrorCode::OffsetOutOfRange, format!("{offset} is not a valid offset"));
    Offset::from_wire(offset).ok_or_else(invalid)
}
