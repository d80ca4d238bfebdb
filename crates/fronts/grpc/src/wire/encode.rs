//! Encodes messages as pieces for the connection. Large batches become pieces of their own and are not copied; small
//! parts are gathered.
//!
//! Written by hand for `read.proto`, because generated encoders copy everything into one buffer. A test decodes the
//! result with the generated code.

use bytes::{BufMut, Bytes, BytesMut};
use highwater_proto::v1;
use highwater_proto::v1::session_response::Kind;
use highwater_proto::v1::work_response;
use highwater_runtime::admission::BytePermit;
use highwater_service::{Answer, COPIED_BELOW_BYTES};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};

use super::FRAME_HEADER_BYTES;

/// The approximate size of a piece of gathered parts.
const GATHERED_BYTES_MAX: usize = 64 * 1024;
/// The approximate size of a piece of records that were copied out of the log. Each piece costs a system call, and
/// holds its memory until it is sent.
const COPIED_BYTES_MAX: usize = 256 * 1024;
/// The field number of `ReadResponse.batches`.
const BATCHES_TAG: u32 = 1;
/// The field numbers of `SessionResponse.records` and of `SessionRecords.read` in it.
const SESSION_RECORDS_TAG: u32 = 4;
const SESSION_READ_TAG: u32 = 3;
/// The field numbers of `WorkResponse.messages` and of `WorkMessages.messages` in it.
const WORK_MESSAGES_TAG: u32 = 1;
const WORK_MESSAGE_TAG: u32 = 1;

/// An encoded answer.
#[derive(Debug, Default)]
pub(crate) struct Encoded {
    /// The pieces, in order.
    pub(crate) pieces: Vec<Bytes>,
    /// True if the pieces hold reader memory, and are not only slices of the log.
    pub(crate) holds_memory: bool,
}

impl Encoded {
    /// Returns the answer with a permit for all its pieces.
    pub(crate) fn holding(self, permit: BytePermit) -> Self {
        holding(self.pieces, permit, false)
    }
}

/// Encodes an answer without batches.
pub(crate) fn encode<M: Message>(answer: Answer<M>) -> Encoded {
    encode_with(answer, pieces_of_message)
}

/// Encodes the acknowledgements of a produce stream that are sent together.
pub(crate) fn encode_acks(answer: Answer<Vec<v1::ProduceResponse>>) -> Encoded {
    encode_with(answer, |responses| {
        let mut buffer = BytesMut::new();
        responses.iter().for_each(|response| put_message(response, &mut buffer));
        vec![buffer.freeze()]
    })
}

pub(crate) fn encode_read(answer: Answer<v1::ReadResponse>) -> Encoded {
    encode_with(answer, pieces_of_read)
}

/// Encodes an answer to the member of a consumer group.
pub(crate) fn encode_session(answer: Answer<v1::SessionResponse>) -> Encoded {
    encode_with(answer, pieces_of_session)
}

/// Encodes an answer to a queue worker.
pub(crate) fn encode_work(answer: Answer<v1::WorkResponse>) -> Encoded {
    encode_with(answer, pieces_of_work)
}

fn encode_with<M>(answer: Answer<M>, pieces: impl FnOnce(&M) -> Vec<Bytes>) -> Encoded {
    let Answer { message, permit, has_log_slices } = answer;
    let pieces = pieces(&message);
    // Frees the batches that the records were decoded from.
    drop(message);
    match permit {
        Some(permit) => holding(pieces, permit, has_log_slices),
        None => Encoded { pieces, holds_memory: false },
    }
}

/// Appends a message with its gRPC frame to a buffer.
fn put_message(message: &impl Message, buffer: &mut BytesMut) {
    let length = message.encoded_len();
    buffer.reserve(FRAME_HEADER_BYTES + length);
    put_frame_header(buffer, length);
    let encoded = message.encode(buffer);
    assert!(encoded.is_ok(), "a growing buffer has room");
}

fn pieces_of_message(message: &impl Message) -> Vec<Bytes> {
    let mut buffer = BytesMut::new();
    put_message(message, &mut buffer);
    vec![buffer.freeze()]
}

/// Ties an answer to the permit for its memory: each piece releases its part of the permit when it is sent.
///
/// Pieces that are not slices of the log are split, so that memory is released while a client reads, not only at the
/// end.
fn holding(pieces: Vec<Bytes>, mut permit: BytePermit, has_log_slices: bool) -> Encoded {
    let mut held = |bytes: Bytes| {
        let own = permit.split_off(bytes.len().min(permit.bytes()));
        Bytes::from_owner(Held { bytes, _permit: own })
    };
    let mut ready = Vec::with_capacity(pieces.len());
    for piece in pieces {
        match has_log_slices {
            true if piece.len() >= GATHERED_BYTES_MAX + COPIED_BELOW_BYTES => ready.push(piece),
            false if piece.len() > 2 * COPIED_BYTES_MAX => {
                ready.extend(piece.chunks(COPIED_BYTES_MAX).map(Bytes::copy_from_slice).map(&mut held));
            }
            _ => ready.push(held(piece)),
        }
    }
    Encoded { pieces: ready, holds_memory: true }
}

