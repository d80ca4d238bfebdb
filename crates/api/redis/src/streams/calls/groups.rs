//! The calls about the queue groups of a stream, and their replies.

use highwater_groups::queue::WorkerId;
use highwater_groups::queue::assignment::{Assigned, Assignee, Transfer};
use highwater_types::{Offset, RecordId, message};

use super::Page;
use crate::streams::types::{GroupState, Span};

/// XGROUP CREATE and XGROUP SETID. The group delivers what follows an id, or else the last one.
#[derive(Debug)]
pub(crate) struct PlaceGroup {
    pub(crate) after: Option<RecordId>,
    pub(crate) messages_before: Option<u64>,
    pub(crate) creates: bool,
    pub(crate) creator: Option<u64>,
}

message! { PlaceGroup { after = 1, messages_before = 2, creates = 3, creator = 4 } }

/// XGROUP DESTROY.
#[derive(Debug)]
pub(crate) struct DeleteGroup {}

message! { DeleteGroup {} }

/// XINFO GROUPS.
#[derive(Debug)]
pub(crate) struct ListGroups {}

message! { ListGroups {} }

#[derive(Debug)]
pub(crate) struct ListGroupsReply {
    pub(crate) groups: Vec<GroupState>,
}

message! { ListGroupsReply { groups = 10 } }

/// XREADGROUP for new messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Take {
    pub(crate) max: usize,
    /// A larger message comes alone.
    pub(crate) bytes_max: usize,
    /// False if they are acked at once.
    pub(crate) assigns: bool,
}

message! { Take { max = 1, bytes_max = 2, assigns = 3 } }

/// Returns when the queue group has a message, or when something else has changed.
#[derive(Debug)]
pub(crate) struct WaitForMessage {}

message! { WaitForMessage {} }

/// XACK.
#[derive(Debug)]
pub(crate) struct Ack {
    pub(crate) ids: Vec<RecordId>,
}

message! { Ack { ids = 1 } }

/// XCLAIM and XAUTOCLAIM.
#[derive(Debug)]
pub(crate) struct Claim {
    pub(crate) transfer: Transfer,
    pub(crate) is_forced: bool,
}

message! { Claim { transfer = 1, is_forced = 2 } }

#[derive(Debug)]
pub(crate) struct ClaimReply {
    pub(crate) claimed: Vec<Assigned>,
    /// The id at which a search has stopped.
    pub(crate) next: Option<RecordId>,
}

message! { ClaimReply { claimed = 11, next = 13 } }

/// Reads the records of pending messages, until the reply is full.
#[derive(Debug)]
pub(crate) struct Fetch {
    pub(crate) offsets: Vec<Offset>,
}

message! { Fetch { offsets = 1 } }

#[derive(Debug)]
pub(crate) struct FetchReply {
    /// The number of offsets that were read, including those without a record.
    pub(crate) covered: usize,
    pub(crate) page: Page,
}

message! { FetchReply { page, covered = 1 } }

/// XPENDING and XINFO CONSUMERS.
#[derive(Debug)]
pub(crate) struct ListPending {
    pub(crate) span: Span,
    pub(crate) assignee: Option<WorkerId>,
    pub(crate) idle_ms_min: u64,
    pub(crate) has_assignees: bool,
}

message! { ListPending { span = 1, assignee = 2, idle_ms_min = 3, has_assignees = 4 } }

#[derive(Debug)]
pub(crate) struct ListPendingReply {
    pub(crate) state: GroupState,
    pub(crate) assigned: Vec<Assigned>,
    pub(crate) assignees: Vec<Assignee>,
}

message! { ListPendingReply { state = 10, assigned = 11, assignees = 12 } }

/// XGROUP CREATECONSUMER.
#[derive(Debug)]
pub(crate) struct CreateConsumer {}

message! { CreateConsumer {} }

/// XGROUP DELCONSUMER.
#[derive(Debug)]
pub(crate) struct DeleteConsumer {}

message! { DeleteConsumer {} }
