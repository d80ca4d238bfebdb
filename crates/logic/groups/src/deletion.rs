//! The one rule for deleting: a confirmed message leaves only when all its readers have finished it, or by a limit that a user
//! has chosen for that purpose.
//!
//! Retention, freeing, a full disk, compaction and the mover of dead letters all ask [`waits_for`]. A command that names its
//! messages, such as a purge or a request to delete records, does not.

/// Why a message is about to be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Its space is wanted: its queue has finished it and keeps no history, the history has ended, or the disk is full.
    Freeing,
    /// It is older than the `retention.ms` of an ordinary topic.
    Age,
    /// Its partition is larger than `retention.bytes`.
    Size,
    /// Compaction has found a later record with its key.
    Superseded,
    /// It is a tombstone that is older than `delete.retention.ms`.
    OldTombstone,
    /// It is a dead letter that no target has taken, and none is left to try.
    NoRoute,
}

/// Someone who has not finished a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    QueueGroup,
    /// A queue group that one of Kafka's clients has created.
    ShareGroup,
    /// A consumer group with a committed offset in the partition.
    ConsumerGroup,
    /// Whoever is to get the dead letters of a queue.
    DeadLetterTarget {
        is_at_least_once: bool,
    },
}

/// Returns whether a message has to stay for a reader that has not finished it.
pub const fn waits_for(cause: Cause, reader: Reader) -> bool {
    match (cause, reader) {
        // A user has chosen these limits in order to lose messages.
        (Cause::Size | Cause::Superseded, _)
        // Kafka's clients get Kafka's retention.
        | (Cause::Age, Reader::ShareGroup | Reader::ConsumerGroup)
        | (Cause::OldTombstone, Reader::ConsumerGroup) => false,
        (Cause::NoRoute, Reader::DeadLetterTarget { is_at_least_once }) => is_at_least_once,
        _ => true,
    }
}
