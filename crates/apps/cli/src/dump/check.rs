//! Checks the frames of a segment. Pure: frames in, problems out.
//!
//! Frames after the end that the manifest records may be torn, or dropped by a truncation, and are not a problem.
//! Frames before that end must be intact, and so must those that a later frame marks as durable.

use highwater_storage::EntryKind;
use highwater_storage::frame::FrameError;
use highwater_storage::inspect::FrameDump;
use highwater_storage::log::manifest::SegmentFacts;
use highwater_storage::log::{SegmentHeader, SegmentHeaderError};

/// A problem of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    /// The position, in bytes from the start of the file.
    pub(super) position: u64,
    /// The description.
    pub(super) what: String,
}

/// The number of valid frames and records in a segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) frames: u64,
    pub(super) records: u64,
    /// Frames after the logical end of the segment, which are no longer part of the log.
    pub(super) dropped: u64,
}

/// Checks a segment frame by frame.
#[derive(Debug)]
pub(super) struct Checker {
    facts: Option<SegmentFacts>,
    is_open: bool,
    pub(super) counts: Counts,
    next_index: Option<u64>,
    next_offset: Option<u64>,
    /// The first bad frame beyond the known end; it is a problem only if a later frame marks it as durable.
    suspect: Option<Problem>,
}

impl Checker {
    /// Creates a checker for a segment with these `facts` in the manifest. Only an open segment may have entries beyond
    /// them.
    pub(super) fn new(facts: Option<SegmentFacts>, is_open: bool) -> Self {
        let next_index = facts.map(|facts| facts.base_index.get());
        let next_offset = facts.map(|facts| facts.base_offset.get());
        Self { facts, is_open, counts: Counts::default(), next_index, next_offset, suspect: None }
    }

    /// Checks the header of the segment.
    pub(super) fn header(&mut self, header: &Result<SegmentHeader, SegmentHeaderError>) -> Option<Problem> {
        let problem = |what: String| Some(Problem { position: 0, what });
        let header = match (header, self.facts) {
            (Ok(header), _) => header,
            // The segment was allocated in advance, or nothing in it is acknowledged yet.
            (Err(_), None) if self.is_open => return None,
            (Err(error), _) => return problem(error.to_string()),
        };
        let found = (header.base_index.get(), header.base_offset.get());
        match (self.next_index, self.next_offset) {
            (Some(index), Some(offset)) if (index, offset) != found => problem(format!(
                "it starts at entry {} and offset {}, but the manifest says entry {index} and offset {offset}",
                found.0, found.1
            )),
            _ => {
                (self.next_index, self.next_offset) = (Some(found.0), Some(found.1));
                None
            }
        }
    }

    /// Checks the next frame.
    pub(super) fn frame(&mut self, frame: &FrameDump) -> Option<Problem> {
        let known_end = self.facts.map_or(0, |facts| facts.end.position);
        let header = match &frame.header {
            Ok(header) => header,
            Err(error @ FrameError::Newer(_)) => {
                (self.next_index, self.next_offset) = (None, None);
                let what = format!("{error}; use a newer version of highwater to read it");
                return Some(Problem { position: frame.position, what });
            }
            Err(error) if frame.position < known_end => {
                (self.next_index, self.next_offset) = (None, None);
                let what = format!("{error}, although the segment is durable up to byte {known_end}");
                return Some(Problem { position: frame.position, what });
            }
            Err(error) => {
                let what = format!("{error}, although a later frame marks this one as durable");
                self.suspect.get_or_insert(Problem { position: frame.position, what });
                return None;
            }
        };
        if self.facts.is_some() && !self.is_open && frame.position >= known_end {
            self.counts.dropped += 1;
            return None;
        }
        let expected_index = self.next_index;
        if let Some(suspect) = self.suspect.take() {
            (self.next_index, self.next_offset) = (None, None);
            if expected_index.is_some_and(|index| header.durable_through > index) {
                return Some(suspect);
            }
        }
        self.counts.frames += 1;
        // The frame counts offsets, also those that compaction or a restore has left without a record.
        self.counts.records += frame.batch.as_ref().map_or(0, |batch| u64::from(batch.record_count));
        let what = self.order(header.id.index.get()).or_else(|| self.batch(frame, header.kind, header.record_count));
        self.next_index = Some(frame.joined().map_or(header.id.index, |joined| joined.last).next().get());
        self.next_offset = self.next_offset.map(|offset| offset + u64::from(header.record_count));
        what.map(|what| Problem { position: frame.position, what })
    }

    fn order(&self, index: u64) -> Option<String> {
        let expected = self.next_index.filter(|expected| *expected != index)?;
        Some(format!("entry {index} follows entry {}", expected.saturating_sub(1)))
    }

    fn batch(&mut self, frame: &FrameDump, kind: EntryKind, record_count: u32) -> Option<String> {
        if kind == EntryKind::Joined {
            return self.run(frame, record_count);
        }
        if kind != EntryKind::Data {
            return None;
        }
        let Some(batch) = &frame.batch else { return Some("its payload is not a record batch".to_owned()) };
        if frame.is_batch_sound() == Some(false) {
            return Some("the checksum of its batch does not match".to_owned());
        }
        let base = batch.base_offset.get();
        let offsets = batch.next_offset().records_since(batch.base_offset);
        if offsets != u64::from(record_count) {
            return Some(format!("its batch covers {offsets} offsets, but the frame says {record_count}"));
        }
        match self.next_offset.replace(base) {
            Some(expected) if expected != base => Some(format!("its batch starts at offset {base}, not {expected}")),
            _ => None,
        }
    }

