//! A link that this node dialed: requests go out on it, replies come back.
//!
//! Invariants: every accepted request is answered once, at the latest with an error when the link ends. The requests of
//! the bulk lane that are sent or queued never exceed its byte budget.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use highwater_proto::internal::v1::{ControlRequest, ControlResponse};
use prost::Message as _;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::error::PeerError;
use super::frame::{Frame, Malformed};
use super::message::{self, Kind, Message};
use super::traffic::Counters;
use super::transport::{Lane, Link, Pipe};
use super::writer::{Timing, Writer};
use super::{PING_INTERVAL, SILENCE_MAX};
use crate::admission::{ByteBudget, BytePermit};
use crate::clock::Clock;
use crate::sync::lock;

/// The maximum number of bytes of unanswered requests on the bulk lane of one link.
const BULK_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The maximum number of messages that wait for a lane's writer.
const QUEUE_MAX: usize = 512;

/// The time that a control request waits for its answer.
pub(super) const ASK_TIMEOUT: Duration = Duration::from_secs(10);

/// The sending end of a link. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(crate) struct LinkHandle {
    address: Arc<str>,
    urgent: mpsc::Sender<(Message, Timing)>,
    bulk: mpsc::Sender<(Message, Timing)>,
    budget: ByteBudget,
    pending: Arc<Pending>,
}

/// The pending answer to a request.
#[derive(Debug)]
pub(crate) struct Answer {
    address: Arc<str>,
    reply: oneshot::Receiver<Result<Frame, PeerError>>,
}

impl Answer {
    pub(crate) async fn get(&mut self) -> Result<Frame, PeerError> {
        std::future::poll_fn(|cx| self.poll_get(cx)).await
    }

    pub(crate) fn poll_get(&mut self, cx: &mut Context<'_>) -> Poll<Result<Frame, PeerError>> {
        Pin::new(&mut self.reply)
            .poll(cx)
            .map(|reply| reply.unwrap_or_else(|_| Err(PeerError::lost(&self.address, "it was closed"))))
    }

    /// Returns the answer, if it has arrived.
    pub(crate) fn try_get(&mut self) -> Option<Result<Frame, PeerError>> {
        self.reply.try_recv().ok()
    }
}

impl LinkHandle {
    /// Sends a request. The requests of one task keep their order. Waits only for room.
    pub(crate) async fn send(&self, lane: Lane, timing: Timing, kind: Kind, body: Frame) -> Result<Answer, PeerError> {
        let bytes = body.len() + message::HEADER_BYTES;
        let (queue, permit) = match lane {
            Lane::Urgent => (&self.urgent, None),
            Lane::Bulk if bytes > self.budget.total() => {
                return Err(PeerError::TooLarge { bytes, bytes_max: self.budget.total() });
            }
            Lane::Bulk => (&self.bulk, Some(self.budget.acquire(bytes).await.map_err(|_| self.gone())?)),
        };
        // Nothing is awaited after this, so a caller that gives up leaves no request behind that is never answered.
        let place = queue.reserve().await.map_err(|_| self.gone())?;
        let (answered, reply) = oneshot::channel();
        let id = self.pending.add(Waiting { answered, _permit: permit }).ok_or_else(|| self.gone())?;
        place.send((Message { id, kind, body }, timing));
        Ok(Answer { address: Arc::clone(&self.address), reply })
    }

    /// Sends a control request, and waits for its answer.
    pub(super) async fn ask(&self, request: ControlRequest) -> Result<ControlResponse, PeerError> {
        let body = Bytes::from(request.encode_to_vec());
        let mut answer = self.send(Lane::Urgent, Timing::Now, Kind::Control, body.into()).await?;
        let address = self.address.to_string();
        let Ok(reply) = timeout(ASK_TIMEOUT, answer.get()).await else { return Err(PeerError::TimedOut { address }) };
        ControlResponse::decode(reply?.into_bytes())
            .map_err(|_| PeerError::Malformed { address, malformed: Malformed { what: "control response" } })
    }

    fn gone(&self) -> PeerError {
        PeerError::unreachable(&self.address, "the connection was just lost")
    }
}

#[derive(Debug)]
struct Waiting {
    answered: oneshot::Sender<Result<Frame, PeerError>>,
    _permit: Option<BytePermit>,
}

/// The requests that are not answered yet; `None` once the link has ended.
#[derive(Debug)]
struct Pending {
    next: AtomicU64,
    waiting: Mutex<Option<BTreeMap<u64, Waiting>>>,
}

