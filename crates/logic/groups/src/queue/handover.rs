//! The leases that a leader records before a planned change of leader or a restart, so that they stay valid.

use highwater_types::{Timestamp, message};

use super::assignment::HandedAssignments;
use super::ids::{AckToken, WorkerId};
use super::ranges::RangeSet;

/// The leases of a queue at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handover {
    /// The time from which the durations count.
    pub at: Timestamp,
    /// The leases of each worker.
    pub workers: Vec<(WorkerId, Vec<HandedLease>)>,
    /// True if no message outside of `delivered` has ever been delivered, or else has a failed attempt. A release that
    /// skips this field takes every message for delivered.
    pub knows_deliveries: bool,
    pub delivered: RangeSet,
    /// Needs feature level 18.
    pub assignments: Option<Box<HandedAssignments>>,
}

message! { Handover { at = 1, workers = 2, knows_deliveries = 3, delivered = 4, assignments = 5 } }

/// A lease, with the properties of its message, which the next leader may not have scanned when the lease ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandedLease {
    pub(super) token: AckToken,
    pub(super) held_ms: u64,
    pub(super) left_ms: u64,
    pub(super) key: Option<u64>,
    pub(super) priority: u32,
    pub(super) tenant: u64,
    pub(super) expires_at: Option<Timestamp>,
    pub(super) is_from_source: bool,
}

message! {
    HandedLease { token = 1, held_ms = 2, left_ms = 3, key = 4, priority = 5, tenant = 6, expires_at = 7, is_from_source = 8 }
}

impl Handover {
    /// The most bytes of one encoded lease.
    pub(super) const LEASE_BYTES_MAX: usize = 80;
    const RANGE_BYTES_MAX: usize = 20;

    /// Returns an upper bound of the encoded size.
    pub fn weight_bytes(&self) -> usize {
        let of_worker = |(worker, leases): &(WorkerId, Vec<HandedLease>)| {
            worker.as_str().len() + (leases.len() + 1) * Self::LEASE_BYTES_MAX
        };
        let assigned = self.assignments.as_ref().map_or(0, |handed| handed.weight_bytes());
        self.workers.iter().map(of_worker).sum::<usize>() + assigned + self.delivered.len() * Self::RANGE_BYTES_MAX
    }
}
