//! The calls about the entries of streams, and their replies.

use std::sync::Arc;

use highwater_api_log::stream_topics::Ids;
use highwater_api_relay::Proto;
use highwater_groups::queue::{GroupId, WorkerId};
use highwater_proto::v1;
use highwater_types::{RecordId, Timestamp, TopicPartition, message, oneof};

use crate::streams::types::{Added, Condition, NewEntry, References, Refused, Removal, Span, Summary, Trim};

/// XADD, for all the entries that a client has sent at once.
#[derive(Debug)]
pub(crate) struct Add {
    pub(crate) additions: Arc<Additions>,
}

message! { Add { additions } }

/// Entries to add in order, and how to trim the stream afterwards.
#[derive(Debug)]
pub(crate) struct Additions {
    pub(crate) entries: Vec<NewEntry>,
    pub(crate) trim: Option<Trim>,
}

message! { Additions { entries = 1, trim = 2 } }

#[derive(Debug)]
pub(crate) struct AddReply {
    pub(crate) added: Vec<Added>,
    /// Why the entries behind those in `added` were not added, or may not have been.
    pub(crate) failure: Option<Proto<v1::Error>>,
}

message! { AddReply { added = 2, failure = 3 } }

/// One page of XRANGE, XREVRANGE or XREAD.
#[derive(Debug)]
pub(crate) struct ReadPage {
    pub(crate) span: Span,
}

message! { ReadPage { span } }

#[derive(Debug)]
pub(crate) struct ReadReply {
    pub(crate) page: Page,
    /// True if the read has ended because the reply is full.
    pub(crate) has_more: bool,
}

message! { ReadReply { page, has_more = 6 } }

/// The records of a reply.
#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) records: Vec<Proto<v1::Record>>,
    /// How they get their ids.
    pub(crate) ids: Ids,
}

message! { Page { records = 5, ids = 16 } }

/// Returns when there is a record from this id on, or when something else has changed.
#[derive(Debug)]
pub(crate) struct WaitForEntry {
    pub(crate) first: RecordId,
}

message! { WaitForEntry { first = 1 } }

/// XLEN.
#[derive(Debug)]
pub(crate) struct Length {}

message! { Length {} }

/// XINFO STREAM.
#[derive(Debug)]
pub(crate) struct Describe {
    /// Asks for the first record and the last.
    pub(crate) has_ends: bool,
}

message! { Describe { has_ends = 1 } }

#[derive(Debug)]
pub(crate) struct DescribeReply {
    pub(crate) summary: Summary,
    pub(crate) ends: Page,
}

message! { DescribeReply { ends, summary = 9 } }

/// XDEL, XDELEX and XACKDEL.
#[derive(Debug)]
pub(crate) struct DeleteEntries {
    pub(crate) ids: Vec<RecordId>,
    pub(crate) references: References,
    /// If set, only those are deleted that the queue group can ack first.
    pub(crate) acks: bool,
}

message! { DeleteEntries { ids = 1, references = 2, acks = 3 } }

#[derive(Debug)]
pub(crate) struct DeleteReply {
    pub(crate) removals: Vec<Removal>,
}

message! { DeleteReply { removals = 8 } }

/// The reply to `LastId`, which is XSETID.
#[derive(Debug)]
pub(crate) struct SetLastReply {
    pub(crate) refused: Option<Refused>,
}

message! { SetLastReply { refused = 4 } }

/// Changes the time at which the stream is deleted, if all conditions hold.
#[derive(Debug)]
pub(crate) struct Expire {
    pub(crate) at: Option<Timestamp>,
    pub(crate) conditions: Vec<Condition>,
}

message! { Expire { at = 1, conditions = 2 } }

/// Returns the bytes of the log.
#[derive(Debug)]
pub(crate) struct LogSize {}

message! { LogSize {} }

/// Returns for each of several streams whether this node leads it, and it has nothing for the reader.
#[derive(Debug)]
pub(crate) struct FindIdle {
    pub(crate) watches: Vec<Watch>,
}

message! { FindIdle { watches = 1 } }

/// Returns when one of several streams has something, or when something else has changed.
#[derive(Debug)]
pub(crate) struct WaitForAny {
    pub(crate) watches: Vec<Watch>,
}

message! { WaitForAny { watches = 1 } }

/// One of the streams of a call that concerns several.
#[derive(Clone, Debug)]
pub(crate) struct Watch {
    pub(crate) partition: TopicPartition,
    pub(crate) interest: Interest,
}

message! { Watch { partition = 1, interest = 2 } }

#[derive(Clone, Debug)]
pub(crate) enum Interest {
    /// The records from an id on.
    Entries { first: RecordId },
    /// The messages that a queue group can deliver to a worker.
    Messages { names: (GroupId, WorkerId) },
}

oneof! { Interest { Entries { first = 1 } = 1, Messages { names = 1 } = 2 } }
