//! Bugs that the simulation can plant to prove that it detects them.
//!
//! Never: active in the product. In a release build no bug is ever planted. In a debug build a bug is planted for one
//! thread only, so that it does not leak into other tests.

/// A bug that the simulation must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A commit is accepted from a member of an older generation.
    CommitOfOldGeneration,
    /// A partition that moves is assigned to its new owner before the old owner has released it.
    GivenBeforeReleased,
    /// After a forced seek, members may still commit offsets that they read before it.
    SeekWithoutFence,
    /// A token of an expired lease, or of another worker's lease, still settles the message.
    OldTokenTaken,
    /// A new leader of a queue starts counting the attempts of each message from zero.
    AttemptsForgotten,
    /// A snapshot of a queue omits the messages that are acked behind the first open one.
    AcksNotInSnapshot,
}

#[cfg(debug_assertions)]
thread_local! {
    static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

/// Plants a bug for this thread, or removes it.
#[cfg(debug_assertions)]
pub fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
}

#[cfg(debug_assertions)]
pub(crate) fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

/// Returns `false`: a release build has no planted bugs.
#[cfg(not(debug_assertions))]
pub(crate) const fn is_planted(_: Bug) -> bool {
    false
}
