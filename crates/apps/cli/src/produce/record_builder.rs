//! Builds records from lines, values and files, and from the JSON of `consume -o json`.

use bytes::Bytes;
use highwater_client::{Compression, PartitionId, Record, Timestamp};
use highwater_notation::message::JsonMessage;
use highwater_types::batch::{BatchBuilder, BatchError};

use super::csv::Rows;
use super::header::Header;

/// A record that is this much smaller than the limit fits for certain, whatever the overhead of its batch.
const SPARE_BYTES: usize = 64 * 1024;

/// Turns values into records.
#[derive(Debug, Default)]
pub(super) struct RecordBuilder {
    pub(super) partition: Option<PartitionId>,
    pub(super) key: Option<Bytes>,
    pub(super) separator: Option<memchr::memmem::Finder<'static>>,
    pub(super) is_tombstone: bool,
    pub(super) headers: Vec<Header>,
    /// True if each value is a whole record in JSON.
    pub(super) reads_json: bool,
    /// True if such a record does not keep its partition.
    pub(super) repartitions: bool,
    /// True if it does not keep its time.
    pub(super) renews_time: bool,
    /// Set if the values are the lines of a CSV export.
    pub(super) csv: Option<Rows>,
}

/// The parts of a record.
#[derive(Debug, Default)]
pub(super) struct Draft {
    pub(super) key: Option<Bytes>,
    pub(super) value: Option<Bytes>,
    pub(super) headers: Vec<(String, Option<Bytes>)>,
    pub(super) partition: Option<PartitionId>,
    pub(super) time: Option<Timestamp>,
}

impl RecordBuilder {
    /// Returns the record for a value; `None` for a line of CSV that ends none. Fails only for JSON and CSV.
    pub(super) fn draft(&mut self, value: Bytes) -> Result<Option<Draft>, String> {
        let draft = match &mut self.csv {
            Some(rows) => rows.push(&value)?,
            None => Some(if self.reads_json { from_json(&value)? } else { self.split(value) }),
        };
        let Some(mut draft) = draft else { return Ok(None) };
        draft.time = draft.time.filter(|_| !self.renews_time);
        draft.partition = self.partition.or(draft.partition.filter(|_| !self.repartitions));
        let added = self.headers.iter().map(|header| (header.name.clone(), Some(header.value.clone().into())));
        draft.headers.extend(added);
        Ok(Some(draft))
    }

    fn split(&self, mut value: Bytes) -> Draft {
        let mut key = self.key.clone();
        if let Some(separator) = &self.separator
            && let Some(at) = separator.find(&value)
        {
            key = Some(value.split_to(at));
            let _separator = value.split_to(separator.needle().len());
        }
        Draft { key, value: (!self.is_tombstone).then_some(value), ..Draft::default() }
    }
}

fn from_json(line: &[u8]) -> Result<Draft, String> {
    if line.trim_ascii_start().starts_with(b"[") {
        return Err("it is a list; each line must be one object, as \"jq -c '.[]'\" writes them".to_owned());
    }
    let message = JsonMessage::of_line(line)?;
    Ok(Draft {
        value: message.value()?.map(|content| content.into_bytes().into_owned().into()),
        key: message.key.map(|key| key.0.into()),
        headers: message.headers.0.into_iter().map(|(name, value)| (name, value.map(Bytes::from))).collect(),
        partition: message.partition.map(PartitionId::new),
        time: message.time,
    })
}

impl Draft {
    pub(super) fn into_record(self) -> Record {
        let mut record = self.value.map(Record::new).unwrap_or_default();
        record = self.key.into_iter().fold(record, Record::key);
        record = self.partition.into_iter().fold(record, Record::partition);
        record = self.time.into_iter().fold(record, Record::timestamp);
        self.headers.into_iter().fold(record, |record, (name, value)| match value {
            Some(value) => record.header(name, value),
            None => record.header_without_value(name),
        })
    }

    /// Returns the size of a batch with only this record, if that exceeds `bytes_max`.
    pub(super) fn too_large(&self, compression: Compression, bytes_max: usize) -> Option<usize> {
        let length = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + length(value)).sum();
        let bytes = headers + length(&self.key) + length(&self.value);
        if bytes + SPARE_BYTES < bytes_max {
            return None;
        }
        let headers: Vec<_> = self.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        let mut batch = BatchBuilder::new(compression);
        let appended = batch.append(Timestamp::from_ms(0), self.key.as_deref(), self.value.as_deref(), &headers);
        let size = match appended.and_then(|_| batch.finish()) {
            Ok(batch) => batch.len(),
            Err(BatchError::TooLarge { bytes, .. }) => bytes,
            // A record that the format itself does not allow is refused by the producer, with the reason.
            Err(_) => return None,
        };
        (size > bytes_max).then_some(size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_topic_does_not_take_is_known_before_it_is_sent() {
        let draft = |bytes| RecordBuilder::default().draft(Bytes::from(vec![b'x'; bytes])).unwrap().unwrap();
        assert_eq!(draft(900).too_large(Compression::None, 1_000), None);
        let size = draft(1_000).too_large(Compression::None, 1_000).unwrap();
        assert!((1_001..1_100).contains(&size), "{size}");
        assert_eq!(draft(1_000).too_large(Compression::Zstd, 1_000), None, "the compressed size counts");
    }
}
