//! Connects to other nodes, encrypted where this node has a certificate.

use std::io;

use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;

use crate::port::{Port, Trust};
use crate::refusal;
use crate::stream::Stream;
use crate::tcp::open;
use crate::tls::Tls;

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
