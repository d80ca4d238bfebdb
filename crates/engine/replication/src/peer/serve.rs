//! A link that another node dialed: its requests are handled here, and the replies go back on the urgent lane.
//!
//! Requests have no tasks of their own: they are futures of the link's task. Each is polled once when it arrives, in
//! the order of its lane, so that the requests of one Raft group reach its replica in the order in which they were
//! sent.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::frame::{Frame, Malformed};
use super::message::{self, Kind, Message};
use super::traffic::Counters;
use super::transport::{Link, Pipe};
use super::writer::{Timing, Writer};
use super::{PING_INTERVAL, SILENCE_MAX};
use crate::admission::{AdmissionError, ByteBudget, BytePermit};
use crate::clock::Clock;

/// The maximum number of requests of one lane that are handled concurrently.
const RUNNING_MAX: usize = 8 * 1024;
/// The maximum number of replies that wait for the writer.
const REPLIES_MAX: usize = 1024;
/// The timeout of a request. After it, the request is answered with a failure, so that it releases its bytes.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// A request that is being handled. It resolves to its reply or its failure.
pub(crate) type Handling = BoxFuture<'static, Result<Frame, String>>;

type Running = FuturesUnordered<BoxFuture<'static, Message>>;

/// The interface between a link and its node.
pub(crate) trait Requests: Send + Sync + 'static {
    /// Starts to handle a request of `kind`.
    fn handle(&self, kind: Kind, body: Frame) -> Handling;
    /// Notes that a frame has arrived.
    fn heard(&self);
}

/// Serves a link until it ends, and returns the reason.
pub(crate) async fn serve(
    link: Link,
    requests: Arc<dyn Requests>,
    budget: ByteBudget,
    clock: Clock,
    sent: Counters,
) -> String {
    let Link { urgent: Pipe { to_peer, from_peer }, bulk, .. } = link;
    let (replies, queue) = mpsc::channel(REPLIES_MAX);
    // The bulk lane carries no replies. Its sender is held so that the other side sees the lane end when this function
    // ends.
    let _to_peer = bulk.to_peer;
    tokio::select! {
        biased;
        reason = lane(from_peer, &*requests, None, Some(SILENCE_MAX), replies.clone()) => reason,
        reason = lane(bulk.from_peer, &*requests, Some(budget), None, replies) => reason,
        () = Writer::new(to_peer, Some(PING_INTERVAL), clock, sent).run(queue) => "it was closed".to_owned(),
    }
}

async fn lane(
    mut pipe: mpsc::Receiver<Result<Frame, String>>,
    requests: &dyn Requests,
    budget: Option<ByteBudget>,
    silence_max: Option<Duration>,
    replies: mpsc::Sender<(Message, Timing)>,
) -> String {
    let mut running = Running::new();
    // A frame that waits for room in the byte budget. Running requests continue meanwhile, because they release bytes.
    let mut waiting: Option<Frame> = None;
    loop {
        let event = tokio::select! {
            biased;
            Some(reply) = running.next(), if !running.is_empty() => Event::Done(reply),
            permit = admit(budget.as_ref(), waiting.as_ref()), if waiting.is_some() => Event::Admitted(permit),
            came = next(&mut pipe, silence_max), if waiting.is_none() && running.len() < RUNNING_MAX => {
                match came {
                    Ok(frame) => Event::Came(frame),
                    Err(reason) => return reason,
                }
            }
        };
        match event {
            Event::Done(reply) => {
                if replies.send((reply, Timing::Now)).await.is_err() {
                    return "it was closed".to_owned();
                }
            }
            Event::Came(frame) => {
                requests.heard();
                waiting = Some(frame);
            }
            Event::Admitted(Err(error)) => return error.to_string(),
            Event::Admitted(Ok(permit)) => {
                let frame = waiting.take().unwrap_or_default();
                if let Err(malformed) = begin(frame, permit, requests, &mut running) {
                    return format!("it sent a {malformed}");
                }
            }
        }
    }
}

enum Event {
    Done(Message),
    Came(Frame),
    Admitted(Result<Option<BytePermit>, AdmissionError>),
}

/// Returns the next frame of a lane, or the reason why the lane has ended.
pub(super) async fn next(
    pipe: &mut mpsc::Receiver<Result<Frame, String>>,
    silence_max: Option<Duration>,
) -> Result<Frame, String> {
    let came = match silence_max {
        None => pipe.recv().await,
        Some(within) => match timeout(within, pipe.recv()).await {
            Ok(came) => came,
            Err(_) => return Err(format!("nothing was received for {} ms", within.as_millis())),
        },
    };
    came.unwrap_or_else(|| Err("it was closed".to_owned()))
}

async fn admit(budget: Option<&ByteBudget>, frame: Option<&Frame>) -> Result<Option<BytePermit>, AdmissionError> {
    match (budget, frame) {
        (Some(budget), Some(frame)) => budget.acquire(frame.len()).await.map(Some),
        _ => Ok(None),
    }
}

/// Starts every request of a frame. They share its permit.
fn begin(
    frame: Frame,
    permit: Option<BytePermit>,
    requests: &dyn Requests,
    running: &mut Running,
) -> Result<(), Malformed> {
    let permit = Arc::new(permit);
    for message in message::messages(frame) {
        let Message { id, kind, body } = message?;
        match kind {
            Kind::Ping => continue,
            Kind::Raft | Kind::Control | Kind::Path => {}
            Kind::Reply | Kind::Failure => return Err(Malformed { what: "reply where requests belong" }),
        }
        let (handling, permit) = (requests.handle(kind, body), Arc::clone(&permit));
        let mut answering = Box::pin(async move {
            let _permit = permit;
            match timeout(REQUEST_TIMEOUT, handling).await {
                Ok(Ok(body)) => Message { id, kind: Kind::Reply, body },
                Ok(Err(reason)) => failure(id, reason),
                Err(_) => failure(id, format!("not answered within {} s", REQUEST_TIMEOUT.as_secs())),
            }
        });
        // In the order of arrival: a replica receives its requests when they are first polled.
        match (&mut answering).now_or_never() {
            Some(reply) => running.push(Box::pin(std::future::ready(reply))),
            None => running.push(answering),
        }
    }
    Ok(())
}

fn failure(id: u64, reason: String) -> Message {
    Message { id, kind: Kind::Failure, body: bytes::Bytes::from(reason).into() }
}
