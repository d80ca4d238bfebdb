//! Records as JSON, one object per line, for `consume -o json`. The names of the keys are a contract.

use highwater_client::{ReadRecord, RecordHeader, Timestamp};
use highwater_notation::json::{TextOrBase64, serialize_headers};
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

use crate::schemas::Decoded;
use crate::text::{lossy, time};

/// Bytes of a key, a value or a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct JsonBytes<B>(pub(crate) B);

/// The same with owned bytes, for results that outlive the record.
pub(crate) type OwnedJsonBytes = JsonBytes<Vec<u8>>;

impl OwnedJsonBytes {
    /// Copies the bytes.
    pub(crate) fn of(bytes: &[u8]) -> Self {
        Self(bytes.to_vec())
    }

    /// Copies the key of a record, if there is one.
    pub(crate) fn key_of(record: Option<&ReadRecord>) -> Option<Self> {
        record?.key.as_deref().map(Self::of)
    }

    /// Copies the value of a record, if there is one.
    pub(crate) fn value_of(record: Option<&ReadRecord>) -> Option<Self> {
        record?.value.as_deref().map(Self::of)
    }

    /// Returns the bytes as text; what is not UTF-8 becomes the replacement character.
    pub(crate) fn text(&self) -> String {
        lossy(&self.0)
    }

    /// Does the same, on one line.
    pub(crate) fn line(&self) -> String {
        self.text().chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
    }
}

impl<B: AsRef<[u8]>> Serialize for JsonBytes<B> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        TextOrBase64(self.0.as_ref()).serialize(serializer)
    }
}

/// Headers as an object. A name that occurs several times has a list of its values.
#[derive(Clone, Debug)]
pub(crate) struct JsonHeaders<H>(pub(crate) H);

impl<H: AsRef<[RecordHeader]>> Serialize for JsonHeaders<H> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let headers = self.0.as_ref().iter();
        serialize_headers(headers.map(|header| (header.name.as_str(), header.value.as_deref())), serializer)
    }
}

/// A record to print. The names of the fields are the keys of the JSON object.
#[derive(Debug, Serialize)]
pub(crate) struct Printable<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: u32,
    pub(crate) offset: u64,
    #[serde(serialize_with = "serialize_time")]
    pub(crate) time: Timestamp,
    pub(crate) key: Option<JsonBytes<&'a [u8]>>,
    pub(crate) value: Option<JsonBytes<&'a [u8]>>,
    pub(crate) headers: JsonHeaders<&'a [RecordHeader]>,
    #[serde(flatten)]
    pub(crate) decoded: DecodedFields,
}

/// What the schemas made of a key and a value. These stay as they are, so that the line can be imported.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct DecodedFields {
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_key: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) decoded: Option<Box<RawValue>>,
}

impl DecodedFields {
    pub(crate) fn of(Decoded { key, value }: Decoded) -> Self {
        let raw = |json: Option<String>| RawValue::from_string(json?).ok();
        Self { decoded_key: raw(key), decoded: raw(value) }
    }
}

fn serialize_time<S: Serializer>(at: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&time(*at))
}

impl<'a> Printable<'a> {
    /// Creates the printable form of a record.
    pub(crate) fn new(record: &'a ReadRecord) -> Self {
        Self {
            topic: record.topic.as_str(),
            partition: record.partition.get(),
            offset: record.offset.get(),
            time: record.timestamp,
            key: record.key.as_deref().map(JsonBytes),
            value: record.value.as_deref().map(JsonBytes),
            headers: JsonHeaders(&record.headers),
            decoded: DecodedFields::default(),
        }
    }
}

/// Appends `record` to `out`, with a newline.
pub(crate) fn print(out: &mut Vec<u8>, record: &Printable<'_>) {
    // Writing to a vector cannot fail, and all keys are strings.
    let _ = serde_json::to_writer(&mut *out, record);
    out.push(b'\n');
}

#[cfg(test)]
mod tests {
    use highwater_client::Bytes;

    use super::*;

    #[test]
    fn what_is_no_text_can_be_told_from_text() {
        let header = |name: &str, value: Option<&'static [u8]>| RecordHeader {
            name: name.to_owned().into(),
            value: value.map(Bytes::from_static),
        };
        let headers = [header("a", Some(b"1")), header("b", None), header("a", Some(b"\xff")), header("c", Some(b"x"))];
        let mut record = Printable {
            topic: "orders",
            partition: 3,
            offset: 41,
            time: Timestamp::from_ms(1_700_000_000_123),
            key: Some(JsonBytes(b"\xff\x00")),
            value: Some(JsonBytes("tea \"for\" zwölf\n".as_bytes())),
            headers: JsonHeaders(&headers),
            decoded: DecodedFields::default(),
        };
        let mut out = Vec::new();
        print(&mut out, &record);
        let line = r#"{"topic":"orders","partition":3,"offset":41,"time":"2023-11-14T22:13:20.123Z","key":{"base64":"/wA="},"value":"tea \"for\" zwölf\n","headers":{"a":["1",{"base64":"/w=="}],"b":null,"c":"x"}}"#;
        assert_eq!(String::from_utf8(out).unwrap(), format!("{line}\n"));
        (record.key, record.value) = (None, Some(JsonBytes(b"".as_slice())));
        record.headers = JsonHeaders(&[]);
        let mut out = Vec::new();
        print(&mut out, &record);
        let out = String::from_utf8(out).unwrap();
        assert!(out.ends_with("\"key\":null,\"value\":\"\",\"headers\":{}}\n"), "{out}");
    }
}
