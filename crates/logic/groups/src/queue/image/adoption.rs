//! The queues of a standby cluster: the records that make them equal to those of its source.
//!
//! Invariant: the image is valid after each of these records, so they may be spread over several log entries.

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{Offset, OffsetRange};

use super::{Entries, Queue, QueuesImage};
use crate::consumer::ids::GroupId;
use crate::queue::entry::Entry;
use crate::queue::erased::Erasure;
use crate::queue::record::{Change, QueueRecord};

/// The most entries in one record.
const ENTRIES_MAX: usize = 64;

impl QueuesImage {
    /// Returns the end of the source's log while the queues follow those of another cluster. They then take no commands.
    pub const fn source_end(&self) -> Option<Offset> {
        self.source_end
    }

    /// Returns the offset before which the records are those of a cluster from which this one has taken over.
    pub const fn copied_below(&self) -> Offset {
        self.delivered_below
    }

    /// Returns the records that make this image like that of the source, without its leases. Only records below `log_end`
    /// are erased, because the others would be counted as missing twice if they were never copied.
    pub fn changes_toward(&self, source: &Self, log_end: Offset) -> Vec<QueueRecord> {
        let record = |group: &GroupId, change| QueueRecord { group: group.clone(), change };
        let deleted = self.queues.keys().filter(|group| source.queue(group).is_none());
        let mut records: Vec<_> = deleted.map(|group| record(group, Change::Deleted)).collect();
        for (group, theirs) in source.queues() {
            records.extend(theirs.changes_from(self.queue(group)).into_iter().map(|change| record(group, change)));
        }
        records.extend(source.results.beyond(&self.results).map(|((group, offset), result, at)| {
            record(group, Change::ResultKept { offset: *offset, result: result.clone(), at })
        }));
        let removed =
            self.notes.range(..).filter(|(key, _)| source.notes.get(key).is_none()).map(|(key, _)| (key, None));
        let written = source.notes.range(..).filter(|(key, value)| self.notes.get(key) != Some(value));
        let notes = removed.chain(written.map(|(key, value)| (key, Some(value))));
        let notes = notes.map(|(key, value)| Change::Noted { notes: vec![(Bytes::clone(key), value.cloned())] });
        records.extend(notes.chain(self.erasure_toward(source, log_end)).map(QueueRecord::of_partition));
        records
    }

    /// Returns the records that add the queues of the source and the messages which they have saved, and finish none.
    pub fn saved_messages_of(&self, source: &Self) -> Vec<QueueRecord> {
        let none = Queue::default();
        let mut records = Vec::new();
        for (group, theirs) in source.queues() {
            let ours = self.queue(group);
            let created =
                ours.is_none().then_some(Change::Configured { config: Box::new(theirs.config), start: Offset::ZERO });
            let changes = created.into_iter().chain(theirs.retained_beyond(ours.unwrap_or(&none)));
            records.extend(changes.map(|change| QueueRecord { group: group.clone(), change }));
        }
        records
    }

    pub(super) fn follow(&mut self, source_end: Option<Offset>, delivered_below: Option<Offset>) {
        self.source_end = source_end;
        let Some(end) = delivered_below else { return };
        self.delivered_below = end;
        for queue in self.queues.values_mut() {
            Arc::make_mut(queue).delivered_below = end;
        }
    }

    fn erasure_toward(&self, source: &Self, log_end: Offset) -> Option<Change> {
        let (ours, theirs) = (&self.erased, &source.erased);
        let copied = OffsetRange::new(ours.below().min(log_end), log_end);
        let ranges = theirs.ranges().iter().map(|range| range.intersection(copied)).filter(|range| !range.is_empty());
        let erasure = Erasure {
            below: theirs.below().min(log_end),
            ranges: ranges.flat_map(|range| ours.ranges().missing(range)).collect(),
            last_id: theirs.last_id(),
            deleted_id: theirs.deleted_id(),
        };
        let has_ids = erasure.last_id > ours.last_id() || erasure.deleted_id > ours.deleted_id();
        (has_ids || erasure.below > ours.below() || !erasure.ranges.is_empty()).then_some(Change::Erased { erasure })
    }
}

