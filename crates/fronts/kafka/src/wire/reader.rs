//! Decodes requests.
//!
//! Invariants: every length and count is checked against the remaining bytes; no memory is reserved for elements that
//! only a count promises; the arrays of a request have at most [`ELEMENTS_MAX`] elements together; no input causes a
//! panic.

use std::collections::VecDeque;

use bytes::Bytes;
use highwater_service::FetchTopic;
use highwater_types::{LeaderEpoch, TopicId};

use super::ByTopic;

/// The maximum number of elements in all arrays of a request. An element can take many times its encoded size in
/// memory, and the memory budget covers only the encoded size.
const ELEMENTS_MAX: usize = 65_536;
/// An element counts once more for so many bytes of a name above it, because its error may quote that name.
const NAME_BYTES_PER_ELEMENT: usize = 512;

/// The bytes are not a valid request of this API and version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Malformed {
    /// A field extends beyond the end.
    #[error("a field is longer than the rest of the request")]
    Truncated,
    #[error("invalid length {0}")]
    Length(i64),
    #[error("an integer has too many bytes")]
    Varint,
    #[error("a string is not valid UTF-8")]
    Text,
    /// A field that must not be null is null.
    #[error("a required field is null")]
    Null,
    #[error("the request exceeds the limit of {ELEMENTS_MAX} elements")]
    TooMany,
}

type Result<T> = std::result::Result<T, Malformed>;

/// A part of a request that was too large to keep when it arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Omitted {
    /// The position at which the part is missing.
    pub(crate) at: usize,
    /// The size of the part.
    pub(crate) bytes: usize,
}

/// The rest of a request.
#[derive(Clone, Debug)]
pub(crate) struct Reader {
    bytes: Bytes,
    is_flexible: bool,
    elements_left: usize,
    /// The longest text so far in the structs around this place.
    name_bytes: usize,
    /// The size of the whole request.
    whole: usize,
    /// The parts that were omitted, in order.
    omitted: VecDeque<Omitted>,
}

impl Reader {
    pub(crate) fn new(bytes: Bytes, is_flexible: bool) -> Self {
        let whole = bytes.len();
        Self { bytes, is_flexible, elements_left: ELEMENTS_MAX, name_bytes: 0, whole, omitted: VecDeque::new() }
    }

    /// Sets the parts that were omitted from the request.
    pub(crate) fn without(self, omitted: Vec<Omitted>) -> Self {
        Self { omitted: omitted.into(), ..self }
    }

    /// Sets another limit on the elements, for the answer of a broker.
    pub(crate) fn with_elements_max(self, elements_left: usize) -> Self {
        Self { elements_left, ..self }
    }

    /// Changes the encoding for the rest of the request.
    pub(crate) fn flexible(self, is_flexible: bool) -> Self {
        Self { is_flexible, name_bytes: 0, ..self }
    }

    /// Returns the number of bytes that are not read yet.
    pub(crate) const fn unread_bytes(&self) -> usize {
        self.bytes.len()
    }

    fn take(&mut self, length: usize) -> Result<Bytes> {
        if length > self.bytes.len() {
            return Err(Malformed::Truncated);
        }
        Ok(self.bytes.split_to(length))
    }

    fn fixed<const N: usize>(&mut self) -> Result<[u8; N]> {
        let fixed = *self.bytes.first_chunk::<N>().ok_or(Malformed::Truncated)?;
        let _read = self.take(N)?;
        Ok(fixed)
    }

    pub(crate) fn bool(&mut self) -> Result<bool> {
        Ok(self.i8()? != 0)
    }

    pub(crate) fn i8(&mut self) -> Result<i8> {
        self.fixed().map(i8::from_be_bytes)
    }

    pub(crate) fn i16(&mut self) -> Result<i16> {
        self.fixed().map(i16::from_be_bytes)
    }

    pub(crate) fn i32(&mut self) -> Result<i32> {
        self.fixed().map(i32::from_be_bytes)
    }

    /// Reads a size, a count or a duration; a negative one counts as 0.
    pub(crate) fn size(&mut self) -> Result<usize> {
        Ok(usize::try_from(self.i32()?).unwrap_or(0))
    }

    pub(crate) fn f64(&mut self) -> Result<f64> {
        Ok(f64::from_bits(self.i64()?.cast_unsigned()))
    }

    pub(crate) fn i64(&mut self) -> Result<i64> {
        self.fixed().map(i64::from_be_bytes)
    }

    /// Reads the id of a topic; all zeros means none.
    pub(crate) fn topic_id(&mut self) -> Result<TopicId> {
        self.fixed().map(TopicId::from_bytes)
    }

