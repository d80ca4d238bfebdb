//! The commands about assigned messages. An assignment is a lease without an end that belongs to a name instead of a
//! connection. Clients name its message by the id of the record, and any of them may ack it or take it over.

use std::sync::Arc;

use highwater_types::{Offset, RecordId, codes, message, oneof};

use super::erased::Erased;
use super::ids::{AckToken, WorkerId};

/// A request about the assignments of a queue. Needs feature level 18.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Assignment {
    /// Turns leases into assignments, and notes that their assignee has asked. The result says whether the assignee is new.
    Assign {
        to: WorkerId,
        messages: Vec<(AckToken, RecordId)>,
        /// The last message that the assignee has got, with or without an assignment.
        last: Option<RecordId>,
    },
    /// Acks assigned messages, and those of the `inherited` ones that an earlier leader may have delivered. There is a result
    /// for each.
    Ack { ids: Vec<RecordId>, inherited: Vec<Offset> },
    /// Passes messages to an assignee, or to nobody.
    Transfer {
        transfer: Transfer,
        /// Messages that get an assignment if they have none.
        forced: Vec<(RecordId, Offset)>,
        /// With these, a message is gone if it is erased or before the start of the log.
        erased: Arc<Erased>,
        log_start: Offset,
    },
    /// Acks the messages of an assignee, and forgets it. There is a result for each message.
    Dismiss { name: WorkerId },
    /// Ends the assignments of the messages before an offset that have no lease any more, unless they were `erased` earlier.
    ForgetBelow { offset: Offset, erased: Arc<Erased> },
}

/// Which messages change their assignee, and what else changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// Without an assignee, the messages count as idle for ever.
    pub to: Option<WorkerId>,
    pub selection: Selection,
    /// The most messages.
    pub max: usize,
    /// The least time since the last delivery of a message, in milliseconds.
    pub idle_ms_min: u64,
    /// How long ago its last delivery is from now on.
    pub idle_ms: u64,
    pub count: Count,
    /// The number of deliveries from now on, in place of what `count` says.
    pub deliveries: Option<u64>,
}

message! { Transfer { to = 1, selection = 2, max = 3, idle_ms_min = 4, idle_ms = 5, count = 6, deliveries = 7 } }

/// The candidates of a transfer. One whose record is gone loses its assignment, unless it stays with its assignee or goes to
/// nobody.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// These, in their order.
    Ids { ids: Vec<RecordId> },
    /// Those from an id on, but no more than ten times as many as are wanted.
    From { first: RecordId },
    /// Those of the assignee itself, from an id on.
    Own { first: RecordId },
    /// All, beginning with the one that has been idle the longest.
    Idlest {},
}

oneof! { Selection { Ids { ids = 1 } = 1, From { first = 1 } = 2, Own { first = 1 } = 3, Idlest {} = 4 } }

/// What a transfer does to the number of deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Count {
    Keep,
    Raise,
    Lower,
}

codes! { Count { Keep = 0, Raise = 1, Lower = 2 } }

/// An assigned message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assigned {
    pub id: RecordId,
    pub offset: Offset,
    pub assignee: Option<WorkerId>,
    /// The time since its last delivery, in milliseconds.
    pub idle_ms: u64,
    pub deliveries: u64,
    /// In the answer to a transfer: true if its record is gone. Elsewhere: true if it has no lease.
    pub is_gone: bool,
}

message! { Assigned { id = 1, offset = 2, assignee = 3, idle_ms = 4, deliveries = 5, is_gone = 6 } }

/// A name to which messages may be assigned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignee {
    pub name: WorkerId,
    pub messages: usize,
    /// The time since it has last asked for messages, in milliseconds.
    pub idle_ms: u64,
    /// The time since it has last got some.
    pub inactive_ms: Option<u64>,
}

message! { Assignee { name = 1, messages = 2, idle_ms = 3, inactive_ms = 4 } }

/// The answer to an [`Assignment`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reassigned {
    pub results: Vec<bool>,
    /// True if an earlier leader may have delivered messages that are not done.
    pub has_inherited: bool,
    /// The messages of a transfer, as they were before it.
    pub messages: Vec<Assigned>,
    /// The candidate at which [`Selection::From`] has stopped.
    pub next: Option<RecordId>,
}

/// The assignments that a leader passes to the next one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandedAssignments {
    pub(super) assignees: Vec<Assignee>,
    pub(super) messages: Vec<Assigned>,
    pub(super) last: Option<RecordId>,
}

message! { HandedAssignments { assignees = 1, messages = 2, last = 3 } }

impl HandedAssignments {
    /// Returns an upper bound of the encoded size of an assignee, or of a message of it.
    pub(super) fn weight_of(name: Option<&WorkerId>) -> usize {
        80 + name.map_or(0, |name| name.as_str().len())
    }

    pub(super) fn weight_bytes(&self) -> usize {
        let names = self.assignees.iter().map(|it| Some(&it.name));
        names.chain(self.messages.iter().map(|it| it.assignee.as_ref())).map(Self::weight_of).sum()
    }
}
