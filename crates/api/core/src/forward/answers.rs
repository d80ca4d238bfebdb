//! Reads the answers of another node from the body of a gRPC response.
//!
//! A large answer gets its memory when its length is known, before its bytes are read. Until then, flow control keeps it at the
//! other node. The decoder of `tonic` cannot wait there, and it keeps the buffer of the last answer while its stream is idle.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures_util::future::BoxFuture;
use highwater_proto::untyped;
use highwater_runtime::admission::{AdmissionError, BytePermit};
use highwater_types::limits::MESSAGE_BYTES_MAX;
use http_body_util::BodyExt;
use prost::Message;
use sync_wrapper::SyncWrapper;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Response};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::{Answer, ReaderMemory};

/// The flag of compression and the length, which precede each message.
const PREFIX_BYTES: usize = 5;
/// Smaller answers never wait here, so that heartbeats and the results of acks go on while the memory is used up.
const COUNTED_FROM_BYTES: usize = 16 << 10;

pub struct AnswerReader {
    body: SyncWrapper<Body>,
    memory: Option<ReaderMemory>,
    /// What has arrived beyond `taken`.
    rest: Bytes,
    /// The beginning of what the stage waits for.
    taken: Vec<u8>,
    stage: Stage,
    _connection: Option<Arc<Channel>>,
}

enum Stage {
    Prefix,
    Memory(usize, SyncWrapper<BoxFuture<'static, Result<BytePermit, AdmissionError>>>),
    Message(usize, Option<BytePermit>),
    Ended,
}

impl AnswerReader {
    /// Fails if the response has only an error. Without `memory`, no answer gets a permit.
    pub(super) fn new(response: Response<Body>, memory: Option<ReaderMemory>) -> Result<Self, Status> {
        let stage = status_in(response.headers()).transpose()?.map_or(Stage::Prefix, |()| Stage::Ended);
        let body = SyncWrapper::new(response.into_body());
        Ok(Self { body, memory, rest: Bytes::new(), taken: Vec::new(), stage, _connection: None })
    }

    /// Counts among the calls of a connection for as long as it exists.
    pub(super) fn on(self, connection: Arc<Channel>) -> Self {
        Self { _connection: Some(connection), ..self }
    }

    /// Returns the next answer; `None` after the last one of a successful call. Cancel-safe.
    pub async fn next_decoded<A: Message + Default>(&mut self) -> Result<Option<Answer<A>>, Status> {
        self.next().await?.map(decoded).transpose()
    }

    /// Returns the answer of a call that has exactly one.
    pub(super) async fn only(mut self) -> Result<Answer<Bytes>, Status> {
        match (self.next().await?, self.next().await?) {
            (Some(answer), None) => Ok(answer),
            _ => Err(Status::internal("the call did not have exactly one answer")),
        }
    }

    async fn next(&mut self) -> Result<Option<Answer<Bytes>>, Status> {
        loop {
            match &mut self.stage {
                Stage::Ended => return Ok(None),
                Stage::Prefix => {
                    if let Some(prefix) = self.take(PREFIX_BYTES).await? {
                        self.stage = self.stage_after(prefix)?;
                    }
                }
                Stage::Memory(bytes, wait) => self.stage = Stage::Message(*bytes, wait.get_mut().await.ok()),
                &mut Stage::Message(bytes, _) => {
                    if let Some(message) = self.take(bytes).await?
                        && let Stage::Message(_, permit) = std::mem::replace(&mut self.stage, Stage::Prefix)
                    {
                        return Ok(Some(Answer { message, permit, has_log_slices: false }));
                    }
                }
            }
        }
    }

    fn stage_after(&self, mut prefix: Bytes) -> Result<Stage, Status> {
        let is_compressed = prefix.get_u8() != 0;
        let bytes = prefix.get_u32() as usize;
        if is_compressed || bytes > MESSAGE_BYTES_MAX {
            return Err(Status::internal(format!("an answer of {bytes} bytes is compressed or too large")));
        }
        Ok(match self.memory.as_ref().filter(|_| bytes >= COUNTED_FROM_BYTES).cloned() {
            Some(memory) => {
                Stage::Memory(bytes, SyncWrapper::new(Box::pin(async move { memory.acquire(bytes).await })))
            }
            None => Stage::Message(bytes, None),
        })
    }