    fn unsigned_varint(&mut self) -> Result<u32> {
        let mut value = 0_u64;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.fixed()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return u32::try_from(value).map_err(|_| Malformed::Varint);
            }
        }
        Err(Malformed::Varint)
    }

    /// Reads a length of the flexible encoding, which stores 0 for null and the length plus one otherwise.
    fn compact_length(&mut self) -> Result<Option<usize>> {
        let length = self.unsigned_varint()?.checked_sub(1);
        Ok(length.and_then(|length| usize::try_from(length).ok()))
    }

    fn plain_length(length: i32) -> Result<Option<usize>> {
        match length {
            -1 => Ok(None),
            _ => usize::try_from(length).map(Some).map_err(|_| Malformed::Length(length.into())),
        }
    }

    pub(crate) fn nullable_text(&mut self) -> Result<Option<String>> {
        let length = match self.is_flexible {
            true => self.compact_length()?,
            false => Self::plain_length(self.i16()?.into())?,
        };
        let Some(length) = length else { return Ok(None) };
        self.name_bytes = self.name_bytes.max(length);
        let bytes = self.take(length)?;
        std::str::from_utf8(&bytes).map(|text| Some(text.to_owned())).map_err(|_| Malformed::Text)
    }

    pub(crate) fn text(&mut self) -> Result<String> {
        self.nullable_text()?.ok_or(Malformed::Null)
    }

    fn length_of_many(&mut self) -> Result<Option<usize>> {
        match self.is_flexible {
            true => self.compact_length(),
            false => Self::plain_length(self.i32()?),
        }
    }

    /// Reads bytes, as a slice of the request.
    pub(crate) fn nullable_bytes(&mut self) -> Result<Option<Bytes>> {
        let length = self.length_of_many()?;
        length.map(|length| self.take(length)).transpose()
    }

    /// Reads bytes that may have been omitted, and returns their size in that case.
    pub(crate) fn bytes_unless_omitted(&mut self) -> Result<std::result::Result<Option<Bytes>, Omitted>> {
        let length = self.length_of_many()?;
        let at = self.whole - self.bytes.len();
        match self.omitted.pop_front_if(|omitted| omitted.at == at) {
            Some(omitted) => Ok(Err(omitted)),
            None => length.map(|length| self.take(length)).transpose().map(Ok),
        }
    }

    pub(crate) fn bytes(&mut self) -> Result<Bytes> {
        self.nullable_bytes()?.ok_or(Malformed::Null)
    }

    /// Reads an array. `element` must read at least one byte.
    pub(crate) fn nullable_array<T>(
        &mut self,
        mut element: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Option<Vec<T>>> {
        let Some(count) = self.length_of_many()? else { return Ok(None) };
        if count > self.bytes.len() {
            return Err(Malformed::Truncated);
        }
        let name_bytes = self.name_bytes;
        let weight = count.saturating_mul(1 + name_bytes / NAME_BYTES_PER_ELEMENT);
        self.elements_left = self.elements_left.checked_sub(weight).ok_or(Malformed::TooMany)?;
        // Grows as elements are read, not by the size that the count promises.
        let mut elements = Vec::new();
        for _ in 0..count {
            elements.push(element(self)?);
            self.name_bytes = name_bytes;
        }
        Ok(Some(elements))
    }

    pub(crate) fn array<T>(&mut self, element: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.nullable_array(element)?.ok_or(Malformed::Null)
    }

    /// Reads an array of structs; `fields` reads the fields of one, except for the tagged ones.
    pub(crate) fn structs<T>(&mut self, mut fields: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.array(|body| {
            let read = fields(body)?;
            body.tags()?;
            Ok(read)
        })
    }

    /// Reads topics with their partitions; `partition` reads the fields of one.
    pub(crate) fn topics<P>(&mut self, mut partition: impl FnMut(&mut Self) -> Result<P>) -> Result<ByTopic<P>> {
        self.structs(|body| Ok((body.text()?, body.structs(&mut partition)?)))
    }

    /// Reads the id of a topic, or its name in a version without ids.
    pub(crate) fn topic(&mut self, is_id: bool) -> Result<FetchTopic> {
        if is_id { self.topic_id().map(FetchTopic::Id) } else { self.text().map(FetchTopic::Name) }
    }

    /// Reads a leader epoch; a negative one means none.
    pub(crate) fn leader_epoch(&mut self) -> Result<Option<LeaderEpoch>> {
        Ok(Some(self.i32()?).filter(|epoch| *epoch >= 0).map(LeaderEpoch::new))
    }

    /// Reads a topic with the numbers of some of its partitions.
    pub(crate) fn topic_partitions(&mut self) -> Result<(String, Vec<i32>)> {
        let topic = (self.text()?, self.array(Self::i32)?);
        self.tags()?;
        Ok(topic)
    }

    /// Skips the tagged fields at the end of a struct, which only the flexible encoding has. None of the fields that
    /// clients send is needed.
    pub(crate) fn tags(&mut self) -> Result<()> {
        if !self.is_flexible {
            return Ok(());
        }
        for _ in 0..self.unsigned_varint()? {
            let _tag = self.unsigned_varint()?;
            let length = self.unsigned_varint()?;
            let _value = self.take(usize::try_from(length).map_err(|_| Malformed::Truncated)?)?;
        }
        Ok(())
    }
}
