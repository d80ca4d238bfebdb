//! Finds the occurrences that were stored before a failover or a restore. A standby and a bucket get records sooner than notes,
//! so the notes alone would have the last occurrences stored again.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_api_core::Result;
use highwater_broker::partition::{PartitionHandle, Position};
use highwater_groups::queue::notes::Note;
use highwater_notation::text::parse_time;
use highwater_types::batch::Record;
use highwater_types::queue::headers::{PLANNED_AT, SCHEDULE};
use highwater_types::{Offset, Timestamp};

use crate::agenda::Agenda;
use crate::progress::{self, Progress};
use crate::round::Basis;

const READ_RECORDS: u64 = 1_000;
const READ_BYTES: usize = 1 << 20;

/// Returns the notes that account for the copied messages of occurrences which seem to be due.
pub(crate) async fn progress_in_log(basis: &Basis, agenda: &Agenda) -> Result<Vec<Note>> {
    let partition = &basis.replica.handle;
    let end = partition.inherited_below();
    if end == Offset::ZERO {
        return Ok(Vec::new());
    }
    let Some(first_due) = agenda.first_due() else { return Ok(Vec::new()) };
    let mut from = partition.resolve(Position::Timestamp(first_due)).await?.offset;
    let mut advanced = BTreeMap::<String, Progress>::new();
    while from < end {
        let (records, next) = read(partition, from, end).await?;
        from = next;
        for record in &records {
            let Some((name, planned)) = occurrence_of(record) else { continue };
            let Some(schedule) = agenda.schedule(name, basis.replica.partition) else { continue };
            let mut progress = advanced.get(name).cloned().map_or_else(|| Progress::of(schedule, &basis.notes), Ok)?;
            if progress.note_in_log(planned, record.offset, record.timestamp) {
                advanced.insert(name.to_owned(), progress);
            }
        }
    }
    Ok(advanced.iter().map(|(name, progress)| (progress::key_of(name), Some(progress.encode()))).collect())
}

/// Returns some records, and the offset at which to continue.
async fn read(partition: &PartitionHandle, from: Offset, end: Offset) -> Result<(Vec<Record>, Offset)> {
    if let Some(gap) = partition.gaps().iter().find(|gap| gap.contains(from)) {
        return Ok((Vec::new(), gap.end));
    }
    let count = end.records_since(from).min(READ_RECORDS);
    let offsets: Vec<Offset> = (0..count).map(|delta| from.saturating_add(delta)).collect();
    let (records, covered) = partition.records_within(&offsets, READ_BYTES, Duration::MAX).await?;
    Ok((records, from.saturating_add(covered.max(1) as u64)))
}

fn occurrence_of(record: &Record) -> Option<(&str, Timestamp)> {
    let text = |name: &str| {
        let header = record.headers.iter().find(|header| header.name.as_str() == name)?;
        str::from_utf8(header.value.as_ref()?).ok()
    };
    // Any producer can write these headers, but cannot silence later occurrences with them.
    let planned = parse_time(text(PLANNED_AT)?).filter(|planned| *planned <= record.timestamp)?;
    Some((text(SCHEDULE)?, planned))
}
