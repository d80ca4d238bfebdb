//! Reads messages one by one, from the log, from the copies that a queue has retained, or from memory.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::Result;
use highwater_api_log::read::message_of;
use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::{Lease, Reason};
use highwater_proto::v1;
use highwater_routing::message::Message;
use highwater_types::batch::{Record, RecordHeader};
use highwater_types::queue::headers::REPLAYED;
use highwater_types::{Offset, limits};

use super::take::{Added, Contents};
use super::{LocalQueue, Medium};
use crate::limits::ANSWER_BYTES;
use crate::records::retained;

/// The most records that are decoded before their turn.
const READ_AHEAD: usize = 512;
/// The size at which a read for leases ends.
const READ_BYTES: usize = 1 << 20;
/// The largest message that fits into an answer to a worker, together with the answer's other fields.
const MESSAGE_BYTES_MAX: usize = limits::MESSAGE_BYTES_MAX - 64 * 1024;
/// What the token, the offset and the other numbers of a message take in an answer at most.
const NUMBERS_BYTES: usize = 96;

/// A message as its queue stores it.
#[derive(Clone)]
pub enum Body {
    Record(Record),
    Memory(Arc<Message>),
}

impl Body {
    pub fn into_message(self, queue: &str) -> Arc<Message> {
        match self {
            Self::Record(record) => Arc::new(Message::from_record(&record, queue)),
            Self::Memory(message) => message,
        }
    }

    /// A message in memory has no record.
    pub fn into_record(self) -> Option<v1::Record> {
        if let Self::Record(record) = self { Some(message_of(record)) } else { None }
    }

    /// Returns the most that it takes in an answer.
    pub(crate) fn size(&self) -> usize {
        let field = |bytes: usize| 1 + prost::length_delimiter_len(bytes) + bytes;
        let optional = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, |bytes| field(bytes.len()));
        match self {
            Self::Memory(message) => message.size(),
            Self::Record(Record { key, value, headers, .. }) => {
                let headers = headers.iter().map(|it| field(field(it.name.as_bytes().len()) + optional(&it.value)));
                NUMBERS_BYTES + optional(key) + optional(value) + headers.sum::<usize>()
            }
        }
    }
}

/// The messages of one answer, and the records that were decoded beside them.
#[derive(Default)]
pub struct Records {
    bodies: Vec<Body>,
    pub(crate) bytes: usize,
    /// The size of the message that did not fit.
    pub next_bytes: usize,
    /// Set for a reader of one answer. Any other reads ahead, and takes a first message of any size.
    limit: Option<Limit>,
    /// True if the messages behind the leased ones are not likely to be next.
    is_scattered: bool,
    /// Sorted by offset.
    decoded: VecDeque<Record>,
}

#[derive(Clone, Copy)]
struct Limit {
    bytes: usize,
    name_bytes: usize,
}

impl Records {
    /// Returns a reader for one answer, in which each message has the name of its topic.
    pub fn within(bytes: usize, topic: &str) -> Self {
        Self { limit: Some(Limit { bytes, name_bytes: topic.len() }), ..Self::default() }
    }

    /// Returns a reader that decodes only the leased messages.
    pub fn scattered() -> Self {
        Self { is_scattered: true, ..Self::default() }
    }

    /// Returns the messages in the order of their leases, and begins the next answer.
    pub fn take(&mut self) -> Vec<Body> {
        self.bytes = 0;
        std::mem::take(&mut self.bodies)
    }

    /// Returns a message; `None` if the offset has none any more. Does not wait for the bucket.
    pub async fn read(&mut self, queue: &LocalQueue, offset: Offset, next: &[Lease]) -> Result<Option<Body>> {
        if let (None, Some(partition)) = (self.place_of(offset), queue.partition()) {
            self.decode(partition, offset, next).await?;
            if self.place_of(offset).is_none() {
                return Ok(retained(partition, offset)?.map(Body::Record));
            }
        }
        Ok(self.at_hand(queue, offset))
    }

