//! Encodes answers: small fields in a buffer, and between them slices that are sent without copying.

use bytes::{BufMut, Bytes, BytesMut};
use highwater_service::FetchTopic;
use highwater_types::TopicId;

/// The answer to a request for one partition fits into this, so that its buffer need not grow.
const USUAL_BYTES: usize = 128;
/// Up to this size, a copy of an answer costs less than sending it in two pieces.
const JOINED_BYTES_MAX: usize = 1 << 10;

/// The answer so far. Arrays and texts never exceed their length fields, because the request or the server's own limits
/// bound them.
#[derive(Debug)]
pub(crate) struct Writer {
    buffer: BytesMut,
    pieces: Vec<Bytes>,
    is_flexible: bool,
}

impl Writer {
    pub(crate) fn new(is_flexible: bool) -> Self {
        Self { buffer: BytesMut::with_capacity(USUAL_BYTES), pieces: Vec::new(), is_flexible }
    }

    pub(crate) fn bool(&mut self, value: bool) {
        self.buffer.put_u8(value.into());
    }

    pub(crate) fn i8(&mut self, value: i8) {
        self.buffer.put_i8(value);
    }

    pub(crate) fn i16(&mut self, value: i16) {
        self.buffer.put_i16(value);
    }

    pub(crate) fn i32(&mut self, value: i32) {
        self.buffer.put_i32(value);
    }

    /// Writes a whole number as Kafka's `float64`.
    #[allow(clippy::cast_precision_loss, reason = "limits are rounded from 2^53 on")]
    pub(crate) fn f64(&mut self, value: u64) {
        self.i64((value as f64).to_bits().cast_signed());
    }

    pub(crate) fn i64(&mut self, value: i64) {
        self.buffer.put_i64(value);
    }

    pub(crate) fn topic_id(&mut self, id: TopicId) {
        self.buffer.put_slice(&id.to_bytes());
    }

    fn unsigned_varint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.buffer.put_u8(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.buffer.put_u8(value.to_le_bytes()[0]);
    }

    /// Writes a length of the flexible encoding, which stores 0 for null and the length plus one otherwise.
    fn compact_length(&mut self, length: Option<usize>) {
        let more = length.map_or(0, |length| u32::try_from(length).unwrap_or(u32::MAX - 1) + 1);
        self.unsigned_varint(more);
    }

    fn length_of_many(&mut self, length: Option<usize>) {
        match self.is_flexible {
            true => self.compact_length(length),
            false => self.i32(length.map_or(-1, |length| i32::try_from(length).unwrap_or(i32::MAX))),
        }
    }

    pub(crate) fn nullable_text(&mut self, text: Option<&str>) {
        // The old encoding has room for 32,767 bytes; only messages for people can be longer.
        let text = text.map(|text| text.get(..text.floor_char_boundary(i16::MAX as usize)).unwrap_or_default());
        match self.is_flexible {
            true => self.compact_length(text.map(str::len)),
            false => self.i16(text.map_or(-1, |text| i16::try_from(text.len()).unwrap_or(i16::MAX))),
        }
        self.buffer.put_slice(text.unwrap_or_default().as_bytes());
    }

    pub(crate) fn text(&mut self, text: &str) {
        self.nullable_text(Some(text));
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.length_of_many(Some(bytes.len()));
        self.buffer.put_slice(bytes);
    }

    /// Writes one bytes field that consists of several slices, without copying them.
    pub(crate) fn slices(&mut self, slices: Vec<Bytes>) {
        self.length_of_many(Some(slices.iter().map(Bytes::len).sum()));
        if slices.is_empty() {
            return;
        }
        self.cut();
        self.pieces.extend(slices);
    }

    pub(crate) fn array<T>(
        &mut self,
        elements: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        mut element: impl FnMut(&mut Self, T),
    ) {
        let elements = elements.into_iter();
        self.length_of_many(Some(elements.len()));
        elements.for_each(|each| element(self, each));
    }

    /// Writes an array of structs; `fields` writes the fields of one, except for the tagged ones.
    pub(crate) fn structs<T>(
        &mut self,
        structs: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        mut fields: impl FnMut(&mut Self, T),
    ) {
        self.array(structs, |body, each| {
            fields(body, each);
            body.tags();
        });
    }

    /// Does the same for structs whose fields take work to find, and lets other tasks run in between.
    pub(crate) async fn structs_in_turns<T>(&mut self, structs: Vec<T>, mut fields: impl FnMut(&mut Self, T)) {
        self.length_of_many(Some(structs.len()));
        for each in structs {
            tokio::task::coop::consume_budget().await;
            fields(self, each);
            self.tags();
        }
    }

    /// Writes topics with their partitions; `partition` writes the fields of one.
    pub(crate) fn topics<P>(
        &mut self,
        topics: impl IntoIterator<Item = (String, Vec<P>), IntoIter: ExactSizeIterator>,
        mut partition: impl FnMut(&mut Self, P),
    ) {
        self.structs(topics, |body, (name, partitions)| {
            body.text(&name);
            body.structs(partitions, &mut partition);
        });
    }

    /// Writes the name or the id of a topic.
    pub(crate) fn topic(&mut self, topic: &FetchTopic) {
        match topic {
            FetchTopic::Name(name) => self.text(name),
            FetchTopic::Id(id) => self.topic_id(*id),
        }
    }

    pub(crate) fn null_array(&mut self) {
        self.length_of_many(None);
    }

    /// Writes an empty array.
    pub(crate) fn empty_array(&mut self) {
        self.length_of_many(Some(0));
    }

    /// Writes the end of a struct without tagged fields.
    pub(crate) fn tags(&mut self) {
        if self.is_flexible {
            self.buffer.put_u8(0);
        }
    }

    /// Ends a flexible structure with tagged fields, numbered from 0.
    pub(crate) fn tagged<const N: usize>(&mut self, fields: [Self; N]) {
        let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        self.unsigned_varint(number(N));
        for (tag, field) in (0..).zip(fields) {
            let bytes = field.into_pieces().concat();
            self.unsigned_varint(tag);
            self.unsigned_varint(number(bytes.len()));
            self.buffer.put_slice(&bytes);
        }
    }

    fn cut(&mut self) {
        if !self.buffer.is_empty() {
            self.pieces.push(self.buffer.split().freeze());
        }
    }

    /// Returns the whole answer, in pieces.
    pub(crate) fn into_pieces(mut self) -> Vec<Bytes> {
        self.cut();
        self.pieces
    }

    /// Returns the same with the fields of a header in front.
    pub(crate) fn into_pieces_after(self, [length, correlation, tags]: [&[u8]; 3]) -> Vec<Bytes> {
        if self.pieces.is_empty() && self.buffer.len() <= JOINED_BYTES_MAX {
            return vec![[length, correlation, tags, &self.buffer].concat().into()];
        }
        let mut pieces = self.into_pieces();
        pieces.insert(0, [length, correlation, tags].concat().into());
        pieces
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.buffer.len() + self.pieces.iter().map(Bytes::len).sum::<usize>()
    }
}
