//! How much memory a node has left for a queue. The reasons are in `docs/adr/175`.

use super::limits;

/// The state of the share of memory against which a queue counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Supply {
    /// The queue delivers only a few messages at a time.
    Exhausted,
    /// The queue reads less ahead, which leaves the rest to the messages that workers have got.
    Short,
    #[default]
    Enough,
}

impl Supply {
    /// The number of leases, dead messages and assignees that a queue may have even without memory.
    pub const ALLOWANCE: usize = 16;

    /// Returns the most separate ranges of erased records in a partition. Each of its queues needs as many.
    pub const fn erased_ranges_max(self) -> usize {
        match self {
            Self::Enough | Self::Short => limits::ERASED_RANGES_MAX,
            Self::Exhausted => limits::REQUEST_ERASED_MAX,
        }
    }
}
