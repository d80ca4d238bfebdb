//! The translation of batches: a model of a source's log, and damaged answers.

use highwater_types::batch::{BatchBuilder, Compression, Marker, NO_HEADERS, ProducerStamp, retain, stamp};
use highwater_types::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence};
use proptest::prelude::*;

use super::*;

/// A log with the transactions of two producers, and its committed records.
#[derive(Clone, Debug, Default)]
struct Source {
    batches: Vec<Bytes>,
    end: Offset,
    open: [Option<(Offset, Vec<Record>)>; 2],
    aborted: Vec<(Offset, ProducerId, Offset)>,
    committed: Vec<Record>,
}

impl Source {
    fn of(steps: &[(u8, u8)]) -> Self {
        let mut source = Self::default();
        steps.iter().for_each(|(kind, number)| source.step(*kind, *number));
        (0..2).for_each(|producer| source.step(3, producer));
        source.committed.sort_by_key(|record| record.offset);
        source
    }

    fn step(&mut self, kind: u8, number: u8) {
        let (slot, epoch) = (usize::from(number % 2), ProducerEpoch::new(0));
        let (id, base) = (ProducerId::new((number % 2).into()), self.end);
        let mut builder = BatchBuilder::new(Compression::ALL[usize::from(number) % Compression::ALL.len()]);
        for n in 0..=number % 4 {
            builder.append(Timestamp::from_ms(number.into()), Some(&[n]), Some(&[kind]), NO_HEADERS).unwrap();
        }
        let batch = ValidBatch::check(builder.finish().unwrap(), usize::MAX).unwrap();
        match kind {
            0 => drop(self.add(batch.into_bytes(), true)),
            1 => drop(self.add(retain(batch.bytes(), |it| it.offset.get() % 2 == 1).unwrap().unwrap(), true)),
            2 => {
                let batch = batch.in_transaction(ProducerStamp { id, epoch, first_sequence: Sequence::new(0) });
                let added = self.add(batch.into_bytes(), false);
                self.open[slot].get_or_insert((base, Vec::new())).1.extend(added);
            }
            3 | 4 => {
                let Some((first, records)) = self.open[slot].take() else { return };
                let marker = Marker { producer: id, epoch, number: 1, is_commit: kind == 3 };
                self.add(marker.to_batch(Timestamp::default()).unwrap().into_bytes(), false);
                if kind == 3 { self.committed.extend(records) } else { self.aborted.push((first, id, base)) }
            }
            _ => self.end = base.saturating_add(u64::from(number) << 26),
        }
    }

    fn add(&mut self, batch: Bytes, is_committed: bool) -> Vec<Record> {
        let batch = placed(&batch, self.end);
        self.end = BatchHeader::read(&batch).unwrap().next_offset();
        self.batches.push(batch.clone());
        let added: Vec<_> = records(batch).unwrap().map(Result::unwrap).collect();
        self.committed.extend(added.iter().filter(|_| is_committed).cloned());
        added
    }

    /// Returns some batches, and the beginning of the next.
    fn fetch(&self, from: Offset, count: usize) -> Fetched {
        let mut rest = self.batches.iter().filter(|batch| BatchHeader::read(batch).unwrap().next_offset() > from);
        let mut batches: Vec<Bytes> = rest.by_ref().take(count).cloned().collect();
        batches.extend(rest.next().map(|batch| batch.slice(..batch.len() / 2)));
        let aborted = self.aborted.iter().filter(|it| it.2 >= from).map(|it| (it.0, it.1)).collect();
        Fetched {
            batches: batches.concat().into(),
            last_stable: self.end,
            high_watermark: self.end,
            aborted,
            ..Fetched::default()
        }
    }

    /// Copies what follows a log, as a new leader does after every fetch if `restarts` is set.
    fn copy(&self, log: &mut Vec<Bytes>, count: usize, restarts: bool) -> Result<(), String> {
        let mut cursor = cursor_of(log);
        while !self.fetch(cursor.from, count).batches.is_empty() {
            let done =
                translate(cursor.clone(), &self.fetch(cursor.from, count), Rules::default(), Timestamp::default())
                    .map_err(|stop| stop.reason)?;
            done.batches.iter().for_each(|batch| log.push(placed(batch.bytes(), end_of(log))));
            assert_eq!(done.cursor.next, end_of(log));
            cursor = if restarts && !done.batches.is_empty() { cursor_of(log) } else { done.cursor };
        }
        Ok(())
    }
}

fn placed(batch: &[u8], at: Offset) -> Bytes {
    [&stamp(at, LeaderEpoch::new(57), *batch.first_chunk().unwrap()), &batch[16..]].concat().into()
}

fn end_of(log: &[Bytes]) -> Offset {
    log.last().map_or(Offset::ZERO, |batch| BatchHeader::read(batch).unwrap().next_offset())
}

fn records_of(log: &[Bytes]) -> Vec<Record> {
    log.iter().flat_map(|batch| records(batch.clone()).unwrap()).map(Result::unwrap).collect()
}

