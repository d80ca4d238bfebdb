//! A record that borrows its parts from its batch. Reading one allocates nothing and counts no references, which matters to
//! readers that look at every record and keep none.

use super::records::Record;
use crate::{Offset, Timestamp};

/// A record, as [`EachRecord::visit`](super::EachRecord::visit) shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordView<'a> {
    /// The offset in the partition.
    pub offset: Offset,
    /// The timestamp.
    pub timestamp: Timestamp,
    /// The key.
    pub key: Option<&'a [u8]>,
    /// The value.
    pub value: Option<&'a [u8]>,
    /// The names and values of the headers, in order. A name that is not UTF-8 may be empty.
    pub headers: Vec<(&'a str, Option<&'a [u8]>)>,
}

impl Record {
    /// Returns the record as a view.
    #[must_use]
    pub fn view(&self) -> RecordView<'_> {
        RecordView {
            offset: self.offset,
            timestamp: self.timestamp,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers: self.headers.iter().map(|header| (header.name.as_str(), header.value.as_deref())).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OffsetRange;
    use crate::batch::{BatchBuilder, Compression, HEADER_BYTES, each_record};

    #[test]
    fn a_visit_and_a_selection_find_what_the_iterator_does_whichever_byte_is_damaged() {
        let mut builder = BatchBuilder::new(Compression::None);
        for number in 0..4 {
            let headers = [("a", Some(b"1".as_slice())), ("b", None)];
            builder.append(Timestamp::from_ms(number), Some(b"key"), Some(b"value"), &headers).unwrap();
        }
        let batch = builder.finish().unwrap();
        let summary = |it: &RecordView<'_>| {
            let values: Vec<_> = it.headers.iter().map(|(_, value)| *value).collect();
            format!("{:?}", (it.offset, it.timestamp, it.key, it.value, values))
        };
        for (at, bits) in (HEADER_BYTES..batch.len()).flat_map(|at| [0, 2, 0x80].map(|bits| (at, bits))) {
            let mut bytes = batch.to_vec();
            bytes[at] ^= bits;
            let records = each_record(bytes.into()).unwrap();
            let range = OffsetRange::new(Offset::new(1).unwrap(), Offset::new(3 + at as u64 % 2).unwrap());
            let built = records.clone().within(range).map(|(offset, it)| (offset, it.map(|it| summary(&it.view()))));
            let some = [1, 3, 7].map(|number| Offset::new(number).unwrap());
            let chosen: Vec<_> = records.clone().filter(|(offset, _)| some.contains(offset)).collect();
            assert_eq!(records.clone().among(&some).collect::<Vec<_>>(), chosen, "byte {at} ^ {bits}");
            let mut visited = Vec::new();
            records.visit(range, |offset, record| visited.push((offset, record.map(summary))));
            assert_eq!(visited, built.collect::<Vec<_>>(), "byte {at} ^ {bits}");
        }
    }
}
