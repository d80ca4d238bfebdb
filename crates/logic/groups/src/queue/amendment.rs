//! Decides the changes of a partition that concern no single queue group: erasing records, writing notes, and evicting
//! results. The first two need feature level 18.
//!
//! Invariant: each decision has a record, and its answer waits for that. So an answer may rest on the decisions in flight.

use highwater_types::{Holes, Offset, OffsetRange, Timestamp};

use super::erased::{Erased, Erasure};
use super::notes::{Note, Notes};
use super::record::{Change, QueueRecord};
use super::{Command, GroupId, Queue, QueuesImage, TrimCause, limits, results};

/// A request to change a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Amendment {
    Erase {
        erasure: Erasure,
        /// The first offset that the log holds.
        log_start: Offset,
        /// The offsets that hold no record for other reasons.
        holes: Holes,
        /// With so many erased ranges, no separate one is added.
        ranges_max: usize,
    },
    /// Writes notes if the `expected` ones are as given.
    Note { expected: Vec<Note>, notes: Vec<Note> },
    /// Evicts the results of all queue groups that expire up to a time. `group` is any one that exists.
    Evict { group: GroupId, through: Timestamp },
}

/// The answer to an [`Amendment`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Amended {
    /// The numbers of records that no earlier request had erased: before [`Erasure::below`], and in each range.
    Erased {
        trimmed: u64,
        counts: Vec<u64>,
    },
    Noted,
    /// A note was not as expected, and nothing was written.
    Outdated,
    /// The partition has no room for more ranges or notes, and nothing was done.
    Full,
}

/// What only the leader has: the state that the image will have when all decisions are committed.
#[derive(Debug)]
pub struct Amendments {
    erased: Erased,
    notes: Notes,
    /// The number of decisions that are not committed.
    in_flight: usize,
}

impl Amendments {
    /// The image must include every amendment that was decided before.
    pub fn new(image: &QueuesImage) -> Self {
        Self { erased: Erased::clone(image.erased()), notes: image.notes().clone(), in_flight: 0 }
    }

    /// Notes that the image includes so many further decisions. Once it includes all, the two share their memory again.
    pub fn committed(&mut self, count: usize, image: &QueuesImage) {
        self.in_flight = self.in_flight.saturating_sub(count);
        if count > 0 && self.in_flight == 0 {
            self.notes = image.notes().clone();
        }
    }

    pub fn decide(&mut self, amendment: Amendment) -> (QueueRecord, Amended) {
        self.in_flight += 1;
        let decided = match amendment {
            Amendment::Evict { group, through } => {
                return (QueueRecord { group, change: results::eviction(through) }, Amended::Noted);
            }
            Amendment::Erase { erasure, log_start, holes, ranges_max } => {
                self.erase(erasure, log_start, &holes, ranges_max)
            }
            Amendment::Note { expected, notes } => self.note(&expected, notes),
        };
        let (change, answer) = decided.unwrap_or_else(|refusal| (Change::Noted { notes: Vec::new() }, refusal));
        (QueueRecord::of_partition(change), answer)
    }

    fn erase(
        &mut self,
        erasure: Erasure,
        log_start: Offset,
        holes: &Holes,
        ranges_max: usize,
    ) -> Result<(Change, Amended), Amended> {
        let erased = &mut self.erased;
        let is_apart = |range: &OffsetRange| {
            range.start > erased.below().max(log_start)
                && !erased
                    .ranges()
                    .overlaps(OffsetRange::new(range.start.saturating_sub(1), range.end.saturating_add(1)))
        };
        if erased.ranges().len() >= ranges_max && erasure.ranges.iter().any(is_apart) {
            return Err(Amended::Full);
        }
        let trimmed = erased.kept_count(OffsetRange::new(log_start, erasure.below), holes);
        let erasure = Erasure { below: erasure.below.max(log_start), ..erasure };
        erased.apply(&Erasure { ranges: Vec::new(), ..erasure });
        let erase = |range: &OffsetRange| {
            let count = erased.kept_count(*range, holes);
            erased.apply(&Erasure { ranges: vec![*range], ..Erasure::default() });
            count
        };
        let counts = erasure.ranges.iter().map(erase).collect();
        let ranges = super::record::joined(erasure.ranges);
        Ok((Change::Erased { erasure: Erasure { ranges, ..erasure } }, Amended::Erased { trimmed, counts }))
    }

