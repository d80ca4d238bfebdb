//! The records of a delivery, in each form in which clients get them.

use bytes::Bytes;
use highwater_proto::v1;
use highwater_types::Offset;

use super::contexts::Origins;

/// The records that a client gets.
#[derive(Clone, Copy, Debug)]
pub enum Delivered<'a> {
    /// Batches as they are stored.
    Batches(&'a [Bytes]),
    Answer(&'a v1::ReadResponse),
    /// The record of a queue message.
    Record(&'a v1::Record),
}

/// What a note needs of a delivery.
#[derive(Debug)]
pub(super) struct Parts {
    /// Batches whose headers have to be read.
    pub(super) batches: Vec<Bytes>,
    /// The spans of the decoded records, and their number.
    pub(super) spans: Origins,
    pub(super) records: usize,
    pub(super) first_offset: Option<Offset>,
}

impl Delivered<'_> {
    pub(super) fn parts(self) -> Parts {
        let (batches, records) = match self {
            Self::Batches(batches) => (batches, [].as_slice()),
            Self::Answer(answer) => (answer.batches.as_slice(), answer.records.as_slice()),
            Self::Record(record) => ([].as_slice(), std::slice::from_ref(record)),
        };
        let mut spans = Origins::default();
        for header in records.iter().flat_map(|record| &record.headers) {
            spans.add(&header.name, header.value.as_ref());
        }
        let first_offset = records.first().and_then(|record| Offset::from_wire(record.offset));
        Parts { batches: batches.to_vec(), spans, records: records.len(), first_offset }
    }
}