    /// Returns a copy of the next bytes, because a slice would keep the connection's buffer. Returns `None` at the end.
    async fn take(&mut self, bytes: usize) -> Result<Option<Bytes>, Status> {
        self.taken.reserve_exact(bytes - self.taken.len());
        loop {
            self.taken.extend_from_slice(&self.rest.split_to(self.rest.len().min(bytes - self.taken.len())));
            if self.taken.len() == bytes {
                return Ok(Some(std::mem::take(&mut self.taken).into()));
            }
            let cut = || Status::internal("the answers ended early");
            match self.body.get_mut().frame().await.ok_or_else(cut)??.into_data() {
                Ok(data) => self.rest = data,
                Err(last) => {
                    let was_between = matches!(std::mem::replace(&mut self.stage, Stage::Ended), Stage::Prefix);
                    last.trailers_ref().and_then(status_in).ok_or_else(cut)??;
                    return if was_between && self.taken.is_empty() { Ok(None) } else { Err(cut()) };
                }
            }
        }
    }
}

pub(super) fn decoded<A: Message + Default>(answer: Answer<Bytes>) -> Result<Answer<A>, Status> {
    Ok(Answer { message: untyped::decode(answer.message)?, permit: answer.permit, has_log_slices: false })
}

fn status_in(headers: &HeaderMap) -> Option<Result<(), Status>> {
    Status::from_header_map(headers).map(|status| if status.code() == Code::Ok { Ok(()) } else { Err(status) })
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt, stream};
    use http_body::Frame;
    use http_body_util::StreamBody;

    use super::*;

    fn framed(text: &str) -> Vec<u8> {
        let encoded = text.to_owned().encode_to_vec();
        [&[0][..], &u32::try_from(encoded.len()).unwrap().to_be_bytes(), &encoded].concat()
    }

    fn reader(bytes: &[u8], piece: usize, end: Option<Status>, memory: Option<ReaderMemory>) -> AnswerReader {
        let mut frames: Vec<_> = bytes.chunks(piece).map(|piece| Frame::data(Bytes::copy_from_slice(piece))).collect();
        frames.extend(end.map(|status| Frame::trailers(status.into_http::<()>().headers().clone())));
        let body = StreamBody::new(stream::iter(frames.into_iter().map(Ok::<_, Status>)));
        AnswerReader::new(Response::new(Body::new(body)), memory).unwrap()
    }

    async fn all(mut reader: AnswerReader) -> Result<Vec<String>, Code> {
        let mut texts = Vec::new();
        while let Some(answer) = reader.next_decoded().await.map_err(|status| status.code())? {
            texts.push(answer.message);
        }
        Ok(texts)
    }

    #[tokio::test]
    async fn answers_may_be_split_anywhere() {
        let bytes = ["one", "", "three"].map(framed).concat();
        for piece in 1..=bytes.len() {
            assert_eq!(all(reader(&bytes, piece, Some(Status::ok("")), None)).await.unwrap(), ["one", "", "three"]);
        }
    }

    #[tokio::test]
    async fn a_stream_that_is_cut_short_never_ends_as_a_success() {
        let bytes = framed("one");
        assert_eq!(all(reader(&bytes, 3, None, None)).await, Err(Code::Internal));
        for length in 1..bytes.len() {
            assert_eq!(all(reader(&bytes[..length], 3, Some(Status::ok("")), None)).await, Err(Code::Internal));
            assert_eq!(all(reader(&bytes[..length], 3, Some(Status::aborted("")), None)).await, Err(Code::Aborted));
        }
    }

    #[tokio::test]
    async fn only_a_large_answer_waits_for_memory_and_is_not_read_meanwhile() {
        let large = "x".repeat(50_000);
        let bytes = [&*large, "small", &large].map(framed).concat();
        let mut reader = reader(&bytes, 1_000, None, Some(ReaderMemory::new(60_000)));
        let first = reader.next().await.unwrap();
        assert_eq!(reader.next_decoded::<String>().await.unwrap().unwrap().message, "small");
        assert!(reader.next().now_or_never().is_none());
        assert!(reader.taken.capacity() + reader.rest.len() <= 1_000);
        drop(first);
        assert_eq!(reader.next_decoded::<String>().await.unwrap().unwrap().message, large);
    }
}