/// Bytes with the permit for their memory.
struct Held {
    bytes: Bytes,
    _permit: Option<BytePermit>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn pieces_of_read(response: &v1::ReadResponse) -> Vec<Bytes> {
    if !response.records.is_empty() {
        // Records are small and many, so the generated code gathers them just as well.
        return pieces_of_message(response);
    }
    let mut buffer = BytesMut::with_capacity(128);
    put_frame_header(&mut buffer, bytes_of_read(response));
    put_read(response, buffer)
}

fn pieces_of_session(response: &v1::SessionResponse) -> Vec<Bytes> {
    let Some(Kind::Records(v1::SessionRecords { topic, partition, read: Some(read) })) = &response.kind else {
        return pieces_of_message(response);
    };
    if !read.records.is_empty() {
        return pieces_of_message(response);
    }
    let records = v1::SessionRecords { topic: topic.clone(), partition: *partition, read: None };
    let read_bytes = bytes_of_read(read);
    let records_bytes = records.encoded_len() + length_delimited_bytes(SESSION_READ_TAG, read_bytes);
    let mut buffer = BytesMut::with_capacity(256);
    put_frame_header(&mut buffer, length_delimited_bytes(SESSION_RECORDS_TAG, records_bytes));
    put_head(SESSION_RECORDS_TAG, records_bytes, &mut buffer);
    let encoded = records.encode(&mut buffer);
    assert!(encoded.is_ok(), "a growing buffer has room");
    put_head(SESSION_READ_TAG, read_bytes, &mut buffer);
    put_read(read, buffer)
}

/// Encodes the messages for a worker one after the other, so that no piece has to be split, and copied, afterwards.
fn pieces_of_work(response: &v1::WorkResponse) -> Vec<Bytes> {
    let Some(work_response::Kind::Messages(v1::WorkMessages { messages })) = &response.kind else {
        return pieces_of_message(response);
    };
    let size = |message: &v1::QueueMessage| length_delimited_bytes(WORK_MESSAGE_TAG, message.encoded_len());
    let messages_bytes = messages.iter().map(size).sum();
    let length = length_delimited_bytes(WORK_MESSAGES_TAG, messages_bytes);
    let mut left = FRAME_HEADER_BYTES + length;
    let mut buffer = BytesMut::with_capacity(left.min(COPIED_BYTES_MAX + COPIED_BELOW_BYTES));
    put_frame_header(&mut buffer, length);
    put_head(WORK_MESSAGES_TAG, messages_bytes, &mut buffer);
    let mut pieces = Vec::with_capacity(left / COPIED_BYTES_MAX + 1);
    for message in messages {
        prost::encoding::message::encode(WORK_MESSAGE_TAG, message, &mut buffer);
        if buffer.len() >= COPIED_BYTES_MAX {
            left -= buffer.len();
            let next = BytesMut::with_capacity(left.min(COPIED_BYTES_MAX + COPIED_BELOW_BYTES));
            pieces.push(std::mem::replace(&mut buffer, next).freeze());
        }
    }
    if !buffer.is_empty() {
        pieces.push(buffer.freeze());
    }
    pieces
}

/// Returns the encoded size of an answer with batches.
fn bytes_of_read(response: &v1::ReadResponse) -> usize {
    let batches = response.batches.iter().map(|batch| length_delimited_bytes(BATCHES_TAG, batch.len()));
    head_of(response).encoded_len() + batches.sum::<usize>()
}

fn head_of(response: &v1::ReadResponse) -> v1::ReadResponse {
    v1::ReadResponse {
        batches: Vec::new(),
        records: Vec::new(),
        unreadable: response.unreadable.clone(),
        topic_id: response.topic_id.clone(),
        ..*response
    }
}

/// Appends an answer with batches to a buffer, and returns both as pieces.
fn put_read(response: &v1::ReadResponse, mut buffer: BytesMut) -> Vec<Bytes> {
    let encoded = head_of(response).encode(&mut buffer);
    assert!(encoded.is_ok(), "a growing buffer has room");
    let mut pieces = Vec::with_capacity(2 * response.batches.len() + 1);
    for batch in &response.batches {
        put_head(BATCHES_TAG, batch.len(), &mut buffer);
        if batch.len() < COPIED_BELOW_BYTES {
            buffer.reserve(batch.len().max(COPIED_BELOW_BYTES));
            buffer.put_slice(batch);
            if buffer.len() >= GATHERED_BYTES_MAX {
                pieces.push(buffer.split().freeze());
            }
        } else {
            pieces.push(buffer.split().freeze());
            pieces.push(batch.clone());
        }
    }
    if !buffer.is_empty() {
        pieces.push(buffer.freeze());
    }
    pieces
}

fn put_head(tag: u32, bytes: usize, buffer: &mut BytesMut) {
    encode_key(tag, WireType::LengthDelimited, buffer);
    encode_varint(bytes as u64, buffer);
}

/// Returns the size of a length-delimited field with `bytes` of content.
fn length_delimited_bytes(tag: u32, bytes: usize) -> usize {
    key_len(tag) + encoded_len_varint(bytes as u64) + bytes
}

fn put_frame_header(buffer: &mut BytesMut, length: usize) {
    buffer.put_u8(0);
    // `limits::READ_BYTES_MAX` and one batch bound the size of an answer, far below 4 GiB.
    buffer.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
}

#[cfg(test)]
mod tests {
    use highwater_runtime::admission::ByteBudget;