impl Pending {
    fn new() -> Self {
        Self { next: AtomicU64::new(1), waiting: Mutex::new(Some(BTreeMap::new())) }
    }

    fn with<T>(&self, act: impl FnOnce(&mut Option<BTreeMap<u64, Waiting>>) -> T) -> T {
        act(&mut lock(&self.waiting))
    }

    fn add(&self, waiting: Waiting) -> Option<u64> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        self.with(|all| all.as_mut().map(|all| all.insert(id, waiting)).map(|_| id))
    }

    fn take(&self, id: u64) -> Option<Waiting> {
        self.with(|all| all.as_mut().and_then(|all| all.remove(&id)))
    }

    fn end(&self, error: &PeerError) {
        for waiting in self.with(Option::take).unwrap_or_default().into_values() {
            // The caller may have stopped waiting.
            let _ = waiting.answered.send(Err(error.clone()));
        }
    }
}

/// Splits a dialed link into a handle that sends requests, and a future that has to run as long as the link lasts. The
/// future resolves to the reason why the link ended. `on_heard` is called for every received frame.
pub(crate) fn start(
    link: Link,
    address: &str,
    clock: Clock,
    sent: Counters,
    on_heard: impl Fn() + Send + 'static,
) -> (LinkHandle, impl Future<Output = String> + Send + 'static) {
    let (urgent, urgent_queue) = mpsc::channel(QUEUE_MAX);
    let (bulk, bulk_queue) = mpsc::channel(QUEUE_MAX);
    let pending = Arc::new(Pending::new());
    let budget = ByteBudget::new(BULK_BYTES_MAX);
    let handle = LinkHandle { address: address.into(), urgent, bulk, budget, pending };
    let own = handle.clone();
    let run = async move {
        // The clones of the handle do not keep the link open: it ends with this future.
        let Link { urgent: Pipe { to_peer, from_peer }, bulk: bulk_pipe, .. } = link;
        let urgent_writer = Writer::new(to_peer, Some(PING_INTERVAL), clock.clone(), sent.clone());
        let bulk_writer = Writer::new(bulk_pipe.to_peer, None, clock, sent);
        let reason = tokio::select! {
            biased;
            reason = read(from_peer, &own.pending, &own.address, on_heard) => reason,
            reason = ended(bulk_pipe.from_peer) => reason,
            () = urgent_writer.run(urgent_queue) => "it was closed".to_owned(),
            () = bulk_writer.run(bulk_queue) => "it was closed".to_owned(),
        };
        own.budget.close();
        own.pending.end(&PeerError::lost(&own.address, reason.as_str()));
        reason
    };
    (handle, run)
}

async fn read(
    mut pipe: mpsc::Receiver<Result<Frame, String>>,
    pending: &Pending,
    address: &str,
    on_heard: impl Fn(),
) -> String {
    loop {
        let frame = match timeout(SILENCE_MAX, pipe.recv()).await {
            Err(_) => return format!("nothing was received for {} ms", SILENCE_MAX.as_millis()),
            Ok(None) => return "it was closed".to_owned(),
            Ok(Some(Err(reason))) => return reason,
            Ok(Some(Ok(frame))) => frame,
        };
        on_heard();
        for message in message::messages(frame) {
            let message = match message {
                Ok(message) => message,
                Err(malformed) => return format!("it sent a {malformed}"),
            };
            let reply = match message.kind {
                Kind::Ping => continue,
                Kind::Reply => Ok(message.body),
                Kind::Failure => Err(PeerError::Answered { address: address.to_owned(), reason: text(message.body) }),
                Kind::Raft | Kind::Control | Kind::Path => return "it sent a request where replies belong".to_owned(),
            };
            if let Some(waiting) = pending.take(message.id) {
                // The caller may have stopped waiting.
                let _ = waiting.answered.send(reply);
            }
        }
    }
}

/// Returns a text from another node, shortened to fit into a message.
fn text(body: Frame) -> String {
    String::from_utf8_lossy(&body.into_bytes()).chars().take(1_000).collect()
}

/// Waits for the end of a pipe on which nothing may arrive.
async fn ended(mut pipe: mpsc::Receiver<Result<Frame, String>>) -> String {
    match pipe.recv().await {
        None => "it was closed".to_owned(),
        Some(Err(reason)) => reason,
        Some(Ok(_)) => "it sent something on the bulk lane, where only requests go".to_owned(),
    }
}
