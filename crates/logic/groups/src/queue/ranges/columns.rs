//! Encodes each range as its distance from the end of the previous one and its length, so an ack of a thousand
//! consecutive messages takes three bytes. The distance wraps around when the ranges are not sorted.

use highwater_types::wire::{DecodeError, Fields, Raw, malformed, put_bytes, put_number, take_number};
use highwater_types::{Offset, OffsetRange};

pub(in crate::queue) fn write(ranges: &[OffsetRange], number: u32, out: &mut Vec<u8>) {
    if !ranges.is_empty() {
        put_bytes(number, out, |out| put(Offset::ZERO, ranges.iter().copied(), out));
    }
}

/// Appends ranges, of which the first is counted from `end`.
pub(super) fn put(mut end: Offset, ranges: impl Iterator<Item = OffsetRange>, out: &mut Vec<u8>) {
    for range in ranges {
        put_number(range.start.get().wrapping_sub(end.get()), out);
        put_number(range.len(), out);
        end = range.end;
    }
}

/// Reads the ranges one at a time, because a list of millions would take many times the memory of their set.
pub(in crate::queue) fn read<T: FromIterator<OffsetRange>>(fields: &Fields<'_>, number: u32) -> Result<T, DecodeError> {
    let (mut numbers, mut end) = (fields.all(number).flat_map(numbers_of), 0_u64);
    let mut range = |distance: u64, length: Option<u64>| {
        let length = length.ok_or_else(|| malformed("a range has no length"))?;
        let start = Offset::new(end.wrapping_add(distance));
        let range = start.and_then(|start| Some(OffsetRange { start, end: start.checked_add(length)? }));
        let range = range.ok_or_else(|| malformed("a range lies past the largest offset"))?;
        end = range.end.get();
        Ok(range)
    };
    std::iter::from_fn(|| Some(numbers.next()?.and_then(|distance| range(distance, numbers.next().transpose()?))))
        .collect()
}

fn numbers_of(raw: Raw<'_>) -> impl Iterator<Item = Result<u64, DecodeError>> {
    let (mut packed, mut single) = if let Raw::Bytes(packed) = raw { (packed, None) } else { (&[][..], Some(raw)) };
    std::iter::from_fn(
        move || if packed.is_empty() { single.take().map(Raw::number) } else { Some(take_number(&mut packed)) },
    )
}
