//! The calls to the leader of a queue, their replies, and their encoding between nodes.
//!
//! Feature level 11 has the first seven calls, for the queue group `sqs` only. Level 14 has the first ten, on the relay.
//! The replies were once one message, so their fields keep the numbers that they had there.

mod answer;
mod leader;
mod older;
mod repeats;
mod send;
mod table;

use bytes::Bytes;
use highwater_api_relay::Proto;
use highwater_groups::queue::{AckToken, Terms, WorkerId};
use highwater_proto::v1;
use highwater_types::{Offset, PartitionId, Timestamp, codes, message};

pub use self::leader::{AtLeader, Leader, LeaderCall, Manner};
pub(crate) use self::repeats::Repeats;
pub(crate) use self::table::register_calls;

/// Stores records in order, each unless its key was used in the last five minutes.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    pub(crate) records: Vec<(Bytes, Proto<v1::Record>)>,
    /// True if they leave another queue afterwards.
    pub(crate) is_move: bool,
    /// Asks for the headers of the earlier records that make these duplicates. Needs feature level 17.
    pub(crate) tells_originals: bool,
}

message! { Store { records = 1, is_move = 2, tells_originals = 3 } }

#[derive(Debug)]
pub(crate) struct StoreReply {
    pub(crate) offsets: Vec<u64>,
    /// The originals of duplicates without their values, as far as the log still has them.
    pub(crate) originals: Vec<Proto<v1::Record>>,
}

message! { StoreReply { offsets = 1, originals = 13 } }

/// Leases the messages that are deliverable now.
#[derive(Clone, Debug)]
pub(crate) struct Take {
    /// With 0, the call only asks for the messages of a request that is repeated.
    pub(crate) max: usize,
    /// All that level 11 knows of the terms.
    pub(crate) lease_ms: u64,
    pub(crate) terms: Terms,
    /// The memory that the caller has reserved.
    pub(crate) bytes_max: usize,
    /// False if the caller's answer has other messages already.
    pub(crate) is_first: bool,
    /// The id under which the client may repeat this request, to get the same messages. Needs feature level 17.
    pub(crate) repeat_id: Option<String>,
}

message! { Take { max = 1, lease_ms = 2, terms = 3, bytes_max = 4, is_first = 5, repeat_id = 6 } }

#[derive(Debug, Default)]
pub(crate) struct TakeReply {
    pub(crate) deliveries: Vec<Delivery>,
    /// True if there are none because of a limit of messages in flight.
    pub(crate) is_over_limit: bool,
    /// The number of further messages that are known to be deliverable.
    pub(crate) ready: usize,
    /// True if the partition has nothing more for any worker.
    pub(crate) is_drained: bool,
    /// True if it has nothing more for this worker at the moment.
    pub(crate) is_held_back: bool,
    /// The size of the deliveries.
    pub(crate) bytes: usize,
    /// The size of a message that did not fit.
    pub(crate) next_bytes: usize,
    /// The next message, if it has to come from the bucket first.
    pub(crate) awaited: Option<Offset>,
}

message! {
    TakeReply {
        deliveries = 2, is_over_limit = 3, ready = 7, is_drained = 8, is_held_back = 9, bytes = 10, next_bytes = 11,
        awaited = 12,
    }
}

impl TakeReply {
    /// Stands for the reply of a partition in an election. No leader sets both flags.
    pub(crate) fn without_leader() -> Self {
        Self { is_drained: true, is_held_back: true, ..Self::default() }
    }

    pub(crate) const fn lacks_leader(&self) -> bool {
        self.is_drained && self.is_held_back
    }
}

/// Returns when there are deliverable messages, but not before `awaited` has come from the bucket.
#[derive(Debug)]
pub(crate) struct Wait {
    pub(crate) wait_ms: u64,
    pub(crate) awaited: Option<Offset>,
}

message! { Wait { wait_ms = 1, awaited = 2 } }

#[derive(Debug)]
pub(crate) struct WaitReply {
    /// The number of messages that are known to be deliverable.
    pub(crate) ready: usize,
}

message! { WaitReply { ready = 7 } }

/// Acks messages even if their leases have ended.
#[derive(Clone, Debug)]
pub(crate) struct Remove {
    pub(crate) tokens: Vec<AckToken>,
}

