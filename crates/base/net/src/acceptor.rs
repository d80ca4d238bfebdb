//! Accepts connections on a port: encrypted, plain, or not at all.
//!
//! The first byte tells which of the two a client speaks, so a client that speaks the wrong one causes a line in the log
//! that says so.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::log_once::LogOnce;
use crate::port::Port;
use crate::refusal::{self, Cause};
use crate::stream::Stream;
use crate::tls::Tls;

/// The time limit for a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of every TLS connection.
const HANDSHAKE: u8 = 0x16;
/// The answer to a browser or `curl` that uses `http://` where `https://` is needed.
const USE_HTTPS: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
    This port needs TLS: use https://\n";

/// Accepts the connections of one port. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Acceptor {
    tls: Tls,
    port: Port,
    logged: Arc<LogOnce<(Cause, IpAddr)>>,
}

impl Acceptor {
    pub(crate) fn new(tls: Tls, port: Port) -> Self {
        Self { tls, port, logged: Arc::default() }
    }

    /// Returns whether clients need a certificate; on the HTTP port they may connect without one.
    pub fn needs_client_certificate(&self) -> bool {
        self.tls.needs_client_certificate()
    }

    /// Returns whether clients can use TLS.
    pub fn is_encrypted(&self) -> bool {
        self.tls.is_on()
    }

    /// Waits for the first byte of a new connection, for at most `patience`, and encrypts the connection if the client
    /// does. `None` means that the connection has to be closed; the reason is in the log.
    pub async fn accept(&self, stream: TcpStream, from: SocketAddr, patience: Duration) -> Option<Stream> {
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%from, %error, "a new connection broke");
            return None;
        }
        let mut first = [0];
        match timeout(patience, stream.peek(&mut first)).await {
            Ok(Ok(1..)) => {}
            Ok(Ok(0)) => return None,
            Ok(Err(error)) => {
                tracing::debug!(%from, %error, "a new connection broke");
                return None;
            }
            Err(_) => {
                tracing::debug!(%from, "closed a new connection that sent no data");
                return None;
            }
        }
        let config = self.tls.configs().map(|configs| configs.of(self.port));
        match (config, first == [HANDSHAKE]) {
            (None, false) => Some(Stream::plain(stream)),
            (Some(_), false) if self.tls.takes_plain(self.port) => Some(Stream::plain(stream)),
            (None, true) => self.refuse(from, Cause::NoTlsHere, None),
            (Some(_), false) => {
                if self.port.speaks_http1() {
                    tell(stream).await;
                }
                self.refuse(from, Cause::NeedsTls, None)
            }
            (Some(config), true) => match timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(config).accept(stream)).await {
                Ok(Ok(stream)) => Some(Stream::accepted(stream)),
                Ok(Err(error)) => {
                    let (cause, reason) = refusal::of_client(&error);
                    self.refuse(from, cause, Some(reason))
                }
                Err(_) => self.refuse(from, Cause::Broken, Some("the TLS handshake timed out".to_owned())),
            },
        }
    }

    /// Logs why a connection is closed: once for each cause and address, so that a client that tries again and again does
    /// not fill the log.
    fn refuse(&self, from: SocketAddr, cause: Cause, reason: Option<String>) -> Option<Stream> {
        let (port, reason) = (self.port.name, reason.unwrap_or_else(|| cause.explain().to_owned()));
        if cause != Cause::Broken && self.logged.is_first((cause, from.ip())) {
            tracing::warn!(%from, port, "refused a connection: {reason} (this is logged once for each address)");
        } else {
            tracing::debug!(%from, port, "refused a connection: {reason}");
        }
        None
    }
}

/// Answers a request without encryption in plain text, as far as the client still listens.
async fn tell(mut stream: TcpStream) {
    let answer = async {
        stream.write_all(USE_HTTPS).await?;
        stream.shutdown().await?;
        // A connection that is closed with unread bytes is reset, and the answer is lost.
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
    };
    let _told = timeout(Duration::from_secs(1), answer).await;
}