    use super::*;

    fn whole(pieces: &[Bytes]) -> Bytes {
        let bytes = Bytes::from(pieces.concat());
        assert_eq!(bytes.first(), Some(&0));
        let length = u32::from_be_bytes(bytes[1..5].try_into().unwrap()) as usize;
        assert_eq!(length, bytes.len() - FRAME_HEADER_BYTES);
        bytes.slice(FRAME_HEADER_BYTES..)
    }

    fn response(sizes: &[usize]) -> v1::ReadResponse {
        let batch = |(index, size): (usize, &usize)| Bytes::from(vec![u8::try_from(index % 251).unwrap(); *size]);
        v1::ReadResponse {
            batches: sizes.iter().enumerate().map(batch).collect(),
            records: Vec::new(),
            next_offset: 1 << 40,
            log_start: 0,
            high_watermark: 7,
            unreadable: vec![v1::UnreadableRange { start: 3, end: 5, error: None }; sizes.len() % 2],
            topic_id: "id".repeat(sizes.len() % 3),
        }
    }

    #[test]
    fn the_generated_code_reads_what_is_written_by_hand() {
        let many = vec![300; 1_000];
        let cases: [&[usize]; 8] =
            [&[], &[0], &[61], &[16_384], &[100, 20_000, 100, 100, 70_000], &[1 << 20], &many, &[127, 128, 16_383]];
        for sizes in cases {
            let sent = response(sizes);
            let got = v1::ReadResponse::decode(whole(&pieces_of_read(&sent))).unwrap();
            assert_eq!(got, sent);
            let records = v1::SessionRecords { topic: "orders".to_owned(), partition: 3, read: Some(sent) };
            let sent = v1::SessionResponse { kind: Some(Kind::Records(records)) };
            assert_eq!(v1::SessionResponse::decode(whole(&pieces_of_session(&sent))).unwrap(), sent);
        }
        let mut records = response(&[]);
        records.records.push(v1::Record { offset: 3, value: Some(Bytes::from_static(b"x")), ..Default::default() });
        assert_eq!(v1::ReadResponse::decode(whole(&pieces_of_read(&records))).unwrap(), records);
        let topic = v1::DeleteTopicRequest { name: "orders".to_owned() };
        assert_eq!(v1::DeleteTopicRequest::decode(whole(&pieces_of_message(&topic))).unwrap(), topic);
    }

    #[test]
    fn memory_is_free_again_piece_by_piece() {
        let budget = ByteBudget::new(1 << 20);
        let whole = Bytes::from(vec![7; 600_000]);
        let mut answer = holding(vec![whole.clone()], budget.try_acquire(600_000).unwrap(), false);
        assert_eq!((answer.pieces.concat(), answer.pieces.len()), (whole.to_vec(), 3));
        answer.pieces.remove(0);
        assert_eq!(budget.available(), (1 << 20) - 600_000 + COPIED_BYTES_MAX);
        drop(answer);
        assert_eq!(budget.available(), 1 << 20);
        let slices = holding(vec![Bytes::from_static(b"few"), whole.clone()], budget.try_acquire(3).unwrap(), true);
        assert_eq!(slices.pieces[1].as_ptr(), whole.as_ptr(), "a slice of the log is not copied");
    }

    #[test]
    fn messages_to_a_worker_are_what_the_generated_code_reads() {
        let message = |bytes: usize| v1::QueueMessage {
            topic: "orders".to_owned(),
            record: Some(v1::Record { value: Some(vec![7; bytes].into()), ..Default::default() }),
            attempt: u32::try_from(bytes % 300).unwrap(),
            ..Default::default()
        };
        for sizes in [vec![], vec![0], vec![1_000; 1_000], vec![100, 700_000, 5, 300_000]] {
            let messages = v1::WorkMessages { messages: sizes.into_iter().map(message).collect() };
            let sent = v1::WorkResponse { kind: Some(work_response::Kind::Messages(messages)) };
            let pieces = pieces_of_work(&sent);
            assert!(pieces.iter().all(|piece| piece.len() < 2 * COPIED_BYTES_MAX + 700_000));
            assert_eq!(v1::WorkResponse::decode(whole(&pieces)).unwrap(), sent);
        }
    }

    #[test]
    fn a_large_batch_is_not_copied() {
        let sent = response(&[100, 64 * 1024, 64 * 1024]);
        let pieces = pieces_of_read(&sent);
        let uncopied = sent.batches.iter().filter(|batch| pieces.iter().any(|piece| piece.as_ptr() == batch.as_ptr()));
        assert_eq!(uncopied.count(), 2);
        assert!(pieces.len() <= 5, "{}", pieces.len());
    }
}