message! { Remove { tokens = 1 } }

/// Hides each message for so many milliseconds, even if its lease has ended. With 0 the attempt has failed.
#[derive(Clone, Debug)]
pub(crate) struct SetLeases {
    pub(crate) leases: Vec<(AckToken, u64)>,
}

message! { SetLeases { leases = 1 } }

/// One verdict for each token of a call.
#[derive(Debug)]
pub(crate) struct Verdicts {
    pub(crate) verdicts: Vec<Verdict>,
}

message! { Verdicts { verdicts = 4 } }

#[derive(Clone, Debug)]
pub struct Count {}

message! { Count {} }

#[derive(Debug)]
pub struct CountReply {
    pub(crate) counts: Counts,
}

message! { CountReply { counts = 5 } }

/// Deletes all messages, including those in flight.
#[derive(Clone, Debug)]
pub struct Purge {}

message! { Purge {} }

#[derive(Debug)]
pub(crate) struct Settle {
    pub(crate) outcomes: Vec<Proto<v1::Outcome>>,
}

message! { Settle { outcomes = 1 } }

#[derive(Debug)]
pub(crate) struct SettleReply {
    pub(crate) settled: Vec<Proto<v1::Settled>>,
}

message! { SettleReply { settled = 6 } }

/// Ends the leases of a worker that has disconnected.
#[derive(Debug)]
pub(crate) struct Abandon {
    pub(crate) tokens: Vec<AckToken>,
}

message! { Abandon { tokens = 1 } }

/// Has the workers of a queue on one node counted. With streams among them, the call lasts for as long as the node leads.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attend {
    pub(crate) streams: u32,
    pub(crate) pinned_streams: u32,
    /// Those without a stream that have called lately.
    pub(crate) pollers: Vec<WorkerId>,
}

message! { Attend { streams = 1, pinned_streams = 2, pollers = 3 } }

/// Keeps records out of the partition, and then looks at its messages. Needs feature level 25, as do the next two calls.
#[derive(Clone, Debug)]
pub(crate) struct Seal {
    pub(crate) id: u64,
}

message! { Seal { id = 1 } }

#[derive(Debug, Default)]
pub struct SealReply {
    /// The unfinished messages of the queue group that no worker has, without the dead ones.
    pub waiting: u64,
    pub dead: u64,
    pub others_have_messages: bool,
}

message! { SealReply { waiting = 1, dead = 2, others_have_messages = 3 } }

#[derive(Debug)]
pub(crate) struct LiftSeal {
    pub(crate) id: u64,
}

message! { LiftSeal { id = 1 } }

/// Asks whether the queue group has assignees or assigned messages.
#[derive(Clone, Debug)]
pub(crate) struct FindAssignees {}

message! { FindAssignees {} }

#[derive(Debug)]
pub(crate) struct FindAssigneesReply {
    pub(crate) has_assignees: bool,
}

message! { FindAssigneesReply { has_assignees = 1 } }

/// A leased message.
#[derive(Debug)]
pub struct Delivery {
    pub record: Proto<v1::Record>,
    pub token: AckToken,
    /// The number of this attempt, from 1.
    pub attempt: u32,
    /// Set if the terms ask for it.
    pub first_attempt_at: Option<Timestamp>,
    pub partition: PartitionId,
    pub lease_ms: u64,
}

message! { Delivery { record = 1, token = 2, attempt = 3, first_attempt_at = 4, partition = 5, lease_ms = 6 } }

/// What became of the request about one token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Done,
    /// The lease has ended.
    NotInFlight,
    /// The message is leased to another worker.
    Superseded,
    /// The message is no longer in the queue.
    Gone,
    /// The queue has never had this message.
    Unknown,
    /// The lease would last longer than the queue allows.
    TooLong,
}

codes! { Verdict { Done = 0, NotInFlight = 1, Superseded = 2, Gone = 3, Unknown = 4, TooLong = 5 } }

/// The approximate numbers of messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub visible: u64,
    pub in_flight: u64,
    pub delayed: u64,
}

message! { Counts { visible = 1, in_flight = 2, delayed = 3 } }
