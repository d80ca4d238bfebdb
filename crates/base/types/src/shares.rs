//! The share that one user gets of something that lasts: replicas, disk space, groups and transactional ids.
//!
//! Nothing of this can be taken back, and the others may hold any amount already. So a share is no fixed part of the total:
//! a user gets nineteen twentieths of what the others leave. The reasons are in `docs/adr/170`.

use std::sync::Arc;

/// The name of a user. Cheap to clone.
pub type UserName = Arc<str>;

/// How many times as much as stays free one user may hold.
const HELD_PER_FREE: u64 = 19;

/// Returns whether a user may have `held` while `free` remains for everybody.
#[must_use]
pub const fn is_within_share(held: u64, free: u64) -> bool {
    held <= free.saturating_mul(HELD_PER_FREE)
}

/// Returns whether a user may have `held` of the `used` part of a `total`.
#[must_use]
pub const fn may_hold(held: usize, used: usize, total: usize) -> bool {
    is_within_share(held as u64, total.saturating_sub(used) as u64)
}

/// Whether the nodes of a cluster have memory to spare. The reasons are in `docs/adr/178`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemoryState {
    /// Only the shares limit what users store.
    #[default]
    Enough,
    /// A node is close to its limit, so only users that store little may add to it.
    Short,
}

impl MemoryState {
    /// The divisor by which shares shrink while memory is short.
    const SHRINKAGE: usize = 32;

    /// Returns whether a user may have `held` of something of which it can otherwise get `share`.
    #[must_use]
    pub const fn allows(self, held: usize, share: usize) -> bool {
        held <= self.limit(share)
    }

    /// Returns the most that [`Self::allows`].
    #[must_use]
    pub const fn limit(self, share: usize) -> usize {
        match self {
            Self::Enough => usize::MAX,
            Self::Short => share / Self::SHRINKAGE,
        }
    }
}

/// The reason for a refusal by [`MemoryState::allows`].
pub const MEMORY_IS_SHORT: &str =
    "a node is short of memory; remove what is unused, or have an administrator run 'highwater cluster health'";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_greedy_user_leaves_a_twentieth_of_what_it_finds() {
        let take_all = |used| (1..).take_while(|held| may_hold(*held, used + held, 8_000)).count();
        assert_eq!([0, 7_600, 7_980, 8_000, 9_000].map(take_all), [7_600, 380, 19, 0, 0]);
    }
}
