//! A connection: takes requests and sends answers, in the order of the requests.
//!
//! Owns: the limit on requests in flight, and closing the connection of a client that does not read its answers.
//!
//! A request is accepted only after the one before it, so the requests of a client take effect in order. For a
//! `Produce` request, accepting means handing its batches to their partitions; the answer follows later, so many of
//! them can be in flight. Every other request is answered before the next is accepted.
//!
//! Never: accepts more requests while the answers to [`REQUESTS_MAX`] requests are unsent. A waiting fetch or join
//! blocks only its own connection.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use highwater_net::WriteHalf;
use highwater_runtime::Seldom;
use highwater_runtime::shutdown::Shutdown;
use highwater_service::front::Connection;
use highwater_service::{Origin, RequestHead};
use smallvec::SmallVec;
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::api::Api;
use super::call::{BadRequest, Call, ConnectionInfo, Outcome, Pending};
use super::context::Context;
use super::dispatch::Sessions;
use super::frame::{Frame, FrameError, Frames};
use super::front::Kafka;
use super::sasl::Sasl;
use super::{api_versions, dispatch, metadata};

/// The maximum number of requests in flight on one connection.
const REQUESTS_MAX: usize = 32;
/// The connection is closed when the client reads nothing of its answers for this long.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// The time that a new connection to an isolated node has to log in and ask for the other nodes.
const DIRECTIONS_TIME: Duration = Duration::from_secs(1);
/// The maximum number of pieces per system call.
const SLICES_MAX: usize = 64;

/// Resolves to an accepted request; `None` ends the connection.
type Accepting<'a> = Pin<Box<dyn Future<Output = Result<Option<Pending>, BadRequest>> + Send + 'a>>;

/// Serves a connection until one side ends it.
pub(super) async fn serve(front: Arc<Kafka>, connection: Connection) {
    let Connection { stream, peer: Some(peer), guest, closing, .. } = connection else { return };
    let (receiving, sending) = stream.into_split();
    let (answers, pending) = mpsc::channel(REQUESTS_MAX);
    let frames = Frames::new(receiving);
    let info = ConnectionInfo { peer, listener: guest.listener() };
    let turned_away = guest.turned_away();
    let turned_away = Seldom::new(async move {
        sleep(DIRECTIONS_TIME).await;
        turned_away.await;
    });
    let mut accepting = pin!(accept_requests(frames, info, Sasl::new(guest), front, closing, answers));
    let mut answering = pin!(answer(sending, pending));
    let served = async {
        tokio::select! {
            ended = &mut answering => ended,
            // Requests in flight are still answered.
            () = &mut accepting => answering.await,
        }
    };
    let ended = tokio::select! {
        biased;
        // Clients keep asking a node for metadata as long as it answers, whatever the answer is.
        () = turned_away => Err(io::Error::other("this node is cut off from its cluster")),
        ended = served => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%peer, %error, "a Kafka connection broke");
    }
}

async fn accept_requests(
    mut frames: Frames,
    info: ConnectionInfo,
    mut sasl: Sasl,
    front: Arc<Kafka>,
    closing: Shutdown,
    answers: mpsc::Sender<Pending>,
) {
    let (peer, mut closing) = (info.peer, Seldom::new(closing.requested()));
    let mut sessions = Sessions::default();
    loop {
        if let Some(session) = sasl.session() {
            tokio::select! {
                biased;
                () = session.throttled() => {}
                () = &mut closing => return,
            }
        }
        frames.set_login(sasl.session(), sasl.expects_bare_message());
        let frame = tokio::select! {
            frame = frames.next() => frame,
            () = &mut closing => return,
            never = sessions.fetch.expire() => match never {},
            () = sessions.stalls.silent_after_adding_offsets() => {
                return tracing::debug!(%peer, "closed a Kafka connection whose producer may be waiting for a coordinator");
            }
            () = sasl.ended() => {
                return tracing::debug!(%peer, "closed a Kafka connection whose login is no longer valid");
            }
        };
        let frame = match frame {
            Ok(Some(frame)) => frame,
            Ok(None) => return,
            Err(error) => return log_frame_error(&error, peer, &front),
        };
        let Ok(place) = answers.reserve().await else { return };
        // On the heap, so that an idle connection uses little memory.
        let accepting: Accepting<'_> = Box::pin(accept(frame, &info, &mut sasl, &mut sessions, &front));
        match accepting.await {
            Ok(Some(pending)) => place.send(pending),
            Ok(None) => return,
            Err(error) => return log_bad_request(error, &info, &front),
        }
    }
}