impl Queue {
    /// Returns the end of the messages that the source of a mirror may have delivered.
    pub const fn delivered_below(&self) -> Offset {
        self.delivered_below
    }

    pub(in crate::queue) fn note_deliveries(&self, delivered_below: Offset) -> Change {
        Change::Adopted { outline: Box::new(Self { delivered_below, ..self.outline() }) }
    }

    /// Returns the queue without the parts that can be large, and without leases.
    fn outline(&self) -> Self {
        Self {
            done: self.done.clone(),
            entries: Entries::default(),
            retained: Default::default(),
            pause: self.pause.clone(),
            endings: self.endings.clone(),
            priorities: self.priorities.clone(),
            handover: None,
            copies: self.copies.clone(),
            delays: self.delays.clone(),
            tenant_limits: self.tenant_limits.clone(),
            replacements: Default::default(),
            reservations: Default::default(),
            ..*self
        }
    }

    fn changes_from(&self, ours: Option<&Self>) -> Vec<Change> {
        let (outline, none) = (self.outline(), Self::default());
        let is_new = ours.is_none_or(|ours| ours.outline() != outline);
        let mut changes = Vec::from_iter(is_new.then(|| Change::Adopted { outline: Box::new(outline) }));
        let ours = ours.unwrap_or(&none);
        let gone =
            ours.entries.by_offset.keys().filter(|offset| self.entry(**offset).is_none() && !self.is_done(**offset));
        let changed = self.entries.by_offset.iter().filter(|(offset, entry)| ours.entry(**offset) != Some(entry));
        let entries: Vec<_> = gone
            .map(|offset| (*offset, None))
            .chain(changed.map(|(offset, entry)| (*offset, Some(entry.clone()))))
            .collect();
        changes.extend(entries.chunks(ENTRIES_MAX).map(|entries| Change::EntriesAdopted { entries: entries.to_vec() }));
        changes.extend(self.retained_beyond(ours));
        changes
    }

    fn retained_beyond(&self, ours: &Self) -> Vec<Change> {
        let retained = self.retained.iter().filter(|(offset, _)| !ours.retained.contains_key(offset));
        retained.map(|(offset, record)| Change::Retained { offset: *offset, record: record.clone() }).collect()
    }

    pub(super) fn adopt(&mut self, outline: &Self) {
        let Self { entries, mut retained, .. } = std::mem::replace(self, outline.outline());
        retained.retain(|offset| !self.is_done(offset));
        let mut by_offset = entries.by_offset;
        by_offset.retain(|offset, _| !self.is_done(*offset));
        self.entries = Entries::new(by_offset);
        self.retained = retained;
    }

