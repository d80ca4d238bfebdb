//! The time at which a certificate has to be valid: that of the system clock, or else the node's.
//!
//! Why: a node ignores a jump of its system clock, and has to keep accepting the certificates of nodes and clients
//! meanwhile.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use highwater_types::Timestamp;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};

/// A function that returns the node's time if it differs from the system clock.
pub(crate) type TimeSource = Box<dyn Fn() -> Option<Timestamp> + Send + Sync>;

/// The node's time, once there is a node. Cheap to clone; clones share state.
#[derive(Clone, Default)]
pub(crate) struct NodeTime(Arc<OnceLock<TimeSource>>);

impl NodeTime {
    pub(crate) fn set(&self, source: TimeSource) {
        let _again = self.0.set(source);
    }

    /// Verifies at the time of the system clock. If that fails and the node has another time, verifies at that.
    pub(crate) fn verify<T>(
        &self,
        system: UnixTime,
        verify: impl Fn(UnixTime) -> Result<T, Error>,
    ) -> Result<T, Error> {
        verify(system).or_else(|error| {
            let time = self.0.get().and_then(|source| source()).ok_or(error)?;
            verify(UnixTime::since_unix_epoch(Duration::from_millis(time.ms_since(Timestamp::default()))))
        })
    }
}

impl fmt::Debug for NodeTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeTime").finish_non_exhaustive()
    }
}

/// The library's check of the node that this one connects to, at either time.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) chains: Arc<WebPkiServerVerifier>,
    pub(crate) time: NodeTime,
    pub(crate) checks_name: bool,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.time.verify(now, |now| match self.chains.verify_server_cert(own, chain, name, ocsp, now) {
            // The name is checked last, so the chain is valid.
            Err(Error::InvalidCertificate(
                rustls::CertificateError::NotValidForName | rustls::CertificateError::NotValidForNameContext { .. },
            )) if !self.checks_name => Ok(ServerCertVerified::assertion()),
            verified => verified,
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