async fn accept(
    frame: Frame,
    info: &ConnectionInfo,
    sasl: &mut Sasl,
    sessions: &mut Sessions,
    front: &Arc<Kafka>,
) -> Result<Option<Pending>, BadRequest> {
    if sasl.expects_bare_message() {
        return Ok(sasl.authenticate_bare(&frame.bytes, info.peer).await.map(Pending::Ready));
    }
    let call = Call::read(frame.bytes, frame.omitted, info)?;
    let envelope = call.envelope();
    let body = match (call.api, sasl.session()) {
        (Api::SaslHandshake, _) => sasl.handshake(call)?,
        (Api::SaslAuthenticate, _) => {
            let Some(body) = sasl.authenticate(call).await? else { return Ok(None) };
            body
        }
        (_, Some(session)) => {
            let client_id = call.client_id.as_deref().unwrap_or_default();
            let head = RequestHead { origin: Origin::LeaderAwareClient, client_id, ..RequestHead::default() };
            let Ok(client) = session.request(head).await else { return Ok(None) };
            if call.api != Api::ApiVersions {
                let context = Context { client, front: Arc::clone(front) };
                if context.client.is_turned_away() {
                    let body = if call.api == Api::Metadata {
                        Box::pin(metadata::directions(call, &context)).await?
                    } else {
                        None
                    };
                    return Ok(body.map(|body| Pending::Ready(envelope.seal(body))));
                }
                let pending = dispatch::accept(call, frame.permit, &context, sessions).await?;
                // Kafka has no code for a login that ends during a request, and clients take a denial for final.
                return Ok(Some(pending).filter(|_| !context.client.has_lost_login()));
            }
            api_versions::answer(call, sasl.guest())?
        }
        (Api::ApiVersions, None) => api_versions::answer(call, sasl.guest())?,
        (_, None) => {
            if front.logged.logins.is_first(info.peer.ip()) {
                tracing::warn!(peer = %info.peer, "closed a Kafka connection without a login, which this cluster needs: \
                    set security.protocol to SASL_SSL or SASL_PLAINTEXT (this is logged once for each address)");
            }
            return Ok(None);
        }
    };
    Ok(Some(Pending::Ready(envelope.seal(body))))
}

/// Logs a rejected frame. Requests that are too large cause one warning per client address.
fn log_frame_error(error: &FrameError, peer: SocketAddr, front: &Kafka) {
    match error {
        FrameError::TooLarge { .. } if front.logged.addresses.is_first(peer.ip()) => {
            tracing::warn!(%peer, %error, "closed a Kafka connection; repeats from this address are not logged");
        }
        _ => tracing::debug!(%peer, %error, "closed a Kafka connection"),
    }
}

/// Logs an invalid request. A version that is not served causes one warning, which tells the operator why a client does
/// not work; random data causes none.
fn log_bad_request(error: BadRequest, info: &ConnectionInfo, front: &Kafka) {
    let known = match error {
        BadRequest::NotServed { key, version } => Api::from_key(key).map(|api| (api, version)),
        BadRequest::Malformed(_) => None,
    };
    match known {
        Some((api, version)) if front.logged.versions.is_first((api.key(), version)) => {
            let (first, last) = api.versions();
            tracing::warn!(peer = %info.peer, "closed a Kafka connection that uses {} in version {version}; only \
                versions {first} to {last} are supported; use a newer client (this is logged once)", api.name());
        }
        _ => tracing::debug!(peer = %info.peer, %error, "closed a Kafka connection"),
    }
}

/// Sends answers until there are no more requests.
async fn answer(mut sending: WriteHalf, mut pending: mpsc::Receiver<Pending>) -> io::Result<()> {
    while let Some(pending) = pending.recv().await {
        let outcome = match pending {
            Pending::Ready(outcome) => outcome,
            Pending::Later(answer) => answer.await,
        };
        match outcome {
            Outcome::Answer(pieces) => send(&mut sending, pieces.into()).await?,
            Outcome::Nothing => {}
            Outcome::Close => break,
        }
    }
    Ok(())
}

/// Sends the pieces without copying, many per system call.
async fn send(sending: &mut WriteHalf, mut pieces: VecDeque<Bytes>) -> io::Result<()> {
    while !pieces.is_empty() {
        let slices: SmallVec<[IoSlice<'_>; 1]> =
            pieces.iter().take(SLICES_MAX).map(|piece| IoSlice::new(piece)).collect();
        let written = timeout(SEND_TIMEOUT, sending.write_vectored(&slices)).await;
        drop(slices);
        let Ok(written) = written else {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the client is not reading its responses"));
        };
        let mut written = written?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        while let Some(first) = pieces.front_mut() {
            if written < first.len() {
                first.advance(written);
                break;
            }
            written -= first.len();
            pieces.pop_front();
        }
    }
    // An encrypted stream may still hold the last bytes.
    sending.flush().await
}
