//! Positions in the Raft log that stores the records: index, term, and the leader epoch that users see.
//!
//! An *entry* of that log is a record batch or a control entry. Control entries contain no records, so an index is not
//! an offset. An index is used only within the cluster; a term is visible to users as the leader epoch.

use std::fmt;

/// Defines a newtype for a plain number: `number! { /// Documentation. Name(u64) }`.
#[macro_export]
macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name($inner);

        impl $name {
            /// Wraps the plain number.
            #[must_use]
            pub const fn new(value: $inner) -> Self {
                Self(value)
            }

            /// Returns the plain number.
            #[must_use]
            pub const fn get(self) -> $inner {
                self.0
            }
        }

        impl ::std::fmt::Display for $name {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                ::std::fmt::Display::fmt(&self.0, f)
            }
        }
    };
}

number! {
    /// Position of an entry in a Raft log, counted from 0.
    LogIndex(u64)
}

number! {
    /// Term of the leader that wrote an entry. Increases with each election.
    Term(u64)
}

number! {
    /// The term as stored in a record batch, in signed 32 bits (`partitionLeaderEpoch`).
    LeaderEpoch(i32)
}

impl LogIndex {
    /// Returns the next index.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl From<Term> for LeaderEpoch {
    /// A term has at most one leader, so the term serves as the epoch. After about two billion elections, the epoch
    /// stays at its maximum.
    fn from(term: Term) -> Self {
        Self(i32::try_from(term.0).unwrap_or(i32::MAX))
    }
}

/// Identity of an entry. If two logs contain the same `EntryId`, they contain the same entry there and the same entries
/// before it.
///
/// Ordered by term, then by index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryId {
    /// Term of the leader that wrote the entry.
    pub term: Term,
    /// Position of the entry in the log.
    pub index: LogIndex,
}

impl EntryId {
    /// Creates an entry id from plain numbers.
    #[must_use]
    pub const fn new(term: u64, index: u64) -> Self {
        Self { term: Term(term), index: LogIndex(index) }
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.term, self.index)
    }
}
