//! Reads requests from a socket, one after the other.
//!
//! Owns: the frame, which is a length followed by that many bytes, its limits, and the time that a client may take to
//! send it.
//!
//! Invariants: memory is acquired from a budget before a request is read, and allocated as bytes arrive, not as the
//! length promises. An impossible length ends the connection, because the rest of the stream cannot be interpreted. If
//! a Produce request is larger than its share of the budget, the batches that fit are kept
//! ([`oversized`](super::oversized)).

use std::io;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use highwater_net::ReadHalf;
use highwater_runtime::admission::{AdmissionError, ByteBudget, BytePermit, Holder};
use highwater_service::{Budget, Session};
use highwater_types::limits;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::time::timeout;

use super::api::Api;
use super::oversized::{PartialRequest, SHAPE_BYTES_MAX, read_oversized};
use super::wire::Omitted;

/// The maximum size of a request (Kafka's `socket.request.max.bytes`).
pub(super) const REQUEST_BYTES_MAX: usize = 100 << 20;
/// The maximum size of a request before the connection has logged in.
const LOGIN_BYTES_MAX: usize = 64 << 10;
/// The memory that a request with records may always use, however small the budget is: enough for the largest batch
/// with the fields before and after it.
const DATA_BYTES: usize = limits::BATCH_BYTES_MAX + 2 * SHAPE_BYTES_MAX;
/// A request with records may use one part in this many of a larger budget.
const DATA_SHARE: usize = 4;
/// The maximum size of a request without records: more than twice the size of the largest group's assignments.
const CONTROL_BYTES_MAX: usize = 8 << 20;
/// A decoded request needs this many times its size in memory.
const CONTROL_COST: usize = 4;
/// The size of an API key, a version and a correlation id: no request is shorter.
const FRAME_BYTES_MIN: usize = 8;
/// The initial buffer size beyond that of recent requests; the buffer grows as bytes arrive.
const FIRST_BYTES: usize = 128 << 10;
/// An idle connection is closed after this time (Kafka's `connections.max.idle.ms`).
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The longest pause that a client may make within a request.
pub(super) const PAUSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for a whole request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// A request up to this size takes one system call instead of three. The rest of a larger one is not copied.
const READ_AHEAD_BYTES: usize = 2048;
const LENGTH_BYTES: usize = 4;
/// The length and the API key, which selects the budget for the rest.
const HEAD_BYTES: usize = 6;

/// The memory budgets for the requests of a connection, with and without records.
#[derive(Debug)]
struct Budgets {
    /// `None` before the login.
    holder: Option<Option<Holder>>,
    produce: ByteBudget,
    control: ByteBudget,
    /// The part of the node's budget that one request with records may use.
    request_bytes: usize,
}

impl Budgets {
    fn of(session: Option<&Session>) -> Self {
        // A stranger takes nothing from users. The limit on connections without a login bounds its memory.
        let own = || ByteBudget::new(LOGIN_BYTES_MAX * CONTROL_COST);
        let [produce, control] = [Budget::ProduceRequests, Budget::KafkaRequests]
            .map(|budget| session.map_or_else(own, |session| session.budget(budget)));
        let request_bytes = produce.share_of(None).total() / DATA_SHARE;
        Self { request_bytes, holder: session.map(|session| session.holder().cloned()), produce, control }
    }
}

/// A complete request, without its length.
#[derive(Debug)]
pub(super) struct Frame {
    pub(super) bytes: Bytes,
    /// The parts that were too large to keep.
    pub(super) omitted: Vec<Omitted>,
    /// The permit for the request's memory.
    pub(super) permit: BytePermit,
}

/// The reason why a connection is closed while a request is read.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    /// The connection broke.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The client closed the connection within a request.
    #[error("the client disconnected in the middle of a request")]
    Cut,
    #[error("invalid request length {0}")]
    Length(i32),
    /// The request is above the size limit.
    #[error("a request of {bytes} bytes exceeds the limit of {limit} bytes")]
    TooLarge {
        /// The size of the request.
        bytes: usize,
        limit: usize,
    },
    #[error("the client stopped sending in the middle of a request")]
    Silent,
    /// The node is stopping.
    #[error(transparent)]
    Admission(#[from] AdmissionError),
}

/// The receiving half of a connection.
#[derive(Debug)]
pub(super) struct Frames {
    stream: BufReader<ReadHalf>,
    budgets: Budgets,
    /// The smallest frame at the moment.
    bytes_min: usize,
    /// The largest request at the moment.
    bytes_max: usize,
    /// About the size of the largest recent request. The next one may be as large, and a buffer that grows is copied.
    recent_bytes: usize,
}

