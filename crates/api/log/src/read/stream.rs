//! A read stream: sends the records of one partition as they arrive.
//!
//! Owns: the credit of the stream, which sends only while credit is left. A slow reader therefore delays no other
//! reader and holds no memory: nothing is read before it is requested.
//!
//! For a client that does not find leaders itself, a stream reads on this node or at the partition's leader, and
//! continues at the same offset when the leader changes.

use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::stream::{Fuse, StreamExt};
use highwater_api_core::answer_places::Places;
use highwater_api_core::answers::{Answer, Answers, Requests};
use highwater_api_core::convert::{bytes_of, wait_of};
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::{RemoteStream, Search, Target};
use highwater_api_core::traces::Delivered;
use highwater_broker::partition::{PartitionHandle, ReadFrom, ReadResult};
use highwater_proto::v1::read_stream_request::Kind;
use highwater_proto::{methods, v1};
use highwater_types::batch::BatchHeader;
use highwater_types::{Offset, OffsetRange, TopicName, limits};
use tokio::sync::mpsc::error::TrySendError;
use tokio_util::sync::WaitForCancellationFutureOwned;

use super::{bytes_of_records, has_moved, resolve};
use crate::LogService;

/// The default size of an answer: large enough that the fixed cost of an answer does not matter, small enough that many
/// readers can share a connection.
const STREAM_RESPONSE_BYTES: usize = 1 << 20;
/// The maximum number of credit messages that wait for the leader, which takes them between two answers.
const CREDITS_WAITING_MAX: usize = 64;

impl LogService {
    /// Sends the records of a partition while the client grants credit.
    pub async fn read_stream(self, mut requests: Requests<Kind>, answers: Answers<v1::ReadResponse>) -> Result<()> {
        let mut open = match self.first_request(&mut requests, &answers).await? {
            None => return Ok(()),
            Some(Kind::Open(open)) => open,
            Some(Kind::Credit(_)) => {
                return Err(ApiError::invalid("the first message of a read stream must be `open`"));
            }
        };
        // A leader to which the stream is forwarded checks the id too.
        open.topic_id = self.identify_topic(&TopicName::new(&open.topic)?, &open.topic_id).await?.to_string();
        let session = ReadStream {
            service: &self,
            requests: requests.fuse(),
            shutdown: Box::pin(self.shutdown.requested()),
            is_open: true,
            credit: i64::try_from(open.credit_bytes).unwrap_or(i64::MAX),
            search: self.search(self.partition_id(&open.topic, open.partition)?, self.may_forward()),
            source: Source::None,
            open,
        };
        session.run(answers).await
    }

    async fn read_position(&self, open: &v1::ReadOpen) -> Result<Reading> {
        let handle = self.partition(&open.topic, open.partition)?;
        let until = match open.until_offset.map(Offset::from_wire) {
            Some(None) => return Err(ApiError::invalid("until_offset is negative")),
            Some(until) => until,
            None => None,
        };
        let bytes_max = bytes_of(open.bytes_max, STREAM_RESPONSE_BYTES, limits::READ_BYTES_MAX);
        Ok(Reading {
            next: resolve(&handle, open.from).await?,
            handle,
            until,
            bytes_max,
            bytes_min: bytes_of(open.bytes_min, 1, bytes_max),
            wait: wait_of(open.wait_ms_max),
            may_follow: open.may_follow,
        })
    }
}

struct ReadStream<'a> {
    service: &'a LogService,
    requests: Fuse<Requests<Kind>>,
    shutdown: Pin<Box<WaitForCancellationFutureOwned>>,
    /// True while more requests may follow.
    is_open: bool,
    /// Bytes that may be sent. Negative by the amount that the last batch exceeded it.
    credit: i64,
    /// The request that opened the stream, with its position updated to the next offset.
    open: v1::ReadOpen,
    source: Source,
    search: Search<'a>,
}

/// The source of the records.
enum Source {
    /// The source is not chosen yet.
    None,
    Local(Reading),
    Remote(Box<RemoteStream<v1::ReadStreamRequest, v1::ReadResponse>>),
}