    fn run(&self, frame: &FrameDump, offsets: u32) -> Option<String> {
        let Some(joined) = frame.joined() else { return Some("its payload is not a run of entries".to_owned()) };
        let (expected, end) = (self.next_offset? + u64::from(offsets), joined.next_offset.get());
        (expected != end).then(|| format!("its joined entries end at offset {end}, not {expected}"))
    }

    /// Returns a problem if entries are missing after the last frame.
    pub(super) fn finish(&mut self) -> Option<Problem> {
        let facts = self.facts?;
        let expected = facts.end.last.index.get() + 1;
        let reached = self.next_index?;
        let what = format!("entries {reached} to {} are missing", facts.end.last.index);
        (reached < expected).then_some(Problem { position: facts.end.position, what })
    }
}

#[cfg(test)]
mod tests {
    use highwater_client::Bytes;
    use highwater_storage::Joined;
    use highwater_storage::frame::{FrameError, FrameHeader};
    use highwater_storage::log::SegmentNumber;
    use highwater_storage::log::manifest::SegmentEnd;
    use highwater_types::{EntryId, LogIndex, Offset, OffsetRange, Timestamp, batch};

    use super::*;

    /// Returns the facts of a segment with entries 0 to `last`, known up to byte `position`.
    fn facts(last: u64, position: u64) -> Option<SegmentFacts> {
        let end = SegmentEnd {
            position,
            last: EntryId::new(1, last),
            next_offset: Offset::ZERO,
            max_timestamp: None,
            membership_position: None,
        };
        let (base_index, base_offset) = (LogIndex::new(0), Offset::ZERO);
        Some(SegmentFacts { number: SegmentNumber::FIRST, base_index, base_offset, end })
    }

    fn good(position: u64, index: u64, durable_through: u64) -> FrameDump {
        let id = EntryId::new(1, index);
        let header = FrameHeader { kind: EntryKind::Blank, record_count: 0, id, durable_through, payload_bytes: 0 };
        FrameDump { position, header: Ok(header), payload: Bytes::new(), batch: None }
    }

    fn bad(position: u64) -> FrameDump {
        FrameDump { position, header: Err(FrameError::BadChecksum), payload: Bytes::new(), batch: None }
    }

    /// Returns the positions of all problems in a segment with these frames.
    fn wrong(facts: Option<SegmentFacts>, is_open: bool, frames: &[FrameDump]) -> Vec<u64> {
        let mut checker = Checker::new(facts, is_open);
        let mut found: Vec<_> = frames.iter().filter_map(|frame| checker.frame(frame)).collect();
        found.extend(checker.finish());
        found.into_iter().map(|problem| problem.position).collect()
    }

    #[test]
    fn a_bad_frame_before_the_known_end_is_damage() {
        assert_eq!(wrong(facts(2, 224), true, &[good(112, 0, 0), bad(152), good(192, 2, 0)]), [152]);
    }

    #[test]
    fn a_torn_tail_is_no_damage_unless_a_later_frame_vouches_for_it() {
        let known = facts(0, 152);
        assert!(wrong(known, true, &[good(112, 0, 0), bad(152)]).is_empty());
        assert!(wrong(known, true, &[good(112, 0, 0), bad(152), good(192, 2, 1)]).is_empty());
        assert_eq!(wrong(known, true, &[good(112, 0, 0), bad(152), good(192, 2, 2)]), [152]);
    }

    #[test]
    fn what_follows_a_logical_end_does_not_count() {
        let mut checker = Checker::new(facts(0, 152), false);
        assert_eq!(checker.frame(&good(112, 0, 0)), None);
        assert_eq!(checker.frame(&good(152, 9, 0)), None, "cut off by a truncation");
        assert_eq!(checker.finish(), None);
        assert_eq!(checker.counts, Counts { frames: 1, records: 0, dropped: 1 });
    }

    #[test]
    fn joined_entries_count_as_all_their_indexes_and_offsets_and_as_no_records() {
        let run = |next_offset| {
            let next_offset = Offset::new(next_offset).unwrap();
            let payload = Joined { last: LogIndex::new(8), next_offset, max_timestamp: None }.encode();
            let blank = good(152, 1, 0);
            let header = blank.header.map(|header| FrameHeader { kind: EntryKind::Joined, record_count: 5, ..header });
            FrameDump { header, payload, ..blank }
        };
        assert!(wrong(facts(9, 256), false, &[good(112, 0, 0), run(5), good(216, 9, 0)]).is_empty());
        assert_eq!(wrong(facts(8, 256), false, &[good(112, 0, 0), run(6), good(216, 8, 0)]), [152, 216]);
        let mut checker = Checker::new(None, true);
        assert_eq!((checker.frame(&run(5)), checker.counts.records), (None, 0));
    }

    #[test]
    fn a_missing_entry_is_damage_wherever_it_is_missing() {
        assert_eq!(wrong(facts(2, 224), true, &[good(112, 0, 0), good(152, 2, 0)]), [152], "in the middle");
        assert_eq!(wrong(facts(2, 224), true, &[good(112, 0, 0), good(152, 1, 0)]), [224], "at the end");
    }

    #[test]
    fn a_gap_counts_as_no_records() {
        let offsets = OffsetRange::new(Offset::ZERO, Offset::new(1_000).unwrap());
        let (payload, blank) = (batch::gap(offsets, Timestamp::from_ms(0)).unwrap(), good(112, 0, 0));
        let header = blank.header.map(|header| FrameHeader { kind: EntryKind::Data, record_count: 1_000, ..header });
        let gap = FrameDump { position: 112, header, batch: batch::BatchHeader::read(&payload).ok(), payload };
        let mut checker = Checker::new(None, true);
        assert_eq!((checker.frame(&gap), checker.counts.records), (None, 0));
    }
}
