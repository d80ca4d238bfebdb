//! The data that consumers exchange through their consumer group: the topics that each member reads, and its
//! assignment.
//!
//! A classic group treats them as opaque bytes. They are decoded to show its members, and to convert it to an incremental
//! group. They are encoded for classic members and for Kafka's tools where the server assigns.
//!
//! Newer versions only add fields at the end. So this module writes the first version, and reads all versions.

use std::collections::BTreeMap;

/// The protocol type of consumer groups.
pub const CONSUMERS: &str = "consumer";

const FIRST_VERSION: i16 = 0;
/// The null length: no data of the assignor.
const NO_USER_DATA: i32 = -1;

/// The numbers of partitions, by the name of their topic.
pub type ByName = Vec<(String, Vec<i32>)>;

/// Returns the topics of a member, and the partitions that it still reads, which the first version does not list. `None` if
/// the bytes have another format.
pub fn read_subscription(metadata: &[u8]) -> Option<(Vec<String>, ByName)> {
    let mut fields = Fields(metadata);
    let (version, topics) = (fields.i16()?, fields.array(Fields::text)?);
    let reads = fields.user_data().filter(|_| version > FIRST_VERSION).and_then(|_| fields.partitions());
    Some((topics, reads.unwrap_or_default()))
}

/// Returns the partitions assigned to a member, and whether the assignor attached data of its own. `None` if the bytes have
/// another format.
pub fn read_assignment(assignment: &[u8]) -> Option<(ByName, bool)> {
    let mut fields = Fields(assignment);
    let _version = fields.i16()?;
    Some((fields.partitions()?, fields.user_data().is_some_and(|bytes| bytes > 0)))
}

/// Encodes the topics that a member reads.
pub fn write_subscription(topics: &[String]) -> Vec<u8> {
    let mut bytes = FIRST_VERSION.to_be_bytes().to_vec();
    write_length(&mut bytes, topics.len());
    topics.iter().for_each(|topic| write_text(&mut bytes, topic));
    bytes.extend(NO_USER_DATA.to_be_bytes());
    bytes
}

/// Encodes the partitions assigned to a member.
pub fn write_assignment(partitions: &BTreeMap<String, Vec<i32>>) -> Vec<u8> {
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

    /// Skips the data of the assignor, and returns its length.
    fn user_data(&mut self) -> Option<usize> {
        let length = usize::try_from(self.i32()?).unwrap_or(0);
        self.0 = self.0.get(length..)?;
        Some(length)
    }

    fn partitions(&mut self) -> Option<ByName> {
        self.array(|fields| Some((fields.text()?, fields.array(Fields::i32)?)))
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
        assert_eq!(read_subscription(&write_subscription(&topics)), Some((topics.to_vec(), Vec::new())));
        let given = BTreeMap::from([("orders".to_owned(), vec![0, 2]), ("returns".to_owned(), vec![])]);
        let read = read_assignment(&write_assignment(&given));
        assert_eq!(read, Some((given.into_iter().collect(), false)));
    }

    #[test]
    fn bytes_of_another_form_name_nothing() {
        for bytes in [&b""[..], b"\0", b"sticky", &[0, 1, 0x7f, 0xff, 0xff, 0xff], &[0xff; 40]] {
            assert!(read_assignment(bytes).is_none(), "{bytes:?}");
        }
        assert_eq!(read_subscription(b"connect"), None);
    }
}
