//! Builds records from lines, values and files.

use bytes::Bytes;
use highwater_client::{Compression, PartitionId, Record, Timestamp};
use highwater_types::batch::BatchBuilder;

use super::header::Header;

/// A value that is this much smaller than the limit fits for certain, whatever the overhead of its batch.
const SPARE_BYTES: usize = 64 * 1024;

/// Turns values into records.
#[derive(Debug)]
pub(super) struct RecordBuilder {
    pub(super) partition: Option<PartitionId>,
    pub(super) key: Option<Bytes>,
    pub(super) separator: Option<memchr::memmem::Finder<'static>>,
    pub(super) is_tombstone: bool,
    pub(super) headers: Vec<Header>,
    pub(super) compression: Compression,
    /// The maximum size of a batch for the topic.
    pub(super) batch_bytes_max: usize,
}

impl RecordBuilder {
    pub(super) fn record(&self, value: Bytes) -> Record {
        let (key, value) = self.parts(value);
        let mut record = Record::new(value);
        if let Some(key) = key {
            record = if self.is_tombstone { Record::tombstone(key) } else { record.key(key) };
        }
        if let Some(partition) = self.partition {
            record = record.partition(partition);
        }
        for header in &self.headers {
            record = record.header(header.name.as_str(), header.value.clone());
        }
        record
    }

    fn parts(&self, mut value: Bytes) -> (Option<Bytes>, Bytes) {
        let mut key = self.key.clone();
        if let Some(separator) = &self.separator
            && let Some(at) = separator.find(&value)
        {
            key = Some(value.split_to(at));
            let _separator = value.split_to(separator.needle().len());
        }
        (key, value)
    }

    /// Returns the size of a batch with only this record, if that exceeds the limit of the topic.
    pub(super) fn too_large(&self, value: &Bytes) -> Option<usize> {
        let headers: usize = self.headers.iter().map(|header| header.name.len() + header.value.len()).sum();
        let beside = headers + self.key.as_ref().map_or(0, Bytes::len) + SPARE_BYTES;
        if value.len() + beside < self.batch_bytes_max {
            return None;
        }
        let (key, value) = self.parts(value.clone());
        let headers: Vec<_> =
            self.headers.iter().map(|header| (header.name.as_str(), Some(header.value.as_bytes()))).collect();
        let mut batch = BatchBuilder::new(self.compression);
        // A record that the format itself does not allow is refused by the producer, with the reason.
        batch.append(Timestamp::from_ms(0), key.as_deref(), Some(&value), &headers).ok()?;
        let size = batch.finish().ok()?.len();
        (size > self.batch_bytes_max).then_some(size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_topic_does_not_take_is_known_before_it_is_sent() {
        let mut builder = RecordBuilder {
            partition: None,
            key: None,
            separator: None,
            is_tombstone: false,
            headers: Vec::new(),
            compression: Compression::None,
            batch_bytes_max: 1_000,
        };
        assert_eq!(builder.too_large(&Bytes::from(vec![b'x'; 900])), None);
        let size = builder.too_large(&Bytes::from(vec![b'x'; 1_000])).unwrap();
        assert!((1_001..1_100).contains(&size), "{size}");
        builder.compression = Compression::Zstd;
        assert_eq!(builder.too_large(&Bytes::from(vec![b'x'; 1_000])), None, "the compressed size counts");
    }
}
