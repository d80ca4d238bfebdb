//! A connection, encrypted or not.

use std::fmt;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::{client, server};

use crate::certificate::Certificate;
use crate::gate::Gate;
use crate::subject;
use crate::turns::Turns;

/// A connection, encrypted or not.
#[derive(Debug)]
pub struct Stream {
    inner: Either<TcpStream, Box<dyn Duplex>>,
    turns: Turns,
    traffic: Arc<Traffic>,
    gate: Option<Gate>,
    is_encrypted: bool,
    has_certificate: bool,
    certificate_name: Option<Arc<str>>,
}

/// The bytes that have passed a connection, without those of its encryption.
#[derive(Debug, Default)]
pub struct Traffic {
    received: AtomicU64,
    sent: AtomicU64,
}

impl Traffic {
    /// Returns the bytes that were received, and those that were sent.
    pub fn totals(&self) -> (u64, u64) {
        (self.received.load(Ordering::Relaxed), self.sent.load(Ordering::Relaxed))
    }
}

/// The receiving half of a connection.
#[derive(Debug)]
pub struct ReadHalf(Either<OwnedReadHalf, tokio::io::ReadHalf<Box<dyn Duplex>>>, Arc<Traffic>, Option<Gate>);

/// The sending half of a connection.
#[derive(Debug)]
pub struct WriteHalf(Either<OwnedWriteHalf, tokio::io::WriteHalf<Box<dyn Duplex>>>, Turns, Arc<Traffic>);

trait Duplex: AsyncRead + AsyncWrite + fmt::Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + fmt::Debug + Send + Sync + Unpin> Duplex for T {}

/// Plain TCP has a case of its own, because its halves need no lock.
#[derive(Debug)]
enum Either<P, T> {
    Plain(P),
    Other(T),
}

impl Stream {
    pub(crate) fn plain(stream: TcpStream) -> Self {
        Self::new(Either::Plain(stream))
    }

    /// Returns a connection to a socket in the file system.
    pub fn local(stream: UnixStream) -> Self {
        Self::new(Either::Other(Box::new(stream)))
    }

    /// Returns a connection whose bytes another part of this process carries.
    pub fn tunnel(stream: DuplexStream) -> Self {
        Self::new(Either::Other(Box::new(stream)))
    }

    fn new(inner: Either<TcpStream, Box<dyn Duplex>>) -> Self {
        let (turns, traffic) = Default::default();
        Self { inner, turns, traffic, gate: None, is_encrypted: false, has_certificate: false, certificate_name: None }
    }

    pub(crate) fn accepted(stream: server::TlsStream<TcpStream>) -> Self {
        let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        let certificate_name = certificate
            .and_then(|certificate| Certificate::parse(certificate).ok())
            .map(|parsed| subject::text_of(&parsed.0.subject).into());
        let has_certificate = certificate.is_some();
        Self { is_encrypted: true, has_certificate, certificate_name, ..Self::new(Either::Other(Box::new(stream))) }
    }

    pub(crate) fn opened(stream: client::TlsStream<TcpStream>) -> Self {
        Self { is_encrypted: true, has_certificate: true, ..Self::new(Either::Other(Box::new(stream))) }
    }

    /// Interrupts large responses for the requests of other connections.
    #[must_use]
    pub fn taking_turns(self) -> Self {
        Self { turns: Turns::LIMITED, ..self }
    }

    /// Reads nothing while a gate is closed.
    #[must_use]
    pub fn behind(self, gate: Gate) -> Self {
        Self { gate: Some(gate), ..self }
    }

    /// Returns the counts of its bytes, which go on counting after it is split.
    pub fn traffic(&self) -> Arc<Traffic> {
        Arc::clone(&self.traffic)
    }

    /// Returns whether the connection is encrypted.
    pub fn is_encrypted(&self) -> bool {
        self.is_encrypted
    }

    /// Returns whether the other side has shown a certificate that this node accepts.
    pub fn has_certificate(&self) -> bool {
        self.has_certificate
    }

    /// Returns the name of the owner of the client's certificate, such as `CN=billing,O=Example`.
    pub fn certificate_name(&self) -> Option<&Arc<str>> {
        self.certificate_name.as_ref()
    }

    /// Splits the connection, so that two tasks can use it.
    pub fn into_split(self) -> (ReadHalf, WriteHalf) {
        let (receiving, sending) = match self.inner {
            Either::Plain(stream) => {
                let (receiving, sending) = stream.into_split();
                (Either::Plain(receiving), Either::Plain(sending))
            }
            Either::Other(stream) => {
                let (receiving, sending) = tokio::io::split(stream);
                (Either::Other(receiving), Either::Other(sending))
            }
        };
        (ReadHalf(receiving, Arc::clone(&self.traffic), self.gate), WriteHalf(sending, self.turns, self.traffic))
    }
}

impl<P: AsyncRead + Unpin, T: AsyncRead + Unpin> Either<P, T> {
    fn read(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Other(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl<P: AsyncWrite + Unpin, T: AsyncWrite + Unpin> Either<P, T> {
    fn write_vectored(&mut self, context: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        match (self, slices) {
            // This is send(2), which is cheaper than writev(2) because it skips the checks for files.
            (Self::Plain(stream), [only]) => Pin::new(stream).poll_write(context, only),
            (Self::Plain(stream), _) => Pin::new(stream).poll_write_vectored(context, slices),
            (Self::Other(stream), _) => Pin::new(stream).poll_write_vectored(context, slices),
        }
    }

    fn flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Plain(stream) => Pin::new(stream).poll_flush(context),
            Self::Other(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn shutdown(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Self::Other(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}

macro_rules! reads {
    ($Type:ty, $field:tt, $traffic:tt, $gate:tt) => {
        impl AsyncRead for $Type {
            fn poll_read(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
                buffer: &mut ReadBuf<'_>,
            ) -> Poll<io::Result<()>> {
                if let Some(gate) = &self.$gate {
                    ready!(gate.poll_open(context));
                }
                let before = buffer.filled().len();
                ready!(self.$field.read(context, buffer))?;
                self.$traffic.received.fetch_add((buffer.filled().len() - before) as u64, Ordering::Relaxed);
                Poll::Ready(Ok(()))
            }
        }
    };
}

macro_rules! writes {
    ($Type:ty, $field:tt, $turns:tt, $traffic:tt) => {
        impl AsyncWrite for $Type {
            fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
                self.poll_write_vectored(context, &[IoSlice::new(bytes)])
            }

            fn poll_write_vectored(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
                slices: &[IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                let this = &mut *self;
                let write =
                    |context: &mut Context<'_>, slices: &[IoSlice<'_>]| this.$field.write_vectored(context, slices);
                let bytes = ready!(this.$turns.write(context, slices, write))?;
                this.$traffic.sent.fetch_add(bytes as u64, Ordering::Relaxed);
                Poll::Ready(Ok(bytes))
            }

            /// Both kinds take several pieces in one call.
            fn is_write_vectored(&self) -> bool {
                true
            }

            fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
                self.$field.flush(context)
            }

            fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
                self.$field.shutdown(context)
            }
        }
    };
}

reads!(Stream, inner, traffic, gate);
writes!(Stream, inner, turns, traffic);
reads!(ReadHalf, 0, 1, 2);
writes!(WriteHalf, 0, 1, 2);
