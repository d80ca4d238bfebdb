//! The rule by which positions go to the bucket: only after all records that were written before them (`docs/adr/198`).
//!
//! Whoever finishes a message may have written its result, or the message itself, to any other partition. A restore that had
//! the position and lacked that record would lose the message, however old it is.

use tokio::time::Instant;

use crate::planted::{Bug, is_planted};

/// The time up to which the bucket has the committed records of all partitions of the cluster, if one is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UploadedUntil(pub(crate) Option<Instant>);

impl UploadedUntil {
    /// Returns whether positions that were read by this time may be stored.
    pub(crate) fn covers(self, read_by: Instant) -> bool {
        self.0 >= Some(read_by) || is_planted(Bug::PositionsBeforeRecords)
    }
}
