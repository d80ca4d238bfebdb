//! Unique values: the number of the producer, a sequence number, and a checksum over all bytes.
//!
//! Invariant: bytes that [`Value::read`] accepts were created by [`Value::bytes`], except for a random match of the
//! 32-bit checksum.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The identity of a record of the workload: its producer and its sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Value {
    #[serde(rename = "p")]
    pub producer: u32,
    /// The sequence number, which rises with each record of the producer.
    #[serde(rename = "n")]
    pub number: u64,
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.producer, self.number)
    }
}

/// The first producer number of thin clients. They have no producer ID, so order is guaranteed only within a stream,
/// and each stream is a producer of its own.
pub const FIRST_THIN_PRODUCER: u32 = 1_000_000;

impl Value {
    #[must_use]
    pub const fn new(producer: u32, number: u64) -> Self {
        Self { producer, number }
    }

    /// Returns whether a thin client sent the value.
    #[must_use]
    pub const fn is_of_a_thin_client(self) -> bool {
        self.producer >= FIRST_THIN_PRODUCER
    }

    /// Returns the key of the record in workloads with keys, where a third of the records has one.
    #[must_use]
    pub const fn key(self) -> Option<u64> {
        if self.number.is_multiple_of(3) { Some(self.number / 3 % 6) } else { None }
    }

    /// Returns whether queues deliver the record later, in workloads with such records.
    #[must_use]
    pub const fn is_delayed(self) -> bool {
        self.number % 29 == 7
    }

    /// Returns the bytes of the record: the numbers, padding up to about `size`, and the checksum.
    #[must_use]
    pub fn bytes(self, size: usize) -> Vec<u8> {
        let mut text = format!("{} {} ", self.producer, self.number);
        let filler = char::from(b'a' + u8::try_from(self.number % 26).unwrap_or(0));
        text.extend(std::iter::repeat_n(filler, size.saturating_sub(text.len() + 9)));
        let checksum = crc32fast::hash(text.as_bytes());
        text.push_str(&format!(" {checksum:08x}"));
        text.into_bytes()
    }

    /// Parses the bytes of a record. The error describes what is wrong with them.
    ///
    /// # Errors
    /// If the bytes were not created by [`Value::bytes`].
    pub fn read(bytes: &[u8]) -> Result<Self, String> {
        let text = std::str::from_utf8(bytes).map_err(|_| "bytes that are not text".to_owned())?;
        let (body, checksum) = text.rsplit_once(' ').ok_or("a value without a checksum")?;
        if format!("{:08x}", crc32fast::hash(body.as_bytes())) != checksum {
            return Err(format!("a wrong checksum in {:?}", text.chars().take(60).collect::<String>()));
        }
        let mut words = body.splitn(3, ' ');
        let producer = words.next().and_then(|word| word.parse().ok());
        let number = words.next().and_then(|word| word.parse().ok());
        producer.zip(number).map(|(producer, number)| Self { producer, number }).ok_or("no name".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_survives_its_bytes_and_no_flipped_bit_does() {
        let value = Value::new(3, 12_345);
        for size in [0, 40, 1000] {
            let bytes = value.bytes(size);
            assert_eq!(Value::read(&bytes), Ok(value));
            for at in 0..bytes.len() {
                let mut flipped = bytes.clone();
                flipped[at] ^= 1;
                assert!(Value::read(&flipped).is_err(), "byte {at} of {size}");
            }
        }
    }
}
