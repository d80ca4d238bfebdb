//! The terms of a lease: everything in which the deliveries of two protocols differ.

use highwater_types::{Offset, codes, message};

/// The default is a lease of the queue's length on any deliverable message, which is settled by its token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// The length of the lease, in place of the queue's.
    pub lease_ms: Option<u64>,
    pub batching: Batching,
    /// True if the worker names its messages by offset. Such leases are not handed over to the next leader.
    pub settles_by_offset: bool,
    /// True if each lease tells when the first attempt on its message began.
    pub tells_first_attempt: bool,
    /// The messages that the worker had under an earlier leader, if it wants only those. Pauses and limits do not apply.
    pub claimed: Option<Vec<Offset>>,
    /// True if the messages are taken to be dropped from the head of the queue. Fairness, and limits on rate and concurrency,
    /// do not apply.
    pub evicts: bool,
}

message! { Terms { lease_ms = 1, batching = 2, settles_by_offset = 3, tells_first_attempt = 4, claimed = 5, evicts = 6 } }

impl Terms {
    /// Returns the terms of leases that do not expire. These are not handed over to the next leader.
    pub fn held() -> Self {
        Self { lease_ms: Some(u64::MAX), ..Self::default() }
    }
}

/// Which messages are leased together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Batching {
    #[default]
    Any,
    /// A message that has failed often comes with few others.
    FewAfterFailures,
    /// Each deliverable message is followed by those that wait for its key.
    WithFollowers,
}

codes! { Batching { Any = 0, FewAfterFailures = 1, WithFollowers = 2 } }