    fn note(&mut self, expected: &[Note], notes: Vec<Note>) -> Result<(Change, Amended), Amended> {
        if expected.iter().any(|(key, value)| self.notes.get(key) != value.as_ref()) {
            return Err(Amended::Outdated);
        }
        let mut next = self.notes.clone();
        next.apply(&notes);
        if next.bytes() > limits::NOTES_BYTES_MAX.max(self.notes.bytes()) {
            return Err(Amended::Full);
        }
        self.notes = next;
        Ok((Change::Noted { notes }, Amended::Noted))
    }
}

impl Erasure {
    /// Returns the commands by which a queue drops the erased messages. Their records belong into the same log entry.
    pub fn commands_for(&self, queue: &Queue) -> impl Iterator<Item = Command> + use<> {
        let ranges: Vec<_> = self.ranges.iter().flat_map(|range| queue.unfinished(*range)).collect();
        let dropped = (!ranges.is_empty()).then_some(Command::DropErased { ranges });
        let trim = Command::Trim { start: self.below, cause: TrimCause::Request };
        dropped.into_iter().chain((queue.first_in_log() < self.below).then_some(trim))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::queue::record;

    fn offset(value: u64) -> Offset {
        Offset::new(value).unwrap()
    }

    /// Decides, and replays the encoded record.
    fn amend(leader: &mut Amendments, image: &mut QueuesImage, amendment: Amendment) -> Amended {
        let (decided, answer) = leader.decide(amendment);
        record::decode(&record::encode(&[decided])).unwrap().iter().for_each(|record| image.replay(record));
        assert_eq!((&leader.erased, &leader.notes), (&**image.erased(), image.notes()));
        assert_eq!(QueuesImage::from_bytes(&image.to_bytes()).unwrap(), *image);
        answer
    }

    fn erase(below: u64, offsets: &[u64]) -> Amendment {
        let ranges = offsets.iter().map(|at| OffsetRange::new(offset(*at), offset(at + 1))).collect();
        let erasure = Erasure { below: offset(below), ranges, ..Erasure::default() };
        Amendment::Erase { erasure, log_start: offset(1), holes: Holes::default(), ranges_max: 10 }
    }

    #[test]
    fn a_record_is_counted_once_and_erased_records_at_the_start_take_no_range() {
        let (mut image, erased) = (QueuesImage::default(), |trimmed, counts| Amended::Erased { trimmed, counts });
        let mut leader = Amendments::new(&image);
        assert_eq!(amend(&mut leader, &mut image, erase(0, &[7, 3, 7, 2])), erased(0, vec![1, 1, 0, 1]));
        assert_eq!(amend(&mut leader, &mut image, erase(0, &[1, 0])), erased(0, vec![1, 0]));
        assert_eq!((image.erased().below(), image.erased().ranges().len()), (offset(4), 1));
        assert_eq!(amend(&mut leader, &mut image, erase(9, &[])), erased(4, vec![]));
        assert!(image.erased().ranges().is_empty());
    }

    #[test]
    fn the_leader_keeps_a_copy_of_notes_only_while_decisions_are_in_flight() {
        let mut image = QueuesImage::default();
        let mut leader = Amendments::new(&image);
        let write = |key| Amendment::Note { expected: vec![], notes: vec![(Bytes::from(key), Some("x".into()))] };
        for (decided, _) in ["a", "b"].map(|key| leader.decide(write(key))) {
            image.replay(&record::decode(&record::encode(&[decided])).unwrap()[0]);
            leader.committed(1, &image);
            assert!(leader.notes.get(b"b").is_some());
        }
        assert_eq!(leader.notes.get(b"a").unwrap().as_ptr(), image.notes().get(b"a").unwrap().as_ptr());
    }

    #[test]
    fn notes_are_written_only_over_what_is_expected_and_within_their_limit() {
        let mut image = QueuesImage::default();
        let mut leader = Amendments::new(&image);
        let note = |value: Option<usize>| vec![(Bytes::from("key"), value.map(|bytes| vec![0; bytes].into()))];
        let steps = [
            (None, Some(0), Amended::Noted),
            (None, Some(1), Amended::Outdated),
            (Some(0), Some(limits::NOTES_BYTES_MAX), Amended::Full),
            (Some(0), None, Amended::Noted),
        ];
        for (before, after, answer) in steps {
            let amendment = Amendment::Note { expected: note(before), notes: note(after) };
            assert_eq!(amend(&mut leader, &mut image, amendment), answer);
        }
        assert_eq!(image.notes().bytes(), 0);
    }
}