/// The parameters of a local read, and its position.
#[derive(Clone)]
struct Reading {
    handle: PartitionHandle,
    next: Offset,
    until: Option<Offset>,
    bytes_max: usize,
    bytes_min: usize,
    wait: Duration,
    may_follow: bool,
}

impl ReadStream<'_> {
    /// Sends answers until the stream ends. Waits for a slow client; gives up after a while if its answers hold memory,
    /// as decoded records do.
    async fn run(mut self, answers: Answers<v1::ReadResponse>) -> Result<()> {
        let mut untold_id = self.open.topic_id.clone();
        loop {
            let next = tokio::select! {
                next = self.next() => next?,
                () = answers.gone() => return Ok(()),
            };
            let Some(mut answer) = next else { return Ok(()) };
            answer.message.topic_id = std::mem::take(&mut untold_id);
            let holds_memory = !answer.has_log_slices;
            let place = (self.open.topic.as_str(), self.open.partition);
            self.service.tracer().deliver(place, None, Delivered::Answer(&answer.message));
            let limit = if holds_memory { self.service.client_timeout } else { Duration::MAX };
            if answers.send(answer, limit, "records").await?.is_err() {
                return Ok(());
            }
        }
    }

    /// Returns the next answer; `None` at the end of the requested range.
    async fn next(&mut self) -> Result<Option<Answer<v1::ReadResponse>>> {
        loop {
            while let Some(Some(request)) = self.requests.next().now_or_never() {
                self.take(request?)?;
            }
            match &mut self.source {
                Source::None => self.find_source().await?,
                Source::Local(reading) if reading.until.is_some_and(|until| reading.next >= until) => return Ok(None),
                Source::Local(reading) if self.credit > 0 => {
                    let reading = reading.clone();
                    match self.advance(reading).await {
                        Ok(Some(answer)) => return Ok(Some(answer)),
                        Ok(None) => {}
                        Err(error) => {
                            // If the start has moved, nothing was sent yet, and it is resolved again.
                            if !has_moved(self.open.from.as_ref(), &error) {
                                self.search.lost(error)?;
                            }
                            self.source = Source::None;
                        }
                    }
                }
                Source::Local(_) if !self.is_open => return Ok(None),
                Source::Local(_) => self.wait_for_request().await?,
                Source::Remote(_) => {
                    if let Some(end) = self.relay().await? {
                        return Ok(end);
                    }
                }
            }
        }
    }

    /// Chooses the source to read from, and continues at the stream's position.
    async fn find_source(&mut self) -> Result<()> {
        let source = match self.search.next().await? {
            Target::Local => self.service.read_position(&self.open).await.map(Source::Local),
            Target::Leader(leader) => {
                let open = v1::ReadOpen { credit_bytes: u64::try_from(self.credit).unwrap_or(0), ..self.open.clone() };
                let first = v1::ReadStreamRequest { kind: Some(Kind::Open(open)) };
                let opened = self.service.nodes().open(leader, methods::READ_STREAM, first, CREDITS_WAITING_MAX).await;
                opened.map(Box::new).map(Source::Remote)
            }
        };
        if let Some(source) = self.search.result(source)? {
            self.source = source;
        }
        Ok(())
    }

    /// Passes on the leader's answers. Returns `Some(None)` at the end of the stream.
    async fn relay(&mut self) -> Result<Option<Option<Answer<v1::ReadResponse>>>> {
        let Source::Remote(remote) = &mut self.source else { return Ok(None) };
        let response = tokio::select! {
            biased;
            () = &mut self.shutdown => return Err(ApiError::shutting_down()),
            response = remote.answers.next() => response,
            request = self.requests.next(), if self.is_open => {
                match request {
                    Some(request) => self.take(request?)?,
                    None => self.is_open = false,
                }
                return Ok(None);
            }
        };
        let response = match response {
            Ok(Some(response)) => response,
            Ok(None) => return Ok(Some(None)),
            Err(error) => {
                self.search.lost(error)?;
                self.source = Source::None;
                return Ok(None);
            }
        };
        self.credit = self.credit.saturating_sub_unsigned(bytes_of_records(&response.message) as u64);
        self.continue_at(response.message.next_offset);
        Ok(Some(Some(self.service.admitted(response).await?.answer)))
    }

    /// Updates the position at which a new source continues.
    fn continue_at(&mut self, offset: i64) {
        self.search.found();
        self.open.from = Some(v1::Position { at: Some(v1::position::At::Offset(offset)) });
    }

    async fn wait_for_request(&mut self) -> Result<()> {
        tokio::select! {
            biased;
            () = &mut self.shutdown => Err(ApiError::shutting_down()),
            request = self.requests.next() => match request {
                Some(request) => self.take(request?),
                None => {
                    self.is_open = false;
                    Ok(())
                }
            },
        }
    }

    /// Reads the next records; `None` if none arrived in time.
    async fn advance(&mut self, reading: Reading) -> Result<Option<Answer<v1::ReadResponse>>> {
        let credit = usize::try_from(self.credit).unwrap_or(usize::MAX);
        let bytes_max = reading.bytes_max.min(credit);
        let read = pin!(read(&reading, bytes_max));
        let result = tokio::select! {
            biased;
            () = &mut self.shutdown => return Err(ApiError::shutting_down()),
            result = self.service.in_turn(Places::Reads, read) => result?,
        };
        if result.batches.is_empty() && result.next_offset == reading.next {
            return Ok(None);
        }
        let wanted = OffsetRange::new(reading.next, reading.until.unwrap_or(Offset::MAX));
        let result = cut(result, wanted.end)?;
        let fetched = self.service.fetched(result, self.open.form(), wanted, bytes_max).await?;
        self.credit = self.credit.saturating_sub_unsigned(fetched.bytes as u64);
        if let Source::Local(reading) = &mut self.source {
            reading.next = fetched.next_offset;
        }
        self.continue_at(fetched.next_offset.to_wire());
        Ok(Some(fetched.answer))
    }

    fn take(&mut self, request: Kind) -> Result<()> {
        let Kind::Credit(credit) = request else {
            return Err(ApiError::invalid("the read stream is already open; start a new one"));
        };
        self.credit = self.credit.saturating_add_unsigned(credit.bytes);
        let Source::Remote(remote) = &self.source else { return Ok(()) };
        match remote.requests.try_send(v1::ReadStreamRequest { kind: Some(Kind::Credit(credit)) }) {
            // When the stream has broken, its answers carry the reason.
            Ok(()) | Err(TrySendError::Closed(_)) => Ok(()),
            Err(TrySendError::Full(_)) => Err(ApiError::invalid(format!(
                "more than {CREDITS_WAITING_MAX} credit messages are pending; send fewer"
            ))),
        }
    }
}

/// Waits for the first record, for as long as a single read may wait. Then waits for more records as the client
/// requested.
async fn read(reading: &Reading, bytes_max: usize) -> Result<ReadResult> {
    let wait = Duration::from_millis(limits::READ_WAIT_MS_MAX);
    let may_follow = reading.may_follow;
    let any = ReadFrom { from: reading.next, bytes_max, bytes_min: 1, wait, may_follow };
    let bytes_min = reading.bytes_min.min(bytes_max);
    let result = reading.handle.read(any).await?;
    if result.batches.is_empty() || result.bytes >= bytes_min || reading.wait.is_zero() {
        return Ok(result);
    }
    Ok(reading.handle.read(ReadFrom { bytes_min, wait: reading.wait, ..any }).await?)
}

/// Removes the batches that begin at `end` or later. A batch that contains `end` stays whole.
fn cut(mut result: ReadResult, end: Offset) -> Result<ReadResult> {
    while result.next_offset > end
        && let Some(last) = result.batches.last()
    {
        let header = BatchHeader::read(last)?;
        if header.base_offset < end {
            break;
        }
        result.bytes -= last.len();
        result.next_offset = header.base_offset;
        result.batches.pop();
    }
    Ok(result)
}
