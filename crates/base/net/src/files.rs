//! The files of a node's certificates: reads them, and says what is wrong with one that cannot be used.
#![allow(clippy::disallowed_methods, reason = "certificates are the operator's files; only data is on the node's disk")]

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use highwater_types::text_file;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use crate::certificate::{Certificate, CertificateError};

/// The kinds of keys that the TLS library supports.
pub(crate) const KEY_KINDS: &str = "RSA with 2,048 to 4,096 bits, P-256, P-384 or Ed25519";
/// The command that creates such a key.
pub(crate) const NEW_KEY: &str = "openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256";
/// The options of OpenSSL that give a certificate extensions, and so version 3.
pub(crate) const WITH_EXTENSIONS: &str = "openssl x509 -req -extfile <(echo subjectAltName=DNS:HOST)";

/// A certificate and its key, both in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyFiles {
    /// The certificate, followed by the intermediate ones.
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// The files of a node's certificates, all in PEM, and what they must say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate that the node shows to clients.
    pub own: KeyFiles,
    /// The certificate that it shows to other nodes, if that is another one.
    pub cluster: Option<KeyFiles>,
    /// The authorities that sign the certificates of the nodes.
    pub authority: PathBuf,
    /// The names of which the certificate of a node has one; empty if every certificate of `authority` is that of a node.
    pub node_names: Vec<String>,
    /// The authorities that sign the certificates of clients; `None` if clients need no certificate.
    pub client_authority: Option<PathBuf>,
    /// True if the node is known to connect to other nodes, for which its certificate must allow client authentication.
    pub has_peers: bool,
}

/// The files of certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {path}: {source}")]
    Read {
        path: String,
        /// The system's error.
        source: io::Error,
    },
    /// A certificate cannot be interpreted.
    #[error("{path}: {source}")]
    Certificate { path: String, source: CertificateError },
    /// The content of a file is not suitable.
    #[error("{path} {problem}")]
    Unsuitable {
        path: String,
        /// What is wrong, and what to do.
        problem: String,
    },
    /// The TLS library does not support its own algorithms.
    #[error(transparent)]
    Library(#[from] rustls::Error),
}

/// A file with its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct File {
    path: String,
    bytes: Vec<u8>,
}

/// The files of a certificate and its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) certificate: File,
    key: File,
}

/// The content of all files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) own: Pair,
    pub(crate) cluster: Option<Pair>,
    pub(crate) authority: File,
    pub(crate) client_authority: Option<File>,
}

impl TlsFiles {
    pub(crate) fn read(&self) -> Result<Contents, TlsError> {
        let pair = |files: &KeyFiles| {
            Ok::<_, TlsError>(Pair { certificate: read(&files.certificate)?, key: read(&files.key)? })
        };
        Ok(Contents {
            own: pair(&self.own)?,
            cluster: self.cluster.as_ref().map(pair).transpose()?,
            authority: read(&self.authority)?,
            client_authority: self.client_authority.as_deref().map(read).transpose()?,
        })
    }
}

fn read(path: &Path) -> Result<File, TlsError> {
    let shown = path.display().to_string();
    match std::fs::read(path) {
        Ok(bytes) => Ok(File { path: shown, bytes: text_file::decode_pem(bytes) }),
        Err(source) => Err(TlsError::Read { path: shown, source }),
    }
}

impl File {
    pub(crate) fn unsuitable(&self, problem: impl Into<String>) -> TlsError {
        TlsError::Unsuitable { path: self.path.clone(), problem: problem.into() }
    }

    fn lacks(&self, expected: &str) -> TlsError {
        self.unsuitable(format!(
            "has no {expected} in PEM, which begins with '-----BEGIN'; 'openssl pkcs12 -nodes -in FILE' converts a \
             PKCS#12 file"
        ))
    }

    /// Returns the certificates, of which there is at least one.
    pub(crate) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.bytes).collect();
        certificates.ok().filter(|all| !all.is_empty()).ok_or_else(|| self.lacks("certificate"))
    }

    pub(crate) fn first<'a>(&self, chain: &'a [CertificateDer<'_>]) -> Result<Certificate<'a>, TlsError> {
        let first = chain.first().ok_or_else(|| self.lacks("certificate"))?;
        Certificate::parse(first).map_err(|source| TlsError::Certificate { path: self.path.clone(), source })
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        let text = String::from_utf8_lossy(&self.bytes);
        if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
            let path = &self.path;
            return Err(self.unsuitable(format!(
                "is encrypted, and a node cannot ask for its passphrase; decrypt it with 'openssl pkey -in {path} -out \
                 FILE', and let only the node's account read that file"
            )));
        }
        PrivateKeyDer::from_pem_slice(&self.bytes).map_err(|_| self.lacks("private key"))
    }
}

impl Pair {
    /// Checks that the certificate and the key can be used together.
    pub(crate) fn certified(&self, provider: &CryptoProvider) -> Result<Arc<CertifiedKey>, TlsError> {
        let (chain, key) = (self.certificate.certificates()?, self.key.key()?);
        if self.certificate.first(&chain)?.is_version_one() {
            return Err(self.certificate.unsuitable(format!(
                "is of X.509 version 1, which cannot contain the node's names; sign it again with '{WITH_EXTENSIONS}'"
            )));
        }
        let key = provider.key_provider.load_private_key(key).map_err(|_| {
            self.key.unsuitable(format!(
                "has a kind of key that is not supported, such as P-521; use {KEY_KINDS}: create a key with \
                 '{NEW_KEY}', and a new certificate for it"
            ))
        })?;
        let certified = CertifiedKey::new(chain, key);
        let other_key = |error| format!("cannot be used with the key {}: {error}", self.key.path);
        certified.keys_match().map_err(|error| self.certificate.unsuitable(other_key(error)))?;
        Ok(Arc::new(certified))
    }
}
