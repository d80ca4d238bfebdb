//! The replica that this node has of a partition: everything that a client can ask of a single partition.
//!
//! Appends are in `append`, reads of several partitions in `fetch`, lookups of offsets
//! in `offsets`.
//!
//! Never: forwards a request to another node. The errors name the leader where it is known.

mod offsets;

use std::sync::Arc;

use highwater_api_core::error::ApiError;
use highwater_broker::partition::{PartitionHandle, Position};
use highwater_groups::transaction::Transaction;
use highwater_metadata::Topic;
use highwater_types::{ErrorCode, LeaderEpoch, Offset, PartitionId, ProducerId, TopicName, TopicPartition};
use tokio::time::{Instant, sleep_until};

pub use self::offsets::OffsetSpec;
use crate::LogService;

/// The local replica of a partition. Cheap to clone; clones use the same replica.
#[derive(Clone, Debug)]
pub struct LocalReplica {
    pub topic: Arc<Topic>,
    pub partition: PartitionId,
    pub handle: PartitionHandle,
}

/// The client and this node know different leader epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EpochMismatch {
    /// The client does not know the newest leader.
    #[error("the leader has epoch {current}, not {claimed}")]
    ClientBehind {
        current: LeaderEpoch,
        /// The epoch in the request.
        claimed: LeaderEpoch,
    },
    /// This node does not know the newest leader.
    #[error("this node does not know epoch {claimed} yet")]
    NodeBehind {
        /// The epoch in the request.
        claimed: LeaderEpoch,
    },
}

impl LocalReplica {
    /// Finds the local replica of a partition, whether it leads or not.
    pub fn find(service: &LogService, topic: &TopicName, partition: PartitionId) -> Result<Self, ApiError> {
        let found = service.router.topic(topic);
        let id = found.as_ref().ok().map(|topic| TopicPartition { topic: topic.id, partition });
        let handle = match id.and_then(|id| service.router.open_partition(id)) {
            Some(handle) => handle,
            // The router knows why the partition is not open, and where it is.
            None => service.router.partition(topic, partition)?,
        };
        Ok(Self { topic: found?, partition, handle })
    }

    pub fn id(&self) -> TopicPartition {
        TopicPartition { topic: self.topic.id, partition: self.partition }
    }

    /// Refuses a change of the records while a mirror copies the topic.
    pub fn check_writable(&self) -> Result<(), ApiError> {
        self.topic.read_only_reason().map_or(Ok(()), |reason| Err(ApiError::invalid(reason)))
    }

    /// Checks that this node leads the partition.
    pub fn check_leader(&self) -> Result<(), ApiError> {
        let led = self.handle.leadership();
        if led.serves_writes {
            return Ok(());
        }
        let leader = led.other_leader();
        let code = if leader.is_some() { ErrorCode::NotLeader } else { ErrorCode::LeaderUnavailable };
        Err(ApiError { leader, ..ApiError::new(code, "this node does not lead the partition") })
    }

    /// Returns the epoch of the leader, as this replica knows it.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.handle.leadership().epoch
    }

    /// Checks that the client and this node know the same leader epoch.
    pub fn check_epoch(&self, claimed: LeaderEpoch) -> Result<(), EpochMismatch> {
        let current = self.leader_epoch();
        match claimed {
            // The elections of a dormant partition change nothing for its clients.
            _ if claimed < current && claimed >= self.handle.led_since().into() => Ok(()),
            _ if claimed < current => Err(EpochMismatch::ClientBehind { current, claimed }),
            _ if claimed > current => Err(EpochMismatch::NodeBehind { claimed }),
            _ => Ok(()),
        }
    }

    /// Returns the size of the largest batch that the topic accepts, in bytes.
    pub fn message_bytes_max(&self) -> usize {
        self.topic.settings.message_bytes_max()
    }

    /// Returns the first offset that the partition still holds.
    pub fn log_start(&self) -> Offset {
        self.handle.watermarks().log_start
    }

    /// Returns the open transaction of a producer, and its first offset.
    pub fn open_transaction(&self, producer: ProducerId) -> Option<(Transaction, Offset)> {
        self.handle.open_transaction(producer)
    }

    /// Deletes the records below an offset on every replica, or all committed records without an offset. Returns the
    /// first remaining offset. Gives up at `deadline`, and when the node stops.
    pub async fn delete_records(
        &self,
        service: &LogService,
        below: Option<Offset>,
        deadline: Instant,
    ) -> Result<Offset, ApiError> {
        self.check_writable()?;
        let delete = async {
            let below = match below {
                Some(below) => below,
                None => self.handle.resolve(Position::End).await?.offset,
            };
            if self.topic.settings.stream_name().is_some() && self.handle.leadership().serves_writes {
                service.state().stream_order.keep_last_id(&self.handle).await?;
            }
            Ok(self.handle.delete_below(below).await?)
        };
        let unknown = |cause: &str| {
            ApiError::new(ErrorCode::OutcomeUnknown, format!("{cause}; the records may or may not be deleted"))
        };
        tokio::select! {
            // A deletion that need not wait succeeds even after the deadline.
            biased;
            deleted = delete => deleted,
            () = sleep_until(deadline) => Err(unknown("the deletion did not finish in time")),
            () = service.shutdown.requested() => Err(unknown("the node is shutting down")),
        }
    }
}
