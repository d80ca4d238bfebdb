//! The encoding of the image. Equal images have equal encodings.

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{Offset, OffsetRange, message, wire};

use super::tenants::shared;
use super::{Endings, Queue, QueuesImage};
use crate::queue::record::{DecodeError, FORMAT};
use crate::queue::results;

message! {
    QueuesImage {
        revision = 1, queues = 2 with queues, results = 3 with results, acked_in = 4, erased = 5, notes = 6, source_end = 7,
        saved_in_log = 8, delivered_below = 9, deleted_by = 10,
    }
}

// Field 1 is the queue group: see `queues`.
message! {
    Queue {
        config = 2, start = 3, done = 4, entries = 5, pause = 6, acked = 7, dropped = 8, trimmed = 9, retained = 10,
        endings = 11, priorities = 12, handover = 13, copies = 14, delays = 15, mark = 16, deleted = 17,
        delivered_below = 18, tenant_limits = 19 with shared, replacements = 20, reservations = 21,
    }.check()
}

impl QueuesImage {
    /// Encodes the image.
    pub fn to_bytes(&self) -> Bytes {
        self.to_bytes_in(Vec::new())
    }

    /// Encodes the image into an empty buffer.
    pub fn to_bytes_in(&self, mut buffer: Vec<u8>) -> Bytes {
        buffer.push(FORMAT);
        wire::Value::encode(self, &mut buffer);
        buffer.into()
    }

    /// Decodes an image that [`QueuesImage::to_bytes`] encoded.
    ///
    /// # Errors
    /// [`DecodeError`] when this version does not understand every part.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        wire::decode(FORMAT, bytes)
    }
}

mod queues {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use highwater_types::wire::{Field, Fields, Value, put_bytes};

    use super::{DecodeError, Queue};
    use crate::consumer::ids::GroupId;

    type Queues = BTreeMap<GroupId, Arc<Queue>>;

    pub(super) fn write(queues: &Queues, number: u32, out: &mut Vec<u8>) {
        for (group, queue) in queues {
            put_bytes(number, out, |out| {
                group.write(1, out);
                queue.encode(out);
            });
        }
    }

    pub(super) fn read(fields: &Fields<'_>, number: u32) -> Result<Queues, DecodeError> {
        let queue = |raw| Ok((Field::read(&Fields::of(raw)?, 1)?, Arc::new(Queue::decode(raw)?.upgraded())));
        fields.all(number).map(queue).collect()
    }
}

impl Queue {
    /// Completes a queue from a version that counted the messages that ended without an ack, but did not note which.
    fn upgraded(mut self) -> Self {
        if (self.dropped, self.trimmed) != (0, 0) && *self.endings == Endings::default() {
            self.endings = Arc::new(Endings::unknown_below(self.done.last().map_or(self.start, |last| last.end)));
        }
        self
    }

    /// Checks the invariants that tie the done messages, the entries, the retained records and `start` together.
    fn check(&self) -> Result<(), &'static str> {
        let everything = OffsetRange::new(Offset::ZERO, Offset::MAX);
        let is_behind = self.done.first().is_none_or(|first| first.start > self.start);
        if !is_behind || self.entries.range(everything).any(|(offset, _)| self.is_done(offset)) {
            return Err("the done messages of a queue contradict its entries or its start");
        }
        if self.retained.keys().any(|offset| self.is_done(*offset)) {
            return Err("a queue keeps the record of a message that is done");
        }
        Ok(())
    }
}
