//! Receipts: notes that are stored together with a batch or not at all. By them, any later leader knows what is stored, also
//! after retention has deleted the records. Needs feature level 28.
//!
//! The writer proposes the receipts right before their batch, inside one note. They take effect only if the next batch in the
//! log has the term and the checksum that this note names, as an idempotency key does.

use bytes::Bytes;
use highwater_groups::queue::notes::{Note, Notes};
use highwater_groups::queue::{Change, QueueRecord, QueuesImage, record};
use highwater_storage::{Entry, EntryKind};
use highwater_types::{Offset, Term, message, wire};

use super::PartitionHandle;
use super::error::DeleteError;

/// The key of the note with the receipts whose batch has not followed yet.
const WAITING: &[u8] = b"+";
const FORMAT: u8 = 1;
/// The most that the encoding adds to a note.
const NOTE_OVERHEAD_BYTES: usize = 32;

/// The notes that a batch writes, and those that it requires.
#[derive(Debug, Default)]
pub struct Receipts {
    /// The batch is refused unless these notes are as given, and no other batch with receipts is in flight.
    pub expected: Vec<Note>,
    /// Keys with their values, which are messages of [`wire`]. Each gets the field [`Receipts::OFFSET_FIELD`].
    pub notes: Vec<(Bytes, Bytes)>,
}

struct Waiting {
    term: u64,
    batch_crc: u32,
    notes: Vec<(Bytes, Bytes)>,
}

message! { Waiting { term = 1, batch_crc = 2, notes = 3 } }

impl Receipts {
    /// The number of the field that has the first offset of the batch.
    pub const OFFSET_FIELD: u32 = 15;

    pub(super) fn are_expected(&self, notes: &Notes) -> bool {
        self.expected.iter().all(|(key, value)| notes.get(key) == value.as_ref())
    }

    /// Returns a size that their entry does not exceed.
    pub(super) fn entry_bytes(&self) -> usize {
        let notes: usize = self.notes.iter().map(|(key, value)| key.len() + value.len() + NOTE_OVERHEAD_BYTES).sum();
        notes + 4 * NOTE_OVERHEAD_BYTES
    }

    /// Returns the payload of the entry that precedes the batch.
    pub(super) fn into_entry(self, term: Term, batch_crc: u32) -> Bytes {
        let waiting = wire::encode(FORMAT, &Waiting { term: term.get(), batch_crc, notes: self.notes });
        record::encode(&noted(vec![(Bytes::from_static(WAITING), Some(waiting))]))
    }
}

fn noted(notes: Vec<Note>) -> [QueueRecord; 1] {
    [QueueRecord::of_partition(Change::Noted { notes })]
}

/// Returns whether the next batch has to be shown to [`apply_batch`].
pub(super) fn are_waiting(queues: &QueuesImage) -> bool {
    queues.notes().get(WAITING).is_some()
}

/// Writes the waiting receipts if this is their batch, and drops them otherwise. A batch that compaction has changed has no
/// checksum to compare.
pub(super) fn apply_batch(queues: &mut QueuesImage, batch: &Entry, crc: Option<u32>) -> Result<(), wire::DecodeError> {
    let Some(waiting) = queues.notes().get(WAITING) else { return Ok(()) };
    let waiting: Waiting = wire::decode(FORMAT, waiting)?;
    let mut notes = vec![(Bytes::from_static(WAITING), None)];
    if waiting.term == batch.id.term.get() && crc.is_none_or(|crc| crc == waiting.batch_crc) {
        let written = waiting.notes.into_iter().map(|(key, value)| (key, Some(with_offset(&value, batch.base_offset))));
        notes.extend(written);
    }
    queues.replay_entry(batch.id.index, &noted(notes));
    Ok(())
}

fn with_offset(value: &[u8], offset: Offset) -> Bytes {
    let mut value = value.to_vec();
    wire::put(Receipts::OFFSET_FIELD, &offset, &mut value);
    value.into_boxed_slice().into()
}

impl PartitionHandle {
    /// Writes notes without a batch, but only in the term in which the caller has read the earlier ones.
    ///
    /// # Errors
    /// When the entry was not committed in this term.
    pub async fn write_notes_in(&self, term: Term, notes: Vec<Note>) -> Result<(), DeleteError> {
        self.own_entries.commit(&self.reader, term, EntryKind::GroupDelta, record::encode(&noted(notes))).await
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::{EntryId, LogIndex};

    use super::*;

    /// Returns the note after the entry of a receipt, a checkpoint, and a batch.
    fn note_after(term: u64, crc: Option<u32>) -> Option<Bytes> {
        let receipts = Receipts { expected: Vec::new(), notes: vec![("key".into(), "value".into())] };
        let mut queues = QueuesImage::default();
        queues.replay_entry(LogIndex::new(1), &record::decode(&receipts.into_entry(Term::new(3), 7)).unwrap());
        let mut queues = QueuesImage::from_bytes(&queues.to_bytes()).unwrap();
        assert!(are_waiting(&queues) && queues.notes().get(b"key").is_none());
        let id = EntryId { term: Term::new(term), index: LogIndex::new(2) };
        let base_offset = Offset::new(40).unwrap();
        let batch = Entry { id, kind: EntryKind::Data, base_offset, record_count: 1, payload: Bytes::new() };
        apply_batch(&mut queues, &batch, crc).unwrap();
        assert!(!are_waiting(&queues));
        queues.notes().get(b"key").cloned()
    }

    #[test]
    fn a_receipt_counts_only_with_its_batch() {
        let written = Some(Bytes::from_static(b"value\x78\x28"));
        assert_eq!([note_after(3, Some(7)), note_after(3, None)], [written.clone(), written]);
        assert_eq!([note_after(4, Some(7)), note_after(3, Some(8)), note_after(4, None)], [None, None, None]);
    }
}