impl Frames {
    pub(super) fn new(stream: ReadHalf) -> Self {
        let (stream, budgets) = (BufReader::with_capacity(READ_AHEAD_BYTES, stream), Budgets::of(None));
        Self { stream, budgets, bytes_min: FRAME_BYTES_MIN, bytes_max: REQUEST_BYTES_MAX, recent_bytes: 0 }
    }

    /// Limits the size of the next requests: before a login, nobody needs much. `is_bare` says that the next frame is a
    /// SASL message, which has no header.
    pub(super) fn set_login(&mut self, session: Option<&Session>, is_bare: bool) {
        if self.budgets.holder.as_ref().map(Option::as_ref) != session.map(Session::holder) {
            self.budgets = Budgets::of(session);
        }
        self.bytes_min = if is_bare { HEAD_BYTES - LENGTH_BYTES } else { FRAME_BYTES_MIN };
        self.bytes_max = if session.is_some() && !is_bare { REQUEST_BYTES_MAX } else { LOGIN_BYTES_MAX };
    }

    /// Returns the next request; `None` when the client has disconnected or was idle for too long.
    pub(super) async fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        let mut head = [0; HEAD_BYTES];
        let Ok(first) = timeout(IDLE_TIMEOUT, self.stream.read(&mut head)).await else { return Ok(None) };
        match first? {
            0 => Ok(None),
            filled => {
                let rest = timeout(REQUEST_TIMEOUT, self.rest(head, filled)).await;
                rest.unwrap_or(Err(FrameError::Silent)).map(Some)
            }
        }
    }

    async fn rest(&mut self, mut head: [u8; HEAD_BYTES], mut filled: usize) -> Result<Frame, FrameError> {
        while filled < LENGTH_BYTES {
            filled += self.more(head.get_mut(filled..).unwrap_or_default()).await?;
        }
        let [l0, l1, l2, l3, ..] = head;
        let length = i32::from_be_bytes([l0, l1, l2, l3]);
        check(length, self.bytes_min, self.bytes_max)?;
        while filled < HEAD_BYTES {
            filled += self.more(head.get_mut(filled..).unwrap_or_default()).await?;
        }
        let [.., k0, k1] = head;
        let is_data = i16::from_be_bytes([k0, k1]) == Api::Produce.key();
        let length = check(length, self.bytes_min, if is_data { REQUEST_BYTES_MAX } else { CONTROL_BYTES_MAX })?;
        let share = DATA_BYTES.max(self.budgets.request_bytes);
        if is_data && length > share {
            let mut permit = self.budgets.produce.acquire(share).await?;
            let PartialRequest { bytes, omitted } = read_oversized(&mut self.stream, &[k0, k1], length, share).await?;
            permit.shrink_to(bytes.len());
            return Ok(Frame { bytes: bytes.freeze(), omitted, permit });
        }
        let permit = match is_data {
            true => self.budgets.produce.acquire(length).await?,
            false => self.budgets.control.acquire(length * CONTROL_COST).await?,
        };
        let mut buffer = BytesMut::with_capacity(length.min(FIRST_BYTES + self.recent_bytes));
        self.recent_bytes = length.max(self.recent_bytes - self.recent_bytes / 16);
        buffer.put_slice(&[k0, k1]);
        self.gather(&mut buffer, length).await?;
        Ok(Frame { bytes: buffer.freeze(), omitted: Vec::new(), permit })
    }

    async fn gather(&mut self, buffer: &mut BytesMut, length: usize) -> Result<(), FrameError> {
        while buffer.len() < length {
            let missing = length - buffer.len();
            if buffer.len() == buffer.capacity() {
                buffer.reserve(missing.min(buffer.len()));
            }
            let mut place = buffer.limit(missing);
            match timeout(PAUSE_TIMEOUT, self.stream.read_buf(&mut place)).await {
                Ok(Ok(0)) => return Err(FrameError::Cut),
                Ok(Ok(_)) => {}
                Ok(Err(error)) => return Err(error.into()),
                Err(_) => return Err(FrameError::Silent),
            }
        }
        Ok(())
    }

    async fn more(&mut self, place: &mut [u8]) -> Result<usize, FrameError> {
        match timeout(PAUSE_TIMEOUT, self.stream.read(place)).await {
            Ok(Ok(0)) => Err(FrameError::Cut),
            Ok(read) => Ok(read?),
            Err(_) => Err(FrameError::Silent),
        }
    }
}

fn check(length: i32, bytes_min: usize, bytes_max: usize) -> Result<usize, FrameError> {
    match usize::try_from(length) {
        Ok(bytes) if bytes > bytes_max => Err(FrameError::TooLarge { bytes, limit: bytes_max }),
        Ok(bytes) if bytes >= bytes_min => Ok(bytes),
        _ => Err(FrameError::Length(length)),
    }
}
