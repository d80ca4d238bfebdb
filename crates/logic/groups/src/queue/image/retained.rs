//! The records of unfinished messages that the log has lost, or is about to lose.
//!
//! Invariant: `bytes` is the size of all records.

use std::collections::BTreeMap;
use std::ops::Deref;

use bytes::Bytes;
use highwater_types::Offset;
use highwater_types::wire::{DecodeError, Field, Fields};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Retained {
    by_offset: BTreeMap<Offset, Bytes>,
    pub(super) bytes: usize,
}

impl Retained {
    pub(super) fn insert(&mut self, offset: Offset, record: Bytes) {
        self.remove(&offset);
        self.bytes += record.len();
        self.by_offset.insert(offset, record);
    }

    pub(super) fn remove(&mut self, offset: &Offset) {
        self.bytes -= self.by_offset.remove(offset).map_or(0, |record| record.len());
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(Offset) -> bool) {
        self.by_offset.retain(|offset, _| keeps(*offset));
        self.bytes = self.values().map(Bytes::len).sum();
    }
}

impl Deref for Retained {
    type Target = BTreeMap<Offset, Bytes>;

    fn deref(&self) -> &Self::Target {
        &self.by_offset
    }
}

impl Field for Retained {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        self.by_offset.write(number, out);
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        let by_offset: BTreeMap<Offset, Bytes> = Field::read(fields, number)?;
        Ok(Self { bytes: by_offset.values().map(Bytes::len).sum(), by_offset })
    }
}
