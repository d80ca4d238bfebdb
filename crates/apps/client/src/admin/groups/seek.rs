//! Seeks of a consumer group: the new positions, and the resulting changes.
//!
//! Never: computes an offset. The server converts positions, because it knows which records are stored.

use highwater_proto::v1;
use highwater_types::{Offset, PartitionId};

use crate::position::Position;
use crate::wire::wire_structs;

/// The new positions of a consumer group.
///
/// Name each partition only once, either by itself or through its topic.
///
/// ```
/// use highwater_client::{PartitionId, Position, SeekGroup, SeekTo};
/// let seek = SeekGroup::new("billing")
///     .topic("orders", Position::Start)
///     .partition("payments", PartitionId::new(2), SeekTo::Shift(-100))
///     .validate_only(true);
/// # let _ = seek;
/// ```
#[derive(Clone, Debug, PartialEq)]
#[must_use = "describes a seek; `Admin::seek_group` does it"]
pub struct SeekGroup(pub(super) v1::SeekGroupRequest);

// The list of targets keeps the generated code from deriving this.
impl Eq for SeekGroup {}

/// The target of a seek: a position in the partition, or a distance from the committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SeekTo {
    /// This position. An offset outside of the stored range is replaced by the nearest stored one.
    Position(Position),
    /// This number of records after the committed offset, or before it if negative; limited to the stored range.
    Shift(i64),
}

/// The change of the committed offset in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SeekChange {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The old offset; `None` if none was committed.
    pub from: Option<Offset>,
    /// The new offset.
    pub to: Offset,
    /// The first offset that is still stored.
    pub log_start: Offset,
    /// The high watermark, which is the first offset that is not committed.
    pub log_end: Offset,
    /// The number of records that the group skips, negative for those that it reads again; `None` if it is not known.
    pub records: Option<i64>,
}

impl SeekGroup {
    /// Creates a seek of this consumer group without targets.
    pub fn new(group: impl Into<String>) -> Self {
        Self(v1::SeekGroupRequest { group: group.into(), ..v1::SeekGroupRequest::default() })
    }

    /// Sets the target for all partitions of a topic.
    pub fn topic(self, topic: impl Into<String>, to: impl Into<SeekTo>) -> Self {
        self.target(topic.into(), None, to.into())
    }

    /// Sets the target for one partition of a topic.
    pub fn partition(self, topic: impl Into<String>, partition: PartitionId, to: impl Into<SeekTo>) -> Self {
        self.target(topic.into(), Some(partition.get()), to.into())
    }

    fn target(mut self, topic: String, partition: Option<u32>, to: SeekTo) -> Self {
        let to = match to {
            SeekTo::Position(position) => v1::seek_target::To::Position(position.to_wire()),
            SeekTo::Shift(records) => v1::seek_target::To::Shift(records),
        };
        self.0.targets.push(v1::SeekTarget { topic, partition, to: Some(to) });
        self
    }

    /// Sets whether to seek even if the group has members. Their generation ends: commits in it are refused, and the
    /// members join again and continue from the new offsets.
    pub fn force(mut self, force: bool) -> Self {
        self.0.force = force;
        self
    }

    /// Sets whether the server only checks the request and changes nothing.
    pub fn validate_only(mut self, only: bool) -> Self {
        self.0.validate_only = only;
        self
    }
}

impl From<Position> for SeekTo {
    fn from(position: Position) -> Self {
        Self::Position(position)
    }
}

wire_structs! {
    SeekChange => SeekChange { topic, partition, from, to, log_start, log_end, records }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::FromWire;

    #[test]
    fn every_target_reaches_the_wire() {
        use v1::seek_target::To;
        let seek = SeekGroup::new("g").topic("a", Position::End).partition("b", PartitionId::new(2), SeekTo::Shift(-7));
        let wire = seek.clone().0;
        assert_eq!((wire.group.as_str(), wire.force, wire.validate_only), ("g", false, false));
        let targets = wire.targets.iter().map(|target| (target.topic.as_str(), target.partition, target.to.unwrap()));
        let expected = [("a", None, To::Position(Position::End.to_wire())), ("b", Some(2), To::Shift(-7))];
        assert_eq!(targets.collect::<Vec<_>>(), expected);
        let wire = seek.force(true).validate_only(true).0;
        assert!(wire.force && wire.validate_only);
    }

    #[test]
    fn a_change_without_a_new_offset_is_incomplete() {
        let wire = v1::SeekChange { from: None, to: 5, log_start: 2, log_end: 9, ..v1::SeekChange::default() };
        assert_eq!(SeekChange::from_wire(wire.clone()).map(|change| change.from), Ok(None));
        assert!(SeekChange::from_wire(v1::SeekChange { to: -1, ..wire }).is_err());
    }
}