    async fn decode(&mut self, partition: &PartitionHandle, first: Offset, next: &[Lease]) -> Result<()> {
        if self.limit.is_none() && !self.is_scattered && next.is_sorted_by_key(|lease| lease.offset) {
            let following = (first.get() + 1..partition.last_stable().get()).filter_map(Offset::new);
            let wanted: Vec<Offset> = std::iter::once(first).chain(following).take(READ_AHEAD).collect();
            self.decoded = partition.records_within(&wanted, 1, Duration::ZERO).await?.0.into();
            return Ok(());
        }
        if self.limit.is_none() {
            // What was read ahead would otherwise take the room of these leases.
            self.decoded.retain(|record| next.iter().any(|lease| lease.offset == record.offset));
        }
        // Priorities and tenants put leases out of order, so that records wait here for their turn.
        let has_room =
            self.decoded.iter().flat_map(|record| &record.value).map(|value| value.len()).sum::<usize>() < ANSWER_BYTES;
        let later =
            next.iter().map(|lease| lease.offset).filter(|at| has_room && *at > first && self.place_of(*at).is_none());
        let mut wanted: Vec<Offset> = std::iter::once(first).chain(later).collect();
        wanted.sort_unstable();
        let (mut found, _) = partition.records_within(&wanted, READ_BYTES, Duration::ZERO).await?;
        found.extend(self.decoded.drain(..));
        found.sort_unstable_by_key(|record| record.offset);
        self.decoded = found.into();
        Ok(())
    }

    fn place_of(&self, offset: Offset) -> Option<usize> {
        if self.decoded.front()?.offset == offset {
            Some(0)
        } else {
            self.decoded.binary_search_by_key(&offset, |record| record.offset).ok()
        }
    }

    fn at_hand(&mut self, queue: &LocalQueue, offset: Offset) -> Option<Body> {
        match &queue.medium {
            Medium::Log(_) => self.decoded.remove(self.place_of(offset)?).map(Body::Record),
            Medium::Memory(memory) => memory.lock().message(offset).map(Body::Memory),
        }
    }
}

impl Contents for Records {
    async fn add(&mut self, queue: &LocalQueue, first: Offset, leases: &[Lease]) -> Result<Added> {
        let Some(body) = self.read(queue, first, leases).await? else { return Ok(Added::Missing) };
        let mut next = Some(body);
        let mut count = 0;
        self.bodies.reserve(leases.len());
        while let Some(mut body) = next {
            if let (Body::Record(record), Some(Lease { is_replayed: true, .. })) = (&mut body, leases.get(count))
                && record.headers.last().is_none_or(|last| last.name.as_str() != REPLAYED)
                && self.limit.is_some()
            {
                record.headers.push(RecordHeader { name: REPLAYED.to_owned().into(), value: Some("true".into()) });
            }
            let bytes = body.size() + self.limit.map_or(0, |limit| limit.name_bytes);
            // Such a message was stored before sizes were checked.
            if bytes > MESSAGE_BYTES_MAX && self.limit.is_some() && count == 0 {
                let reason =
                    format!("message of {bytes} bytes exceeds the limit of {MESSAGE_BYTES_MAX} bytes for workers");
                return Ok(Added::Undeliverable(Reason::new(&reason)));
            }
            if self.limit.map_or(self.bytes >= ANSWER_BYTES, |limit| self.bytes + bytes > limit.bytes) {
                self.next_bytes = bytes;
                if let Body::Record(record) = body {
                    self.decoded.insert(self.decoded.partition_point(|other| other.offset < record.offset), record);
                }
                break;
            }
            self.bodies.push(body);
            (self.bytes, count) = (self.bytes + bytes, count + 1);
            next = leases.get(count).and_then(|lease| self.at_hand(queue, lease.offset));
        }
        Ok(Added::Messages(count))
    }
}
