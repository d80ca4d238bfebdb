//! The catalog of a partition: which objects hold its records. It is part of the partition's replicated state.
//!
//! Runs of spans move into pages, which are objects too, and runs of pages into further pages. So the catalog grows with
//! the logarithm of the history. The oldest and the newest objects stay listed directly, because they change next.
//!
//! Invariants: the name of an object is committed before its upload, so that a later leader can remove what an earlier one
//! left unfinished. A name that has become garbage is never listed again.

use std::fmt;

use highwater_types::{LogIndex, Offset, Timestamp, message, oneof};

use crate::object::Extent;

pub(crate) const PAGE_SPANS: usize = 32;

/// The name of an object among those of its partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub revision: u64,
    /// The term of the leader that uploaded it.
    pub term: u64,
}

message! { Name { revision = 1, term = 2 } }

impl Name {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (revision, term) = text.split_once('-')?;
        Some(Self { revision: revision.parse().ok()?, term: term.parse().ok()? })
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012}-{}", self.revision, self.term)
    }
}

/// A range of offsets, and the object that holds its batches or lists further spans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The object.
    pub name: Name,
    /// The first offset.
    pub start: Offset,
    /// The offset after the last one.
    pub end: Offset,
    /// The size of the batches in the bucket.
    pub bytes: u64,
    /// The largest timestamp of the records.
    pub newest: Timestamp,
    /// The time of the last upload.
    pub uploaded: Timestamp,
    /// 0 for an object with batches; for a page, one more than for its spans.
    pub(crate) level: u8,
    /// The list of chunks or of spans in the object.
    pub(crate) list: Extent,
}

message! { Span { name = 1, start = 2, end = 3, bytes = 4, newest = 5, uploaded = 6, level = 7, list = 8 } }

impl Span {
    /// Returns whether the object lists further spans.
    pub const fn is_page(&self) -> bool {
        self.level > 0
    }
}

/// The objects of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    /// The number of changes so far.
    pub revision: u64,
    /// The spans, in the order of their offsets.
    pub spans: Vec<Span>,
    /// The object that a leader has begun to upload.
    pub pending: Option<Name>,
    /// The objects that are no longer listed, each with the offset that retention has to reach before its deletion.
    pub garbage: Vec<(Name, Offset)>,
    /// The revision of the metadata by which the last upload was made. Older settings must not delete it.
    pub metadata: Option<LogIndex>,
    /// The offset below which records have expired, or were never uploaded. It is too low if an earlier release has stored the
    /// catalog.
    pub complete_from: Offset,
}

message! { Catalog { revision = 1, spans = 2, pending = 3, garbage = 4, metadata = 5, complete_from = 6 } }

/// The payload of a log entry that changes a catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The revision by which the step was decided. In any other one, it has no effect.
    pub revision: u64,
    /// What changes.
    pub step: Step,
}

message! { Change { revision = 1, step = 2 } }

/// What changes in a catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Names the next object.
    Begin {
        /// The term of the leader.
        term: u64,
    },
    /// Lists the pending object. A page replaces its spans.
    Add {
        /// The object.
        span: Span,
        /// See [`Catalog::metadata`].
        metadata: Option<LogIndex>,
    },
    /// Replaces the first span, which is a page.
    Unfold {
        /// The content of the page.
        spans: Vec<Span>,
    },
    /// Makes garbage of the first spans. The objects in a page are then found only by a list of the bucket.
    Expire {
        /// Their largest end.
        below: Offset,
    },
    /// Forgets garbage.
    Deleted {
        /// The objects that were deleted from the bucket.
        names: Vec<Name>,
    },
}

oneof! { Step {
    Begin { term = 1 } = 1, Add { span = 1, metadata = 2 } = 2, Unfold { spans = 1 } = 3, Expire { below = 1 } = 4,
    Deleted { names = 1 } = 5,
} }

impl Catalog {
    /// Applies a committed change. Any step but the addition of the pending object gives that object up.
    pub fn apply(&mut self, Change { revision, step }: Change) {
        if revision != self.revision {
            return;
        }
        self.revision += 1;
        let abandoned = self.pending.take().filter(|_| !matches!(step, Step::Add { .. }));
        self.garbage.extend(abandoned.map(|name| (name, Offset::ZERO)));
        match step {
            Step::Begin { term } => self.pending = Some(Name { revision, term }),
            Step::Add { span, metadata } => {
                if !span.is_page() && self.end() < Some(span.start) {
                    self.complete_from = span.start;
                }
                let place = |offset| self.spans.partition_point(|listed| listed.start < offset);
                let replaced = place(span.start)..place(span.end);
                self.spans.splice(replaced, [span]);
                self.metadata = self.metadata.max(metadata);
            }
            Step::Unfold { spans } => self.replace_first(self.spans.len().min(1), spans),
            Step::Expire { below } => {
                self.complete_from = self.complete_from.max(below);
                self.replace_first(self.spans.partition_point(|span| span.end <= below), Vec::new());
                // The same offsets are uploaded again if tiered storage is turned off and on.
                self.garbage.iter_mut().filter(|(_, end)| *end <= below).for_each(|(_, end)| *end = Offset::ZERO);
            }
            Step::Deleted { names } => self.garbage.retain(|(name, _)| !names.contains(name)),
        }
    }

    fn replace_first(&mut self, count: usize, spans: Vec<Span>) {
        self.garbage.extend(self.spans.splice(..count, spans).map(|span| (span.name, span.end)));
    }

    /// Returns the first offset in the bucket.
    pub fn start(&self) -> Option<Offset> {
        self.spans.first().map(|span| span.start)
    }

    /// Returns the offset after the last one in the bucket.
    pub fn end(&self) -> Option<Offset> {
        self.spans.last().map(|span| span.end)
    }

    /// Returns the first offset that the bucket still has to get.
    pub fn awaited_from(&self) -> Offset {
        self.end().unwrap_or(self.complete_from)
    }

    /// Returns the size of the batches in the bucket.
    pub fn bytes(&self) -> u64 {
        self.spans.iter().map(|span| span.bytes).sum()
    }

    /// Returns the garbage that may be deleted. An unfolded page stays as long as its records, because the catalog in a
    /// backup, or after a power loss, may still list it.
    pub fn deletable(&self) -> Vec<Name> {
        let start = self.start().unwrap_or(Offset::MAX);
        self.garbage.iter().filter(|(_, end)| *end <= start).map(|(name, _)| *name).collect()
    }

    /// Returns whether an object is older than all that this catalog lists or may list later, for the leader of a term.
    pub(crate) fn has_passed(&self, name: Name, term: u64) -> bool {
        let oldest = match self.spans.first() {
            // A page is newer than its objects.
            Some(page) if page.is_page() => return false,
            first => first.map(|span| span.name).or(self.pending),
        };
        name.revision < oldest.map_or(self.revision, |oldest| oldest.revision) && name.term <= term
    }

    /// Returns the spans of the next page, if enough of one level have gathered.
    pub fn next_page(&self) -> Option<&[Span]> {
        let mut level_before = 0;
        self.spans.chunk_by(|one, next| one.level == next.level).find_map(|run| {
            let level = run.first()?.level;
            // Retention would unfold the oldest spans again at once.
            let kept = if level < std::mem::replace(&mut level_before, level) { 0 } else { PAGE_SPANS };
            run.get(kept..kept + PAGE_SPANS)
        })
    }
}
