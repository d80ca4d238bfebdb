//! The files of a node's certificates, and the configurations of the TLS library that they result in.
#![allow(clippy::disallowed_methods, reason = "certificates are the operator's files; only data is on the node's disk")]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::crypto::ring::{cipher_suite, kx_group};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use crate::certificate::{self, CertificateError};
use crate::port::{Port, Trust};

/// The files of a node's certificates, all in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The node's certificate, followed by the intermediate ones.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
    /// The authorities that sign the certificates of the nodes.
    pub authority: PathBuf,
    /// The authorities that sign the certificates of clients; `None` if clients need no certificate.
    pub client_authority: Option<PathBuf>,
}

/// The files of certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {path}: {source}")]
    Read {
        /// The file.
        path: String,
        /// The system's error.
        source: io::Error,
    },
    /// A file does not have the expected content.
    #[error("{path} has no {expected} in PEM, which begins with '-----BEGIN'")]
    Content {
        /// The file.
        path: String,
        /// The expected content.
        expected: &'static str,
    },
    /// A certificate cannot be interpreted.
    #[error("{path}: {source}")]
    Certificate {
        /// The file.
        path: String,
        /// The error.
        source: CertificateError,
    },
    /// The certificate and the key do not belong together, or are of an unknown kind.
    #[error("the certificate {certificate} cannot be used with the key {key}: {source}")]
    Pair {
        /// The file with the certificate.
        certificate: String,
        /// The file with the key.
        key: String,
        /// The library's error.
        source: rustls::Error,
    },
    /// An authority cannot be used.
    #[error("the CA certificate {path} cannot be used: {reason}")]
    Authority {
        /// The file.
        path: String,
        /// The reason.
        reason: String,
    },
}

/// The content of the files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Contents {
    certificate: Vec<u8>,
    key: Vec<u8>,
    authority: Vec<u8>,
    client_authority: Option<Vec<u8>>,
}

/// The configurations for all connections of a node.
#[derive(Debug)]
pub(crate) struct Configs {
    for_nodes: ServerConfig,
    for_clients: ServerConfig,
    for_clients_or_nobody: ServerConfig,
    pub(crate) to_nodes: Arc<ClientConfig>,
    /// The end of the validity of the node's certificate, in seconds since 1970.
    pub(crate) expires_at: i64,
}

impl TlsFiles {
    /// Reads the files.
    pub(crate) fn read(&self) -> Result<Contents, TlsError> {
        Ok(Contents {
            certificate: read(&self.certificate)?,
            key: read(&self.key)?,
            authority: read(&self.authority)?,
            client_authority: self.client_authority.as_deref().map(read).transpose()?,
        })
    }

    /// Checks the content of the files, and converts it.
    pub(crate) fn configure(&self, contents: &Contents) -> Result<Configs, TlsError> {
        let chain = certificates(&self.certificate, &contents.certificate)?;
        let expires_at = chain.first().map_or(Ok(0), |first| {
            certificate::expires_at(first)
                .map_err(|source| TlsError::Certificate { path: shown(&self.certificate), source })
        })?;
        let key = PrivateKeyDer::from_pem_slice(&contents.key)
            .map_err(|_| TlsError::Content { path: shown(&self.key), expected: "private key" })?;
        let nodes = self.roots(&[(&self.authority, &contents.authority)])?;
        let mut of_clients = vec![(&self.authority, &contents.authority)];
        of_clients.extend(self.client_authority.iter().zip(contents.client_authority.iter()));
        let clients = self.roots(&of_clients)?;
        let provider = provider();
        let pair = |source| TlsError::Pair { certificate: shown(&self.certificate), key: shown(&self.key), source };
        let server = |trust: Trust| {
            let roots = if trust == Trust::Nodes { &nodes } else { &clients };
            let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
                .with_safe_default_protocol_versions()
                .map_err(pair)?;
            let builder = match self.client_authority.is_some() || trust == Trust::Nodes {
                true => builder.with_client_cert_verifier(self.verifier(trust, roots, &provider)?),
                false => builder.with_no_client_auth(),
            };
            let mut config = builder.with_single_cert(chain.clone(), key.clone_key()).map_err(pair)?;
            config.ignore_client_order = true;
            Ok(config)
        };
        let (for_nodes, for_clients) = (server(Trust::Nodes)?, server(Trust::Clients)?);
        let for_clients_or_nobody = server(Trust::ClientsOrNobody)?;
        let to_nodes = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(pair)?
            .with_root_certificates(nodes)
            .with_client_auth_cert(chain.clone(), key.clone_key())
            .map_err(pair)?;
        let mut to_nodes = to_nodes;
        to_nodes.alpn_protocols = Port::GRPC.protocols();
        Ok(Configs { for_nodes, for_clients, for_clients_or_nobody, to_nodes: Arc::new(to_nodes), expires_at })
    }

    fn roots(&self, files: &[(&PathBuf, &Vec<u8>)]) -> Result<Arc<RootCertStore>, TlsError> {
        let mut roots = RootCertStore::empty();
        for (path, contents) in files {
            for certificate in certificates(path, contents)? {
                let failed =
                    |error: rustls::Error| TlsError::Authority { path: shown(path), reason: error.to_string() };
                roots.add(certificate).map_err(failed)?;
            }
        }
        Ok(Arc::new(roots))
    }

    /// Returns the check of client certificates.
    fn verifier(
        &self,
        trust: Trust,
        roots: &Arc<RootCertStore>,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Arc<dyn rustls::server::danger::ClientCertVerifier>, TlsError> {
        let builder = WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), Arc::clone(provider));
        let builder = if trust == Trust::ClientsOrNobody { builder.allow_unauthenticated() } else { builder };
        let path = self.client_authority.as_ref().unwrap_or(&self.authority);
        builder.build().map_err(|error| TlsError::Authority { path: shown(path), reason: error.to_string() })
    }
}

impl Configs {
    pub(crate) fn of(&self, port: Port) -> Arc<ServerConfig> {
        let mut config = match port.trust {
            Trust::Nodes => self.for_nodes.clone(),
            Trust::Clients => self.for_clients.clone(),
            Trust::ClientsOrNobody => self.for_clients_or_nobody.clone(),
        };
        config.alpn_protocols = port.protocols();
        Arc::new(config)
    }
}

/// Returns the algorithms without P-384. The library prefers it, and a handshake takes a node ten times as long with it;
/// every client has one of the others. AES-128 comes first, because it is quicker than AES-256 and as strong as these
/// curves.
#[allow(deprecated, reason = "the provider with post-quantum algorithms needs CMake and minutes of compiling C")]
fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    let quickest = [
        cipher_suite::TLS13_AES_128_GCM_SHA256,
        cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    ];
    let mut provider = CryptoProvider { kx_groups, ..ring::default_provider() };
    provider.cipher_suites.sort_by_key(|suite| !quickest.contains(suite));
    Arc::new(provider)
}

fn read(path: impl AsRef<Path>) -> Result<Vec<u8>, TlsError> {
    let path = path.as_ref();
    std::fs::read(path).map_err(|source| TlsError::Read { path: shown(path), source })
}

fn certificates(path: &Path, contents: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(contents).collect();
    match certificates {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err(TlsError::Content { path: shown(path), expected: "certificate" }),
    }
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}
