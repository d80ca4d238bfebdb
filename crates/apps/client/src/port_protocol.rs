//! Finds out which protocol a port serves, after a gRPC connection to it has failed.
//!
//! The transport reports every wrong port as a broken connection, so the port is asked in other protocols. None of the
//! requests changes anything or carries a credential.

use std::fmt;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const HTTP_REQUEST: &[u8] = b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
/// `ApiVersions` in version 0, with the correlation id `port`.
const KAFKA_REQUEST: &[u8] = b"\x00\x00\x00\x13\x00\x12\x00\x00port\x00\x09highwater";
/// An empty `ClientHello`, which a TLS server answers with an alert.
const TLS_HELLO: &[u8] = b"\x16\x03\x01\x00\x04\x01\x00\x00\x00";
const TLS_ALERT: &[u8] = b"\x15\x03";
/// Enough for the length and the correlation id of Kafka's response.
const ANSWER_BYTES: u64 = 8;

/// A protocol other than unencrypted gRPC in which a port has answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum PortProtocol {
    /// AMQP, the protocol of RabbitMQ.
    Amqp,
    /// HTTP/1.1, as on the port of the HTTP API and the console.
    Http,
    /// The protocol of Kafka.
    Kafka,
    /// The protocol of Redis.
    Redis,
    /// TLS, which hides the protocol inside it.
    Tls,
}

impl fmt::Display for PortProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Amqp => "AMQP",
            Self::Http => "HTTP",
            Self::Kafka => "Kafka",
            Self::Redis => "Redis",
            Self::Tls => "TLS",
        })
    }
}

/// Returns the protocol in which `HOST:PORT` answers, or `None` if it gives no known answer within the timeout.
///
/// It opens up to three short connections. [`Client::connect`](crate::Client::connect) calls it to explain a failure.
pub async fn identify_protocol(server: &str, timeout: Duration) -> Option<PortProtocol> {
    tokio::time::timeout(timeout, ask_in_each_protocol(server)).await.ok()?
}

async fn ask_in_each_protocol(server: &str) -> Option<PortProtocol> {
    // AMQP and Redis refuse an HTTP request in their own protocols.
    let answer = ask(server, HTTP_REQUEST).await?;
    for (start, protocol) in
        [("AMQP", PortProtocol::Amqp), ("-ERR", PortProtocol::Redis), ("HTTP/", PortProtocol::Http)]
    {
        if answer.starts_with(start.as_bytes()) {
            return Some(protocol);
        }
    }
    if ask(server, KAFKA_REQUEST).await?.ends_with(b"port") {
        return Some(PortProtocol::Kafka);
    }
    ask(server, TLS_HELLO).await?.starts_with(TLS_ALERT).then_some(PortProtocol::Tls)
}

/// Returns the first bytes of the answer, or `None` if the port accepts no connection.
async fn ask(server: &str, request: &[u8]) -> Option<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await.ok()?;
    let mut answer = Vec::new();
    if stream.write_all(request).await.is_ok() {
        // What has arrived before a reset counts too.
        let _ = stream.take(ANSWER_BYTES).read_to_end(&mut answer).await;
    }
    Some(answer)
}
