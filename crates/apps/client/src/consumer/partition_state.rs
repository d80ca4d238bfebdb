//! One partition that this member holds: how far it was received and returned to the program, and its pending seek or
//! release.
//!
//! Pure. Invariant: `delivered` is never after `received`, and everything in between waits in the queue. Thus dropping the
//! queue and setting `received` back loses nothing, once the server rewinds too or a new stream begins.

use highwater_types::{LeaderEpoch, Offset};
use tokio::sync::oneshot;

use super::commit::CommitOffset;
use super::error::ConsumeError;
use crate::position::Position;
use crate::topic_partition::TopicPartitionName;

/// A position in a partition: the next record to read, and the leader epoch of the record before it, if known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct OffsetAndEpoch {
    pub(super) offset: Offset,
    pub(super) leader_epoch: Option<LeaderEpoch>,
}

impl OffsetAndEpoch {
    pub(super) fn at(offset: Offset) -> Self {
        Self { offset, leader_epoch: None }
    }

    /// Returns the commit of this position.
    pub(super) fn commit(self, partition: &TopicPartitionName) -> CommitOffset {
        let Self { offset, leader_epoch } = self;
        CommitOffset { partition: partition.clone(), offset, leader_epoch, metadata: String::new() }
    }
}

/// Whether a partition belongs to this member, or is being returned to the group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Ownership {
    /// Records of it are returned to the program.
    #[default]
    Owned,
    /// No more records of it are returned to the program.
    Revoking,
    /// The rebalance listener was notified.
    Revoked,
}

/// A seek that the server has not answered. Records that arrive meanwhile are from before the seek.
#[derive(Debug)]
pub(super) struct Seek {
    pub(super) to: Position,
    /// The number of the request on this stream; `None` before it is sent.
    pub(super) request: Option<u64>,
    /// The caller that waits for the seek; `None` if the consumer itself seeks, to read dropped records again.
    pub(super) waiter: Option<oneshot::Sender<Result<Offset, ConsumeError>>>,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct PartitionState {
    /// Changes with each assignment, pause and seek: a batch that was taken under an older serial is stale.
    pub(super) serial: u64,
    /// True if the position is known. Otherwise nothing of the partition is committed before a seek.
    pub(super) has_position: bool,
    pub(super) received: Offset,
    pub(super) delivered: OffsetAndEpoch,
    /// The last offset whose commit was requested and did not fail.
    pub(super) commit_requested: Option<Offset>,
    pub(super) is_paused: bool,
    /// True if a batch could not be read: the server must stop sending until a seek.
    pub(super) has_failed: bool,
    pub(super) is_pause_sent: bool,
    /// True if records were dropped that the server considers received.
    pub(super) must_rewind: bool,
    pub(super) seek: Option<Seek>,
    pub(super) ownership: Ownership,
}

impl PartitionState {
    pub(super) fn new(offset: Option<Offset>, serial: u64) -> Self {
        let received = offset.unwrap_or(Offset::ZERO);
        // No commit counts as requested, so the start offset is committed even if nothing is read: a group that began at
        // the end must continue there, and not at a later end.
        let delivered = OffsetAndEpoch::at(received);
        Self { serial, has_position: offset.is_some(), received, delivered, ..Self::default() }
    }

    pub(super) fn should_pause(&self) -> bool {
        self.is_paused || self.has_failed
    }

    /// Returns whether the records that arrive are the next ones to return to the program.
    pub(super) fn accepts(&self) -> bool {
        self.ownership == Ownership::Owned && self.seek.is_none() && !self.should_pause() && !self.must_rewind
    }

    /// Sets the position back, after received records were dropped.
    pub(super) fn rewind(&mut self, serial: u64) {
        self.must_rewind |= self.received != self.delivered.offset;
        self.received = self.delivered.offset;
        self.serial = serial;
    }

    /// Sets the position from which the server now reads.
    pub(super) fn move_to(&mut self, offset: Offset, serial: u64) {
        self.serial = serial;
        self.has_position = true;
        self.received = offset;
        self.delivered = OffsetAndEpoch::at(offset);
        self.must_rewind = false;
    }

    /// Fails the caller that waits for a seek.
    pub(super) fn fail_seek(&mut self, error: ConsumeError) {
        if let Some(waiter) = self.seek.take().and_then(|seek| seek.waiter) {
            let _ = waiter.send(Err(error));
        }
    }

    /// Prepares for a new stream, which begins at the received position and knows no earlier pause or seek.
    pub(super) fn begin(&mut self) -> Offset {
        self.is_pause_sent = false;
        self.must_rewind = false;
        self.seek.take_if(|seek| seek.waiter.is_none());
        if let Some(seek) = &mut self.seek {
            seek.request = None;
        }
        self.received
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::offset;

    #[test]
    fn only_dropped_records_are_read_again() {
        let mut state = PartitionState::new(Some(offset(5)), 1);
        state.rewind(2);
        assert!(!state.must_rewind && state.accepts(), "no record was dropped");
        state.received = offset(20);
        state.rewind(3);
        assert!(state.must_rewind && !state.accepts());
        assert_eq!((state.received, state.serial), (offset(5), 3));
        assert_eq!(state.begin(), offset(5));
        assert!(state.accepts(), "a new stream begins there anyway");
    }
}
