//! The calls to the leader of a queue, and their encoding between nodes.
//!
//! Feature level 11 has the first seven calls, for the queue group `sqs` only. Level 14 has all, on the relay.

mod answer;
mod older;
mod repeats;
mod send;

use bytes::Bytes;
use highwater_groups::queue::{AckToken, GroupId, Terms, WorkerId};
use highwater_proto::v1;
use highwater_types::wire::{self, DecodeError, Raw, malformed};
use highwater_types::{Offset, PartitionId, Timestamp, TopicId, codes, message, oneof};

pub(crate) use self::answer::answer_to_wire;
pub(crate) use self::repeats::Repeats;
use crate::streams::{StreamCall, StreamReply};
use crate::{ApiError, Result};

const FORMAT: u8 = 1;

/// A call with its queue and its worker. Level 11 names only the topic.
#[derive(Debug)]
struct Ask {
    topic: TopicId,
    call: Call,
    partition: PartitionId,
    names: Option<(GroupId, WorkerId)>,
    /// Set for a worker without a stream: true if it uses no other partition.
    poller: Option<bool>,
}

message! { Ask { topic = 1, call = 2, partition = 3, names = 4, poller = 5 } }

#[derive(Debug)]
pub(crate) enum Call {
    /// Stores records in order, each unless its key was used in the last five minutes.
    Store {
        records: Vec<(Bytes, Proto<v1::Record>)>,
        /// True if they leave another queue afterwards.
        is_move: bool,
        /// Asks for the headers of the earlier records that make these duplicates. Needs feature level 17.
        tells_originals: bool,
    },
    /// Leases the messages that are deliverable now.
    Take(Take),
    /// Returns the number of deliverable messages when there are some, but not before `awaited` has come from the bucket.
    Wait {
        wait_ms: u64,
        awaited: Option<Offset>,
    },
    /// Acks messages even if their leases have ended.
    Remove {
        tokens: Vec<AckToken>,
    },
    /// Hides each message for so many milliseconds, even if its lease has ended. With 0 the attempt has failed.
    SetLeases {
        leases: Vec<(AckToken, u64)>,
    },
    Count,
    Purge,
    Settle {
        outcomes: Vec<Proto<v1::Outcome>>,
    },
    /// Ends the leases of a worker that has disconnected.
    Abandon {
        tokens: Vec<AckToken>,
    },
    /// Has workers counted. With streams among them, the call lasts for as long as the node leads.
    Attend(Attendance),
    /// Needs feature level 18.
    Stream(StreamCall),
}

oneof! {
    Call {
        Store { records = 1, is_move = 2, tells_originals = 3 } = 1, Take(take) = 2,
        Wait { wait_ms = 1, awaited = 2 } = 3, Remove { tokens = 1 } = 4,
        SetLeases { leases = 1 } = 5, Count {} = 6, Purge {} = 7, Settle { outcomes = 1 } = 8, Abandon { tokens = 1 } = 9,
        Attend(attendance) = 10, Stream(call) = 11,
    }
}

#[derive(Debug)]
pub(crate) struct Take {
    /// With 0, the call only asks for the messages of a request that is repeated.
    pub(super) max: usize,
    /// All that level 11 knows of the terms.
    pub(super) lease_ms: u64,
    pub(super) terms: Terms,
    /// The memory that the caller has reserved.
    pub(super) bytes_max: usize,
    /// False if the caller's answer has other messages already.
    pub(super) is_first: bool,
    /// The id under which the client may repeat this request, to get the same messages. Needs feature level 17.
    pub(super) repeat_id: Option<String>,
}

message! { Take { max = 1, lease_ms = 2, terms = 3, bytes_max = 4, is_first = 5, repeat_id = 6 } }

/// The workers of a queue on one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attendance {
    pub(super) streams: u32,
    pub(super) pinned_streams: u32,
    /// Those without a stream that have called lately.
    pub(super) pollers: Vec<WorkerId>,
}

message! { Attendance { streams = 1, pinned_streams = 2, pollers = 3 } }

/// The answer to any call.
#[derive(Debug, Default)]
pub(crate) struct Reply {
    pub(crate) offsets: Vec<u64>,
    pub(super) deliveries: Vec<Delivery>,
    /// True if a `Take` got nothing because of a limit of messages in flight.
    pub(super) is_over_limit: bool,
    pub(super) verdicts: Vec<Verdict>,
    pub(crate) counts: Option<Counts>,
    pub(super) settled: Vec<Proto<v1::Settled>>,
    /// The number of messages that are known to be deliverable.
    pub(super) ready: usize,
    /// True if the partition has nothing more for any worker.
    pub(super) is_drained: bool,
    /// True if it has nothing more for this worker at the moment.
    pub(super) is_held_back: bool,
    /// The size of the deliveries, and that of a message which did not fit.
    pub(super) bytes: usize,
    pub(super) next_bytes: usize,
    /// The next message, if it has to come from the bucket first.
    pub(super) awaited: Option<Offset>,
    /// The originals of duplicates without their values, as far as the log still has them.
    pub(crate) originals: Vec<Proto<v1::Record>>,
    pub(crate) stream: Option<Box<StreamReply>>,
}

message! {
    Reply {
        offsets = 1, deliveries = 2, is_over_limit = 3, verdicts = 4, counts = 5, settled = 6, ready = 7, is_drained = 8,
        is_held_back = 9, bytes = 10, next_bytes = 11, awaited = 12, originals = 13, stream = 14,
    }
}

impl Reply {
    /// Stands for the reply of a partition in an election. No leader sets both flags.
    pub(super) fn without_leader() -> Self {
        Self { is_drained: true, is_held_back: true, ..Self::default() }
    }

    pub(super) const fn lacks_leader(&self) -> bool {
        self.is_drained && self.is_held_back
    }
}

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

/// A message of `highwater.v1` as a field of a call.
#[derive(Clone, Debug)]
pub struct Proto<T>(pub T);

impl<T: prost::Message + Default> wire::Value for Proto<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode_raw(out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        T::decode(raw.bytes()?).map(Self).map_err(malformed)
    }
}

fn decode<T: wire::Value>(bytes: &[u8]) -> Result<T> {
    wire::decode(FORMAT, bytes)
        .map_err(|error| ApiError::invalid(format!("cannot decode another node's message about a queue: {error}")))
}
