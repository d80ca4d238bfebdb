//! Reads records, once or as a stream.
//!
//! Owns: single reads. Streams are in `stream`, the lookup of offsets in `lookup`.
//!
//! Never: copies a large batch. Answers are slices of the memory-mapped segments until they reach the socket.

mod lookup;
mod records;
mod stream;

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::answer_places::Places;
use highwater_api_core::answers::{Answer, COPIED_BELOW_BYTES};
use highwater_api_core::convert::{bytes_of, position_of, wait_of};
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::{Leader, Target};
use highwater_api_core::traces::Delivered;
use highwater_broker::partition::{PartitionHandle, Position, ReadFrom, ReadResult};
use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset, OffsetRange, TopicName, limits};
use prost::Message;

use self::records::Unpacking;
pub use self::records::{kept_message_of, message_of};
use crate::LogService;

/// The time limit for a leader's answer, in addition to the wait that a read requests.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);

/// The answer to a read, with the number of bytes that count against the reader's credit.
#[derive(Debug)]
pub struct Fetched {
    pub answer: Answer<v1::ReadResponse>,
    pub bytes: usize,
    pub next_offset: Offset,
}

impl LogService {
    /// Reads records once.
    pub async fn read(&self, request: v1::ReadRequest) -> Result<Answer<v1::ReadResponse>> {
        let name = TopicName::new(&request.topic)?;
        let topic_id = self.identify_topic(&name, &request.topic_id).await?;
        let fetched = self.fetch(&request, self.may_forward()).await;
        // The topic may have been deleted meanwhile. That is the reason for a failure, and makes an answer another topic's.
        self.check_topic_id(&name, topic_id).await?;
        let mut answer = fetched?.answer;
        answer.message.topic_id = topic_id.to_string();
        let records = Delivered::Answer(&answer.message);
        self.tracer().deliver((&request.topic, request.partition), None, records);
        Ok(answer)
    }

    /// Reads on this node, or on the partition's leader.
    pub async fn fetch(&self, request: &v1::ReadRequest, may_forward: bool) -> Result<Fetched> {
        let mut search = self.search(self.partition_id(&request.topic, request.partition)?, may_forward);
        loop {
            let fetched = match search.next().await? {
                Target::Local => self.read_local(request).await,
                Target::Leader(leader) => self.read_remote(request, &leader).await,
            };
            if let Some(fetched) = search.result(fetched)? {
                return Ok(fetched);
            }
        }
    }

    async fn read_remote(&self, request: &v1::ReadRequest, leader: &Leader) -> Result<Fetched> {
        let limit = FORWARD_TIMEOUT + wait_of(request.wait_ms_max);
        self.admitted(self.nodes().read(leader, request.clone(), limit).await?).await
    }

    /// Makes sure that another node's answer has its memory.
    async fn admitted(&self, mut answer: Answer<v1::ReadResponse>) -> Result<Fetched> {
        let next_offset = Offset::from_wire(answer.message.next_offset)
            .ok_or_else(|| ApiError::new(ErrorCode::Internal, "another node returned a negative offset"))?;
        let bytes = bytes_of_records(&answer.message);
        answer.permit = self.memory_for(answer.permit, bytes).await?;
        Ok(Fetched { answer, bytes, next_offset })
    }

    async fn read_local(&self, request: &v1::ReadRequest) -> Result<Fetched> {
        loop {
            match self.read_once(request).await {
                Err(error) if has_moved(request.from.as_ref(), &error) => {}
                result => return result,
            }
        }
    }

    async fn read_once(&self, request: &v1::ReadRequest) -> Result<Fetched> {
        let handle = self.partition(&request.topic, request.partition)?;
        let from = resolve(&handle, request.from).await?;
        let bytes_max = bytes_of(request.bytes_max, limits::ANSWER_BYTES_DEFAULT, limits::READ_BYTES_MAX);
        let read = pin!(handle.read(ReadFrom {
            from,
            bytes_max,
            bytes_min: bytes_of(request.bytes_min, 1, bytes_max),
            wait: wait_of(request.wait_ms_max),
            may_follow: request.may_follow,
        }));
        let result = tokio::select! {
            result = self.in_turn(Places::Reads, read) => result?,
            () = self.shutdown.requested() => return Err(ApiError::shutting_down()),
        };
        self.fetched(result, request.form(), OffsetRange::new(from, Offset::MAX), bytes_max).await
    }

    /// Builds the answer in the requested form. It contains records only within `wanted`.
    async fn fetched(
        &self,
        result: ReadResult,
        form: v1::Form,
        wanted: OffsetRange,
        bytes_max: usize,
    ) -> Result<Fetched> {
        let mut response = v1::ReadResponse {
            batches: Vec::new(),
            records: Vec::new(),
            next_offset: result.next_offset.to_wire(),
            log_start: result.log_start.to_wire(),
            high_watermark: result.high_watermark.to_wire(),
            unreadable: Vec::new(),
            topic_id: String::new(),
        };
        let memory = &self.reader_memory();
        if form != v1::Form::Records {
            let bytes = result.bytes;
            let next_offset = result.next_offset;
            let sizes = result.batches.iter().map(Bytes::len);
            let permit = match sizes.filter(|bytes| result.is_downloaded || *bytes < COPIED_BELOW_BYTES).sum() {
                0 => None,
                copied => Some(memory.acquire(copied).await?),
            };
            response.batches = result.batches;
            let answer = Answer { message: response, permit, has_log_slices: !result.is_downloaded };
            return Ok(Fetched { answer, bytes, next_offset });
        }
        let unpacking = Unpacking { memory, intake: self.intake(), holder: self.holder() };
        let decoded = unpacking.decode(result.batches, wanted, result.next_offset, bytes_max).await?;
        (response.records, response.unreadable) = (decoded.records, decoded.unreadable);
        response.next_offset = decoded.next_offset.to_wire();
        let answer = Answer { message: response, permit: Some(decoded.permit), has_log_slices: false };
        Ok(Fetched { answer, bytes: decoded.bytes, next_offset: decoded.next_offset })
    }
}

/// Returns how much of a reader's credit an answer takes.
pub fn bytes_of_records(response: &v1::ReadResponse) -> usize {
    response.batches.iter().map(Bytes::len).sum::<usize>()
        + response.records.iter().map(Message::encoded_len).sum::<usize>()
}

/// Returns the current offset of a position.
async fn resolve(handle: &PartitionHandle, position: Option<v1::Position>) -> Result<Offset> {
    match checked(handle, position)? {
        // The read itself checks whether the offset is in range.
        Position::Offset(offset) => Ok(offset),
        position => Ok(handle.start_of(position).await?.offset),
    }
}

/// Returns whether a read failed because its start was deleted by retention after the position was resolved. Such a
/// read is repeated, except when the client named the offset itself.
fn has_moved(position: Option<&v1::Position>, error: &ApiError) -> bool {
    let is_offset = matches!(position, Some(v1::Position { at: Some(v1::position::At::Offset(_)) }));
    !is_offset && error.code == ErrorCode::OffsetOutOfRange
}

/// Converts a position; the error for a negative offset contains the valid range.
fn checked(handle: &PartitionHandle, position: Option<v1::Position>) -> Result<Position> {
    position_of(position).map_err(|error| {
        let marks = handle.watermarks();
        match error.code {
            ErrorCode::OffsetOutOfRange => error.with_valid(OffsetRange::new(marks.log_start, marks.committed)),
            _ => error,
        }
    })
}
