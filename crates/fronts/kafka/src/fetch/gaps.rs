//! Tells a consumer of a gap that no record follows, in a form that moves it to the end of the gap; see ADR 183.
//!
//! The service leaves out the gaps between records, and ends a result with an empty batch if it has found no record.

use bytes::Bytes;
use highwater_service::Fetched;
use highwater_types::Offset;
use highwater_types::batch::{BatchHeader, Compression, HEADER_BYTES, empty_batch, marker_without_producer};

use super::request::Request;
use super::session::CLOSING_EPOCH;

/// What takes the place of that empty batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GapForm {
    /// The batch stays. A mirror learns from it that records were removed.
    Unchanged,
    /// An empty batch of the last offset alone, because older releases of sarama continue after its first offset.
    EmptyAtEnd,
    /// A marker at the last offset, because `KafkaJS` moves only by records.
    MarkerAtEnd,
    /// A marker before this position, in a batch that reaches over the gap. The reader of kafka-go returns to offset 1
    /// after an answer without a record, and gives its program every record from its position on, even a marker.
    MarkerBefore(Offset),
}

impl GapForm {
    pub(super) fn of(version: i16, request: &Request) -> Self {
        match version {
            12.. => Self::Unchanged,
            11 => Self::MarkerAtEnd,
            10 => position_of_kafka_go(request).map_or(Self::EmptyAtEnd, Self::MarkerBefore),
            _ => Self::EmptyAtEnd,
        }
    }

    pub(super) fn apply<'a>(self, results: impl Iterator<Item = &'a mut Fetched>) {
        if self == Self::Unchanged {
            return;
        }
        for Fetched { batches, .. } in results {
            let is_alone = batches.len() == 1;
            let Some(last) = batches.last_mut() else { continue };
            if last.len() > HEADER_BYTES {
                let addition = self.addition(last);
                batches.extend(addition);
            } else if let Some(replacement) = self.replacement(last, is_alone) {
                *last = replacement;
            }
        }
    }

    /// kafka-go passes the removed records at the end of a compressed batch only if another header follows.
    fn addition(self, last: &Bytes) -> Option<Bytes> {
        let Self::MarkerBefore(_) = self else { return None };
        let header = BatchHeader::read(last).ok()?;
        if header.is_compacted() && header.compression != Compression::None {
            empty_batch(last_offset_of(header))
        } else {
            None
        }
    }

    fn replacement(self, empty: &Bytes, is_alone: bool) -> Option<Bytes> {
        let header = BatchHeader::read(empty).ok()?;
        let at_end = last_offset_of(header);
        match self {
            Self::EmptyAtEnd => empty_batch(at_end),
            Self::MarkerAtEnd => marker_without_producer(at_end),
            Self::MarkerBefore(position) if is_alone && position > Offset::ZERO => {
                let base_offset = position.saturating_sub(1);
                // A longer gap takes several fetches.
                let delta = i32::try_from(at_end.base_offset.records_since(base_offset)).unwrap_or(i32::MAX);
                marker_without_producer(BatchHeader { base_offset, last_offset_delta: delta.unsigned_abs(), ..header })
            }
            // kafka-go continues after the batch before the gap, or moves from offset 0 to 1, and then asks again.
            Self::MarkerBefore(_) | Self::Unchanged => None,
        }
    }
}

fn last_offset_of(header: BatchHeader) -> BatchHeader {
    BatchHeader { base_offset: header.next_offset().saturating_sub(1), last_offset_delta: 0, ..header }
}

/// Returns the position in a request as kafka-go sends it: one partition, one limit, no epoch and no session. The client
/// id would not tell, because programs set their own.
fn position_of_kafka_go(request: &Request) -> Option<Offset> {
    let [(_, partitions)] = request.fetch.topics.as_slice() else { return None };
    let [wanted] = partitions.as_slice() else { return None };
    let has_one_limit = wanted.bytes_max == request.fetch.bytes_max;
    if has_one_limit && wanted.leader_epoch.is_none() && request.session_epoch == CLOSING_EPOCH {
        Offset::from_wire(wanted.offset)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::batch::{gap, records, verify_crc};
    use highwater_types::{OffsetRange, Timestamp};

    use super::*;

    fn offset(number: u64) -> Offset {
        Offset::new(number).unwrap()
    }

    /// Returns the start, the end and the offsets of the records of what replaces an empty batch of ten offsets.
    fn replaced(form: GapForm, start: u64, is_alone: bool) -> Option<(u64, u64, Vec<u64>)> {
        let ten = gap(OffsetRange::new(Offset::ZERO, offset(10)), Timestamp::from_ms(7)).unwrap();
        let empty = empty_batch(BatchHeader { base_offset: offset(start), ..BatchHeader::read(&ten).unwrap() });
        let batch = form.replacement(&empty.unwrap(), is_alone)?;
        let header = BatchHeader::read(&batch).unwrap();
        assert!(verify_crc(&batch) && header.producer.is_none());
        assert_eq!(header.is_control, header.record_count > 0);
        let offsets = records(batch).unwrap().map(|record| record.unwrap().offset.get()).collect();
        Some((header.base_offset.get(), header.next_offset().get(), offsets))
    }

    #[test]
    fn each_form_ends_where_the_gap_does() {
        assert_eq!(replaced(GapForm::EmptyAtEnd, 20, true), Some((29, 30, vec![])));
        assert_eq!(replaced(GapForm::MarkerAtEnd, 20, false), Some((29, 30, vec![29])));
        assert_eq!(replaced(GapForm::MarkerBefore(offset(5)), 20, true), Some((4, 30, vec![4])));
        assert_eq!(replaced(GapForm::MarkerBefore(offset(29)), 20, true), Some((28, 30, vec![28])));
    }

    #[test]
    fn a_marker_before_the_position_needs_room_and_reaches_as_far_as_a_batch_can() {
        assert_eq!(replaced(GapForm::MarkerBefore(Offset::ZERO), 0, true), None);
        assert_eq!(replaced(GapForm::MarkerBefore(offset(5)), 20, false), None);
        assert_eq!(replaced(GapForm::MarkerBefore(offset(1)), 1 << 40, true), Some((0, 1 << 31, vec![0])));
    }
}
