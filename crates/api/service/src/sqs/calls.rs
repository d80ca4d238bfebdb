//! The calls to the leader of a queue, and their encoding between nodes (feature level 11).

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_groups::queue::AckToken;
use highwater_metadata::SqsQueue;
use highwater_proto::internal::{SQS_RECEIVE, SQS_STORE};
use highwater_proto::v1;
use highwater_types::wire::{self, DecodeError, Raw, malformed};
use highwater_types::{
    ErrorCode, FeatureLevel, PartitionId, Timestamp, TopicId, TopicPartition, codes, message, oneof,
};
use prost::Message;

use super::leader::Leader;
use crate::forward::{Target, Traffic};
use crate::{ApiError, Result, Service};

const FORMAT: u8 = 1;
/// Longer than the longest poll.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug)]
pub(super) enum Call {
    /// Stores records in order, each unless its key was used in the last five minutes.
    Store {
        records: Vec<(Bytes, Record)>,
    },
    /// Leases the messages that are visible now.
    Take {
        max: usize,
        visibility_ms: u64,
    },
    /// Returns when there may be a visible message.
    Wait {
        wait_ms: u64,
    },
    Delete {
        tokens: Vec<AckToken>,
    },
    /// Sets the rest of the visibility timeouts, in milliseconds.
    Hide {
        timeouts: Vec<(AckToken, u64)>,
    },
    Count,
    Purge,
}

oneof! {
    Call {
        Store { records = 1 } = 1, Take { max = 1, visibility_ms = 2 } = 2, Wait { wait_ms = 1 } = 3,
        Delete { tokens = 1 } = 4, Hide { timeouts = 1 } = 5, Count {} = 6, Purge {} = 7,
    }
}

/// An answer. Each call fills at most one of the fields.
#[derive(Debug, Default)]
pub(super) struct Reply {
    pub(super) offsets: Vec<u64>,
    pub(super) deliveries: Vec<Delivery>,
    /// True if a `Take` got nothing because of the limit of messages in flight.
    pub(super) is_over_limit: bool,
    pub(super) verdicts: Vec<Verdict>,
    pub(super) counts: Option<Counts>,
}

message! { Reply { offsets = 1, deliveries = 2, is_over_limit = 3, verdicts = 4, counts = 5 } }

#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) record: Record,
    pub(super) token: AckToken,
    pub(super) attempt: u32,
    pub(super) first_received_at: Timestamp,
}

message! { Delivery { record = 1, token = 2, attempt = 3, first_received_at = 4 } }

/// What became of the request about one receipt handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Done,
    /// The lease has ended.
    NotInFlight,
    /// The message is leased to another receiver.
    Superseded,
    /// The message is no longer in the queue.
    Gone,
    /// The queue has never had this message.
    Unknown,
    /// The lease would last longer than twelve hours.
    TooLong,
}

codes! { Verdict { Done = 0, NotInFlight = 1, Superseded = 2, Gone = 3, Unknown = 4, TooLong = 5 } }

/// The approximate numbers of messages.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) visible: u64,
    pub(super) in_flight: u64,
    pub(super) delayed: u64,
}

message! { Counts { visible = 1, in_flight = 2, delayed = 3 } }

#[derive(Clone, Debug)]
pub(super) struct Record(pub(super) v1::Record);

impl wire::Value for Record {
    fn encode(&self, out: &mut Vec<u8>) {
        let _a_vector_has_room = self.0.encode(out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        v1::Record::decode(raw.bytes()?).map(Self).map_err(malformed)
    }
}

/// Returns the only partition of a queue.
pub(super) fn partition_of(queue: &SqsQueue) -> TopicPartition {
    TopicPartition { topic: queue.topic, partition: PartitionId::new(0) }
}

impl Service {
    /// Has the leader of a queue answer a call, on this node or on another one.
    pub(super) fn sqs_call<'a>(&'a self, queue: &'a SqsQueue, call: Call) -> BoxFuture<'a, Result<Reply>> {
        Box::pin(async move {
            let mut search = self.search(partition_of(queue), true);
            let (method, traffic) = if matches!(call, Call::Store { .. }) {
                (SQS_STORE, Traffic::Batches)
            } else {
                (SQS_RECEIVE, Traffic::Other)
            };
            loop {
                let result = match search.next().await? {
                    Target::Local => Leader::answer(self, queue.topic, &call).await,
                    Target::Leader(leader) => {
                        let request = wire::encode(FORMAT, &(queue.topic, call.clone()));
                        self.nodes()
                            .call(&leader, traffic, method, request, CALL_TIMEOUT)
                            .await
                            .and_then(|answer| decode(&answer))
                    }
                };
                if let Some(reply) = search.result(result)? {
                    return Ok(reply);
                }
            }
        })
    }

    pub(crate) async fn answer_sqs_call(&self, request: Bytes) -> Result<Bytes> {
        self.require(FeatureLevel::ELEVEN, "an SQS queue")?;
        let (topic, call): (TopicId, Call) = decode(&request)?;
        Ok(wire::encode(FORMAT, &Leader::answer(self, topic, &call).await?))
    }
}

fn decode<T: wire::Value>(bytes: &[u8]) -> Result<T> {
    wire::decode(FORMAT, bytes).map_err(|error| {
        ApiError::new(
            ErrorCode::InvalidRequest,
            format!("cannot decode another node's message about an SQS queue: {error}"),
        )
    })
}