    pub(super) fn adopt_entries(&mut self, entries: &[(Offset, Option<Entry>)]) {
        for (offset, entry) in entries {
            self.entries.remove_first(OffsetRange::new(*offset, offset.saturating_add(1)));
            if let Some(entry) = entry.as_ref().filter(|_| !self.is_done(*offset)) {
                self.entries.set(*offset, entry.state, |ours| ours.clone_from(entry));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::{ProducerEpoch, ProducerId, Timestamp};
    use proptest::prelude::*;

    use super::*;
    use crate::queue::{DeathCause, MessageResult, record};
    use crate::transaction::{Producer, Transaction, TransactionalId};

    fn transaction(number: u64) -> Transaction {
        let producer = Producer { id: ProducerId::new(1), epoch: ProducerEpoch::new(0) };
        Transaction { id: TransactionalId::new("t").unwrap(), producer, number }
    }

    fn change(kind: u8, number: u64) -> Change {
        let (offset, at) = (Offset::new(number).unwrap(), Timestamp::from_ms(number.cast_signed()));
        let ranges = vec![OffsetRange::new(offset, offset.saturating_add(2))];
        let result = MessageResult { value: Bytes::new(), content_type: String::new(), keep_ms: 1_000 };
        match kind {
            0 | 1 => Change::Configured { config: Box::default(), start: Offset::ZERO },
            2 | 3 => Change::Acked { ranges },
            4 => Change::Died { offset, attempts: 1, cause: DeathCause::Rejected, at, attempt: None },
            5 => Change::Rescheduled { offset, deliver_at: at },
            6 => Change::Redriven { ranges, at },
            7 => Change::Replayed { ranges, at },
            8 => Change::ResultKept { offset, result, at },
            9 => Change::Erased { erasure: Erasure { ranges, ..Erasure::default() } },
            10 => Change::Noted {
                notes: vec![(vec![u8::from(number < 9)].into(), (!number.is_multiple_of(3)).then(Bytes::new))],
            },
            11 => Change::Retained { offset, record: Bytes::from_static(b"record") },
            12 => Change::Reserved { transaction: transaction(number), ranges },
            _ => Change::Deleted,
        }
    }

    #[test]
    fn saved_messages_come_without_outcomes_and_stay_repetitions_after_a_failover() {
        let group = GroupId::new("a").unwrap();
        let [acked, saved, end] = [0, 5, 9].map(|number| Offset::new(number).unwrap());
        let mut source = QueuesImage::default();
        for change in [change(0, 0), change(2, acked.get()), change(11, saved.get())] {
            source.replay(&QueueRecord { group: group.clone(), change });
        }
        let mut standby = QueuesImage::default();
        standby.saved_messages_of(&source).iter().for_each(|record| standby.replay(record));
        standby.replay(&QueueRecord::of_partition(Change::Following { source_end: None, delivered_below: Some(end) }));
        let mut restarted = QueuesImage::from_bytes(&standby.to_bytes()).unwrap();
        let queue = restarted.queue(&group).unwrap();
        assert!(queue.retained(saved).is_some() && !queue.is_done(acked));
        assert_eq!(queue.delivered_below(), end);

        let later = GroupId::new("later").unwrap();
        restarted.replay(&QueueRecord { group: later.clone(), change: change(0, 0) });
        assert_eq!(restarted.queue(&later).unwrap().delivered_below(), end);
    }

    proptest! {
        #[test]
        fn a_standby_reaches_each_state_of_its_source_through_valid_states(
            rounds in prop::collection::vec(prop::collection::vec((0..2_usize, 0..14_u8, 0..20_u64), 0..12), 1..8),
        ) {
            let (mut source, mut standby) = (QueuesImage::default(), QueuesImage::default());
            for round in rounds {
                for (group, kind, number) in round {
                    source.replay(&QueueRecord { group: GroupId::new(["a", "b"][group]).unwrap(), change: change(kind, number) });
                }
                for record in record::decode(&record::encode(&standby.changes_toward(&source, Offset::MAX))).unwrap() {
                    standby.replay(&record);
                    prop_assert_eq!(&QueuesImage::from_bytes(&standby.to_bytes()).unwrap().queues.len(), &standby.queues.len());
                }
                let states = |image: &QueuesImage| {
                    image.queues().map(|(group, it)| (group.clone(), it.outline(), it.entries.clone())).collect::<Vec<_>>()
                };
                prop_assert_eq!(states(&standby), states(&source));
                // No coordinator of the standby would end them, so their messages count as unfinished.
                prop_assert!(standby.queues().all(|(_, queue)| queue.reservations().next().is_none()));
                prop_assert_eq!((&standby.erased, &standby.notes), (&source.erased, &source.notes));
                prop_assert_eq!(standby.changes_toward(&source, Offset::MAX), []);
            }
        }
    }
}
