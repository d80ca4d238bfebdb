//! Prints the newest record of each key: what a compacted topic comes to, however far compaction is.

use std::collections::HashMap;

use highwater_client::{Bytes, ReadError, ReadRecord, Reader, RecordHeader};

use super::Printer;

/// Reads to the reader's end, and prints by partition and offset.
pub(super) async fn print(reader: &mut Reader, printer: &mut Printer) -> Result<(), ReadError> {
    let mut newest = HashMap::new();
    while let Some(record) = reader.next_record().await {
        let record = detached(record?);
        if !printer.is_within_times(&record) {
            continue;
        }
        let Some(key) = record.key.clone() else { continue };
        match record.value {
            Some(_) => newest.insert((record.partition, key), record),
            None => newest.remove(&(record.partition, key)),
        };
    }
    let mut records: Vec<_> = newest.into_values().collect();
    records.sort_unstable_by_key(|record| (record.partition, record.offset));
    printer.print_each(records.into_iter().map(Ok)).await.map(drop)
}

/// Copies the parts of a record, each of which would keep its whole answer in memory.
fn detached(mut record: ReadRecord) -> ReadRecord {
    let copy = |part: &Option<Bytes>| part.as_deref().map(Bytes::copy_from_slice);
    (record.key, record.value) = (copy(&record.key), copy(&record.value));
    for RecordHeader { name, value } in &mut record.headers {
        (*name, *value) = (name.to_string().into(), copy(value));
    }
    record
}