fn cursor_of(log: &[Bytes]) -> Cursor {
    Cursor::at(end_of(log), records_of(log).pop())
}

fn steps() -> impl Strategy<Value = Vec<(u8, u8)>> {
    prop::collection::vec((0..6_u8, any::<u8>()), 0..24)
}

proptest! {
    #[test]
    fn a_copy_has_the_committed_records_at_their_offsets(steps in steps(), count in 1..5_usize, restarts: bool) {
        let (source, mut log) = (Source::of(&steps), Vec::new());
        source.copy(&mut log, count, restarts).unwrap();
        prop_assert_eq!(records_of(&log), source.committed);
        prop_assert_eq!(end_of(&log), end_of(&source.batches));
        prop_assert!(log.iter().all(|batch| verify_crc(batch) && BatchHeader::read(batch).unwrap().producer.is_none()));
    }

    #[test]
    fn a_damaged_answer_is_refused_or_gives_readable_batches(
        steps in steps(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        let fetched = Source::of(&steps).fetch(Offset::ZERO, 99);
        let mut bytes = [&fetched.batches[..], &[0]].concat();
        damage.iter().for_each(|(at, value)| *at.get_mut(&mut bytes) = *value);
        let damaged = Fetched { batches: bytes.into(), ..fetched };
        for batch in translate(Cursor::default(), &damaged, Rules::default(), Timestamp::default()).unwrap_or_default().batches {
            prop_assert!(verify_crc(batch.bytes()) && records(batch.into_bytes()).unwrap().all(|record| record.is_ok()));
        }
    }
}

#[test]
fn a_source_that_has_replaced_the_end_of_its_log_is_noticed() {
    // Other records at the same offsets; records in place of an aborted transaction; a longer batch; a hole.
    type Steps = &'static [(u8, u8)];
    let cases: [(Steps, Steps); 4] = [
        (&[(0, 1), (0, 1)], &[(0, 1), (0, 5), (0, 1)]),
        (&[(0, 1), (2, 0), (4, 0)], &[(0, 1), (0, 1), (0, 1)]),
        (&[(0, 1)], &[(0, 3)]),
        (&[(0, 1), (0, 1)], &[(0, 1), (5, 1), (0, 1)]),
    ];
    for (before, after) in cases {
        let mut log = Vec::new();
        Source::of(before).copy(&mut log, 1, false).unwrap();
        let (copied, error) = (log.clone(), Source::of(after).copy(&mut log, 1, false).unwrap_err());
        assert!(error.contains("differs from the copy") && log == copied, "{after:?}: {error}");
    }
}

#[test]
fn nothing_is_copied_beyond_the_last_stable_offset() {
    let source = Source::of(&[(0, 1), (2, 1), (0, 1)]);
    let fetched = Fetched { last_stable: Offset::new(2).unwrap(), ..source.fetch(Offset::ZERO, 9) };
    let done = translate(Cursor::default(), &fetched, Rules::default(), Timestamp::default()).unwrap();
    assert_eq!((done.cursor.next.get(), done.has_removed), (2, false));
}

#[test]
fn a_batch_that_cannot_be_stored_stops_the_copy_until_its_loss_is_accepted() {
    let (mut source, mut log) = (Source::of(&[(0, 1), (0, 1)]), Vec::new());
    // Its record count is too high, under a correct checksum.
    let mut bytes = source.batches[1].to_vec();
    bytes[60] = 7;
    let step = |crc: u32, _| (crc >> 1) ^ (0x82F6_3B78 * (crc & 1));
    let crc = !bytes[21..].iter().fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), step));
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    source.batches[1] = bytes.into();
    assert!(source.copy(&mut log, 9, false).unwrap_err().contains("at offset 2 cannot be stored"));
    assert_eq!(end_of(&log).get(), 2);
    let next = |log: &[Bytes], skips_unusable| {
        let (cursor, rules) = (cursor_of(log), Rules { skips_unusable, ..Rules::default() });
        translate(cursor, &source.fetch(Offset::ZERO, 9), rules, Timestamp::default())
    };
    assert!(next(&log, false).unwrap_err().is_skippable);
    let hole = placed(next(&log, true).unwrap().batches[0].bytes(), end_of(&log));
    log.push(hole);
    assert_eq!(next(&log, false).unwrap().cursor.from.get(), 4, "the next leader accepts the hole");
}

#[test]
fn a_damaged_batch_is_neither_skipped_nor_taken_for_a_hole() {
    let (mut source, mut log) = (Source::of(&[(0, 1)]), Vec::new());
    source.copy(&mut log, 9, false).unwrap();
    source.batches[0] = [&source.batches[0][..source.batches[0].len() - 1], b"\xff"].concat().into();
    for cursor in [Cursor::default(), cursor_of(&log)] {
        let rules = Rules { skips_unusable: true, source_removes: true, ..Rules::default() };
        let stop = translate(cursor, &source.fetch(Offset::ZERO, 9), rules, Timestamp::default()).unwrap_err();
        assert!(stop.reason.contains("is damaged") && !stop.is_skippable, "{stop:?}");
    }
}
