//! The data that consumers exchange through their consumer group: the topics that each member reads, and its
//! assignment.
//!
//! The group coordinator treats them as opaque bytes. They are decoded for Highwater's command line when it shows
//! members that speak Kafka's protocol, and encoded for Kafka's tools when they show members that do not.
//!
//! Newer versions only add fields at the end. So this module writes the first version, and reads its fields from all
//! versions.

use std::collections::BTreeMap;

/// The protocol type of consumer groups.
pub(crate) const CONSUMERS: &str = "consumer";

const FIRST_VERSION: i16 = 0;
/// The null length: no data of the assignor.
const NO_USER_DATA: i32 = -1;

/// Returns the topics that a member reads; `None` if the bytes have another format.
#[must_use]
pub(crate) fn subscribed_topics(metadata: &[u8]) -> Option<Vec<String>> {
    let mut fields = Fields(metadata);
    let _version = fields.i16()?;
    fields.array(Fields::text)
}

/// Returns the partitions assigned to a member, by topic; nothing if the bytes have another format.
#[must_use]
pub(crate) fn assigned_partitions(assignment: &[u8]) -> Vec<(String, Vec<i32>)> {
    let mut fields = Fields(assignment);
    let topic = |fields: &mut Fields<'_>| Some((fields.text()?, fields.array(Fields::i32)?));
    fields.i16().and_then(|_version| fields.array(topic)).unwrap_or_default()
}

/// Encodes the topics that a member reads.
#[must_use]
pub(crate) fn write_subscription(topics: &[String]) -> Vec<u8> {
    let mut bytes = FIRST_VERSION.to_be_bytes().to_vec();
    write_length(&mut bytes, topics.len());
    topics.iter().for_each(|topic| write_text(&mut bytes, topic));
    bytes.extend(NO_USER_DATA.to_be_bytes());
    bytes
}

/// Encodes the partitions assigned to a member.
#[must_use]
pub(crate) fn write_assignment(partitions: &BTreeMap<String, Vec<i32>>) -> Vec<u8> {
    let mut bytes = FIRST_VERSION.to_be_bytes().to_vec();
    write_length(&mut bytes, partitions.len());
    for (topic, partitions) in partitions {
        write_text(&mut bytes, topic);
        write_length(&mut bytes, partitions.len());
        bytes.extend(partitions.iter().flat_map(|partition| partition.to_be_bytes()));
    }
    bytes.extend(NO_USER_DATA.to_be_bytes());
    bytes
}

/// The length of an array. A request is far too small for more elements than fit.
fn write_length(bytes: &mut Vec<u8>, length: usize) {
    bytes.extend(i32::try_from(length).unwrap_or(i32::MAX).to_be_bytes());
}

/// A text. The names of topics are at most 249 bytes long.
fn write_text(bytes: &mut Vec<u8>, text: &str) {
    bytes.extend(i16::try_from(text.len()).unwrap_or(i16::MAX).to_be_bytes());
    bytes.extend(text.as_bytes());
}

/// The fields that are not read yet.
struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    fn number<const BYTES: usize>(&mut self) -> Option<[u8; BYTES]> {
        let (number, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*number)
    }

    fn i16(&mut self) -> Option<i16> {
        self.number().map(i16::from_be_bytes)
    }

    fn i32(&mut self) -> Option<i32> {
        self.number().map(i32::from_be_bytes)
    }

    fn text(&mut self) -> Option<String> {
        let length = usize::try_from(self.i16()?).ok()?;
        let (text, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        String::from_utf8(text.to_vec()).ok()
    }

    /// Every element takes bytes, so a wrong length ends with them.
    fn array<T>(&mut self, mut element: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let length = usize::try_from(self.i32()?).ok()?;
        (0..length).map(|_| element(self)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_again() {
        let topics = ["orders".to_owned(), "returns".to_owned()];
        assert_eq!(subscribed_topics(&write_subscription(&topics)), Some(topics.to_vec()));
        let given = BTreeMap::from([("orders".to_owned(), vec![0, 2]), ("returns".to_owned(), vec![])]);
        let read = assigned_partitions(&write_assignment(&given));
        assert_eq!(read, given.into_iter().collect::<Vec<_>>());
    }

    #[test]
    fn bytes_of_another_form_name_nothing() {
        for bytes in [&b""[..], b"\0", b"sticky", &[0, 1, 0x7f, 0xff, 0xff, 0xff], &[0xff; 40]] {
            assert!(assigned_partitions(bytes).is_empty(), "{bytes:?}");
        }
        assert_eq!(subscribed_topics(b"connect"), None);
    }
}
