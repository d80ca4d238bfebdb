//! Bugs that the simulation can plant, to prove that it catches them.
//!
//! Never: active in the product. In a release build, `is_planted` is a constant `false`. A bug is planted for one
//! thread only, so that it does not affect other tests.

/// A bug that other products had, and that the tests have to catch here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A vote is granted before it is on disk.
    VoteNotSynced,
    /// A leader in its steady state takes one acknowledgement for a majority.
    MinorityCommits,
    /// A core is resumed on entries that are not synced, and takes them for durable.
    ResumedBeforeSync,
    /// The end of a partition is returned without a check that this replica still leads.
    StaleEnd,
    /// A standby takes a message for finished before it has the copy that the source has made of it.
    OutcomeBeforeItsRecords,
    /// A standby stores a group's offset before it has the records that were written before the commit.
    PositionBeforeItsResults,
    /// A request whose connection broke counts as not carried out.
    LostAnswerIsRefusal,
    /// A node that cannot be dialed is not searched through other nodes.
    NoRelay,
    /// A node that has no contact with a majority keeps its clients.
    IsolatedNodeServes,
    /// A node that was isolated serves clients before it has the metadata that changed meanwhile.
    ReturningNodeServes,
    /// A node that no other node can reach counts itself as connected, because its own connections work.
    OneWayIsContact,
    /// A node that comes back with an empty data directory gets its old place.
    ReusedNodeId,
    /// A node that comes back with an older copy of its data directory is accepted.
    OlderCopyTaken,
    /// A node that gets a replica again continues with the log of the one that it had lost.
    EarlierLogContinued,
    /// A new replica votes and acknowledges for the members of a time when its node had an earlier one.
    NewReplicaTakenForOld,
    /// A leader reports a move as done without a check that it still leads.
    MoveReportedByOldLeader,
    /// A leader does not tell the other nodes about a follower that lags.
    LagNotReported,
    /// Fewer batches of a producer are remembered than it may have in flight.
    SmallWindow,
    /// The batches behind an undecided one are validated without it.
    UndecidedOvertaken,
    /// A leader whose disk is full continues to lead.
    FullLeaderStays,
    /// A coordinator answers before the state that the answer depends on is committed.
    AnswerBeforeCommit,
    /// Messages are delivered to workers without a check that this replica still leads.
    GivenByOldLeader,
    /// Readers get the records of aborted transactions.
    AbortedRead,
    /// A reader of new records starts at the high watermark, also while a transaction is open.
    StartAtHighWatermark,
    /// A reader of new records starts at the last stable offset, also if that lies inside a committed transaction.
    StartInsideCommitted,
    /// A transaction is over although one participant lacks its marker.
    MarkerLost,
    /// A tombstone is removed before every replica has compacted the older records of its key.
    TombstoneLost,
    /// A follower takes joined entries without the state that includes them.
    JoinedWithoutState,
    /// A transaction that its producer has left stays open.
    TimeoutIgnored,
    /// A node that is not the coordinator forwards the requests of a transactional producer to it.
    EndForwarded,
    /// A batch is acknowledged as a duplicate of one whose transaction has ended.
    EndedDuplicate,
    /// A duplicate in a transaction is acknowledged without a check that this replica still leads.
    DuplicateByOldLeader,
    /// Consumers are told that the log was truncated at the gap of a power loss.
    GapTruncates,
    /// A replica that lost power before its sync votes at once.
    VoteAfterPowerLoss,
    /// The offsets of records that a power loss has taken are given again.
    OffsetsReused,
    /// A replica deletes segments whose upload has begun, but is not committed.
    OnlyCopyDeleted,
    /// The positions of groups and queues go to the bucket before the records that were written before them.
    PositionsBeforeRecords,
    /// A restored node opens its logs by the placement of the lost cluster.
    OpenedBeforeFormed,
    /// A publication that a channel repeats to a new leader is stored again.
    RepeatedPublicationStored,
    /// A deletion by receipt counts as done although its leader has not answered.
    UnansweredRemovalConfirmed,
    /// The acknowledgement of a lock that has ended is confirmed.
    LostLockConfirmed,
    /// On a full disk, retention waits for no queue group.
    FullDiskTakesUnfinished,
    /// Acked messages are freed although a consumer group has not read them.
    CommitHoldsNothing,
    /// A partition takes records between the check of its messages and the deletion of its topic.
    SealIgnored,
    /// A dead letter without a route is discarded although its queue promises to deliver it at least once.
    UnroutedLetterDiscarded,
    /// A new dead-letter exchange gets the messages that were discarded before it.
    DiscardedLetterMoved,
    /// The time to live of a named queue also applies to the other queue groups of its topic.
    QueueTtlShared,
    /// Compaction removes unfinished messages without counting them.
    CompactionNotCounted,
    /// The logic of the partitions with this text in their names panics at this site.
    Panic(Site, &'static str),
}

/// A place where the logic of a partition runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    Apply,
    SaveState,
    LoadState,
    Writer,
    Decider,
    Retention,
    Compaction,
    Offload,
    Description,
    Host,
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
pub fn is_planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

/// Returns `false`, because a release build has no planted bugs.
#[cfg(not(debug_assertions))]
pub const fn is_planted(_: Bug) -> bool {
    false
}

/// Panics if that is planted for this site and this name.
#[cfg(debug_assertions)]
pub fn pass(site: Site, name: &str) {
    if let Some(Bug::Panic(planted, text)) = PLANTED.get() {
        assert!(planted != site || !name.contains(text), "a panic was planted at {site:?}");
    }
}

#[cfg(not(debug_assertions))]
pub const fn pass(_: Site, _: &str) {}
