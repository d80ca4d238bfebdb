//! The life of a connection, from its first bytes to its end.
//!
//! Invariant: however a connection ends, the complete messages and the acks that were read from it take effect, unless
//! their channel has failed before them.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_amqp_wire::amqp10::Performative;
use highwater_amqp_wire::{Code, Exception, Frame, FrameKind, Method, Output};
use highwater_net::WriteHalf;
use highwater_runtime::Seldom;
use highwater_runtime::admission::AdmissionError;
use highwater_runtime::shutdown::Shutdown;
use highwater_service::front::Connection;
use highwater_service::messaging::Blocking;
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::amqp10;
use crate::dispatch::Dispatcher;
use crate::front::Amqp;
use crate::handshake::{Handshake, Opened, Version, agree_on_protocol, within};
use crate::input::Input;
use crate::limits::{FRAME_BYTES_MAX, HANDSHAKE_TIMEOUT};
use crate::outbox::Outbox;
use crate::shared::Shared;

/// How long the node waits for a client to take notice that it closes the connection.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The reason why a connection ends.
pub(crate) enum End {
    /// The client has asked to close the connection.
    Requested,
    /// The node closes the connection, and tells the client why.
    Failed(Exception),
    /// The same for a refused login of a client that has not asked to be told.
    Unannounced(Exception),
    /// The client is gone.
    Broken(io::Error),
}

impl From<Exception> for End {
    fn from(exception: Exception) -> Self {
        Self::Failed(exception)
    }
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        Self::Broken(error)
    }
}

/// Returns the error for a closed budget. Nothing asks a budget for more than its total.
pub(crate) fn not_admitted(error: AdmissionError) -> Exception {
    Exception::new(Code::ConnectionForced, error.to_string())
}

/// The interval of heartbeats for a client that wants none, while it is blocked.
const BLOCKED_HEARTBEAT: Duration = Duration::from_secs(20);

fn shutdown() -> Exception {
    Exception::new(Code::ConnectionForced, "broker forced connection closure with reason 'shutdown'")
}

/// Both directions of a connection.
struct Socket {
    version: Version,
    input: Input,
    outbox: Arc<Outbox>,
    writer: JoinSet<WriteHalf>,
}

/// Serves a connection until one side ends it.
pub(crate) async fn serve(front: Arc<Amqp>, connection: Connection) {
    let Connection { mut stream, peer, local: local_address, guest, closing, .. } = connection;
    let version = match opening(&closing, within(HANDSHAKE_TIMEOUT, agree_on_protocol(&mut stream))).await {
        Ok(version) => version,
        Err(end) => return front.log(peer, &end),
    };
    let (is_encrypted, has_certificate) = (stream.is_encrypted(), stream.has_certificate());
    let (receiving, sending) = stream.into_split();
    let mut socket = Socket { version, input: Input::new(receiving), outbox: Arc::default(), writer: JoinSet::new() };
    socket.writer.spawn(Arc::clone(&socket.outbox).write_to(sending));

    let (input, outbox) = (&mut socket.input, &socket.outbox);
    let handshake =
        Handshake { input, outbox, guest: &guest, address: peer, local_address, is_encrypted, has_certificate };
    // On the heap, so that an open connection does not keep the memory of its handshake.
    let handshake: BoxFuture<'_, _> = match version {
        Version::Amqp091 => Box::pin(within(HANDSHAKE_TIMEOUT, handshake.run())),
        Version::Amqp10 { has_sasl } => Box::pin(handshake.run_amqp10(has_sasl)),
    };
    let Opened { terms, session, connection } = match opening(&closing, handshake).await {
        Ok(opened) => opened,
        Err(end) => {
            front.log(peer, &end);
            return socket.close(&end, CLOSE_TIMEOUT).await;
        }
    };
    let _heart = socket.start_heartbeats(terms.own_heartbeat, connection.blocking());

    let (failures, mut failure) = mpsc::channel(1);
    let (ended, stopping) = (Seldom::new(connection.ended()), Seldom::new(closing.requested()));
    let shared =
        Shared::new(Arc::clone(&front), terms, session, Arc::clone(&socket.outbox), connection.blocking(), failures);
    let mut dispatcher = Dispatcher::new(Arc::new(shared), connection, guest);
    let end = tokio::select! {
        biased;
        () = stopping => End::Failed(shutdown()),
        refusal = ended => End::Failed(refusal.into()),
        Some(exception) = failure.recv() => End::Failed(exception),
        Err(end) = dispatcher.run(&mut socket.input, version) => end,
    };
    front.log(peer, &end);
    socket.outbox.end();
    let mut finishing = pin!(dispatcher.finish());
    if matches!(end, End::Requested) {
        // The answer tells the client that its messages are stored, and that its exclusive queues are gone.
        finishing.await;
        socket.close(&failure.try_recv().map_or(end, End::Failed), front.client_timeout).await;
    } else if timeout(CLOSE_TIMEOUT, &mut finishing).await.is_ok() {
        socket.close(&end, CLOSE_TIMEOUT).await;
    } else {
        // The client should not wait any longer before it turns to another node.
        tokio::join!(socket.close(&end, CLOSE_TIMEOUT), finishing);
    }
}

