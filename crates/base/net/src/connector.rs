//! Connects to other nodes, encrypted where this node has a certificate.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::port::{Port, Trust};
use crate::refusal;
use crate::stream::Stream;
use crate::tls::Tls;

/// How long an address may stay silent before the next one of its host is tried. Linux repeats a SYN after a second.
const ADDRESS_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Connects to a port of other nodes. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Connector {
    tls: Tls,
    port: Port,
}

/// A node cannot be reached.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// No connection to its address.
    #[error(transparent)]
    Tcp(#[from] io::Error),
    /// The connection cannot be encrypted.
    #[error("cannot establish a TLS connection: {0}")]
    Tls(String),
}

impl Connector {
    pub(crate) fn new(tls: Tls, port: Port) -> Self {
        Self { tls, port }
    }

    /// Returns whether the port shows the certificate that nodes accept from each other. A port for clients may have one of
    /// another CA, and for other names.
    pub fn can_verify(&self) -> bool {
        self.port.trust == Trust::Nodes || !self.tls.has_cluster_certificate()
    }

    /// Connects to HOST:PORT. While this node's port takes both, so may those of others, and a node that does not know
    /// TLS yet is reached without it.
    ///
    /// # Errors
    /// When nobody answers there, or no node that this one trusts.
    pub async fn connect(&self, address: &str) -> Result<Stream, ConnectError> {
        let stream = open(address).await?;
        let Some(configs) = self.tls.configs() else { return Ok(Stream::plain(stream)) };
        match TlsConnector::from(configs.to_nodes.clone()).connect(server_name(address)?, stream).await {
            Ok(stream) => Ok(Stream::opened(stream)),
            Err(error) if self.tls.takes_plain(self.port) && refusal::is_plain(&error) => {
                Ok(Stream::plain(open(address).await?))
            }
            Err(error) => Err(ConnectError::Tls(refusal::of_node(&error))),
        }
    }
}

pub(crate) fn server_name(address: &str) -> Result<ServerName<'static>, ConnectError> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
        .map_err(|_| ConnectError::Tls(format!("{host:?} is not a valid TLS server name")))
}

pub(crate) async fn open(address: &str) -> io::Result<TcpStream> {
    let addresses = Vec::from_iter(lookup_host(address).await?);
    let stream = open_any(&addresses).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// The system would wait minutes for an address that drops packets, so every attempt of the caller would time out there.
async fn open_any(mut addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    while let [first, others @ ..] = addresses
        && !others.is_empty()
    {
        if let Ok(Ok(stream)) = timeout(ADDRESS_TIMEOUT, TcpStream::connect(first)).await {
            return Ok(stream);
        }
        addresses = others;
    }
    TcpStream::connect(addresses).await
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn a_silent_address_does_not_hide_the_next() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (silent, next) = (socket.listen(0).unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let addresses = [&silent, &next].map(|listener| listener.local_addr().unwrap());
        let _fills_the_backlog = TcpStream::connect(addresses[0]).await.unwrap();
        let stream = timeout(Duration::from_secs(60), open_any(&addresses)).await.unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), addresses[1]);
    }
}
