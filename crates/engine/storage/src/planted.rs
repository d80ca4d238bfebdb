//! Bugs that a test can inject, to prove that the model test and the simulation catch them.
//!
//! Never: active in a release build, where every check is a constant `false`. A bug is injected for one thread only, so
//! it does not affect other tests.

/// A known class of bugs in storage engines that the tests must be able to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Callbacks run before anything is synced.
    AckBeforeSync,
    /// Callbacks run before the manifest lists their segment.
    AckBeforeManifest,
    /// Recovery treats any invalid frame as the end of the log.
    CutAtAnyBadFrame,
    /// A truncation leaves the removed entries in the manifest.
    ForgetTruncation,
    /// Appends continue after a torn tail in the same file.
    AppendBehindTornTail,
    /// A file of the journal is emptied although its segments were not synced.
    JournalEmptiedBeforeSync,
    /// A sync of the filesystem is not followed by a flush of the device's cache.
    DeviceCacheNotFlushed,
    /// Small writes that pass a round are released without a sync.
    LaneNotSynced,
    /// A segment that was written back counts as synced.
    WriteBackTakenForSync,
    /// The first direct write to a segment replaces the earlier bytes of its first block by zeros.
    LastBlockForgotten,
    /// A sync does not wait for the appends that are queued in the pool.
    PoolNotWritten,
}

#[cfg(any(test, debug_assertions))]
thread_local! {
    static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

/// Injects a bug for this thread, or removes it.
#[cfg(any(test, debug_assertions))]
pub fn plant(bug: Option<Bug>) {
    PLANTED.set(bug);
}

/// Returns whether `bug` is injected.
#[cfg(any(test, debug_assertions))]
pub(crate) fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

/// Always returns `false`: bugs cannot be injected in a release build.
#[cfg(not(any(test, debug_assertions)))]
pub(crate) const fn is_planted(_: Bug) -> bool {
    false
}