/// Runs a step of the handshake, unless the node stops.
async fn opening<T>(closing: &Shutdown, step: impl Future<Output = Result<T, End>>) -> Result<T, End> {
    tokio::select! {
        result = step => result,
        () = closing.requested() => Err(shutdown().into()),
    }
}

impl Socket {
    /// Returns their task, which ends when it is dropped.
    fn start_heartbeats(&self, agreed: Option<Duration>, blocking: Blocking) -> JoinSet<()> {
        // The node may have stopped reading from a blocked client. Then only a failed write shows that it has left.
        let is_wanted = move || agreed.is_some() || blocking.reason().is_some();
        let heartbeat = match self.version {
            Version::Amqp091 => Output::heartbeat,
            Version::Amqp10 { .. } => Output::empty_frame,
        };
        let mut task = JoinSet::new();
        task.spawn(Arc::clone(&self.outbox).beat(agreed.unwrap_or(BLOCKED_HEARTBEAT), heartbeat, is_wanted));
        task
    }

    /// Sends the remaining frames and the last one, as far as the client takes them within `patience`.
    async fn close(mut self, end: &End, patience: Duration) {
        self.outbox.seal(|frames| match (self.version, end) {
            (_, End::Unannounced(_) | End::Broken(_)) => {}
            (Version::Amqp091, End::Requested) => frames.method(0, &Method::ConnectionCloseOk),
            (Version::Amqp091, End::Failed(exception)) => frames.method(0, &exception.close_connection()),
            (Version::Amqp10 { .. }, End::Requested) => frames.performative(0, &Performative::Close(None)),
            (Version::Amqp10 { .. }, End::Failed(exception)) => frames.performative(0, &amqp10::close_with(exception)),
        });
        let take_close = match self.version {
            Version::Amqp091 => take_close,
            Version::Amqp10 { .. } => amqp10::take_close,
        };
        let closing = async {
            if matches!(end, End::Failed(_)) {
                self.input.until_closed(take_close).await;
            }
            if let Some(Ok(mut stream)) = self.writer.join_next().await {
                // Some clients report an error if the socket is closed before they have handled the answer.
                if matches!(end, End::Requested) {
                    let _in_time = timeout(CLOSE_TIMEOUT, self.input.until_closed(take_close)).await;
                }
                let _closed = stream.shutdown().await;
            }
        };
        let _in_time = timeout(patience, closing).await;
    }
}

/// Takes a frame of AMQP 0-9-1, and returns whether it closes the connection.
fn take_close(rest: &mut &[u8]) -> Result<Option<bool>, Exception> {
    Ok(Frame::take(rest, FRAME_BYTES_MAX)?.map(|frame| {
        let is_close =
            || matches!(Method::decode(frame.payload), Ok(Method::ConnectionCloseOk | Method::ConnectionClose { .. }));
        frame.kind == FrameKind::Method && frame.channel == 0 && is_close()
    }))
}
