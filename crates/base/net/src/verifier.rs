//! Decides whose certificates a port accepts: those of nodes, and on the ports for clients also those of clients.
//!
//! A node is whoever has a certificate of the nodes' CA with one of the nodes' names. Companies share one CA among many
//! services, so the CA alone says too little.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme};

use crate::certificate::Certificate;
use crate::validity::NodeTime;
use crate::version_one::VersionOne;

/// The CA certificates of one file.
#[derive(Clone, Debug)]
pub(crate) struct Authorities {
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    /// Checks that a certificate has a chain to one of them.
    pub(crate) chains: Arc<dyn ClientCertVerifier>,
}

/// A certificate of the nodes' CA is not that of a node.
#[derive(Debug, thiserror::Error)]
#[error("is for {names:?}, and none of these names is in tls.node_names")]
pub(crate) struct NotANode {
    names: Vec<String>,
}

/// Checks the certificates that connections to one kind of port show.
#[derive(Debug)]
pub(crate) struct Verifier {
    pub(crate) nodes: Authorities,
    /// Empty if every certificate of `nodes` is that of a node.
    pub(crate) node_names: Vec<String>,
    pub(crate) clients: Option<Authorities>,
    pub(crate) is_mandatory: bool,
    /// The subjects of all these CAs, by which a client chooses among its certificates.
    pub(crate) hints: Vec<DistinguishedName>,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
    pub(crate) time: NodeTime,
}

pub(crate) fn check_node_names(certificate: &Certificate<'_>, node_names: &[String]) -> Result<(), NotANode> {
    match node_names.is_empty() || certificate.has_any_name(node_names) {
        true => Ok(()),
        false => Err(NotANode { names: certificate.names() }),
    }
}

impl Verifier {
    fn verify_at(&self, own: &CertificateDer<'_>, chain: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        match (&self.clients, VersionOne::of(own, &self.algorithms)) {
            (None, _) => self.verify_node(own, chain, now),
            (Some(clients), Some(old)) => old.verify(&clients.certificates, now),
            (Some(clients), None) => match clients.chains.verify_client_cert(own, chain, now) {
                // Both CAs may have the same subject, and then it is the signature that does not match.
                Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)) => {
                    self.verify_node(own, chain, now)
                }
                Err(error) => self.verify_node(own, chain, now).map_err(|_| error),
                Ok(_) => Ok(()),
            },
        }
    }

    fn verify_node(&self, own: &CertificateDer<'_>, chain: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        self.nodes.chains.verify_client_cert(own, chain, now)?;
        let certificate = Certificate::parse(own).map_err(|_| CertificateError::BadEncoding)?;
        let named = check_node_names(&certificate, &self.node_names);
        named.map_err(|error| CertificateError::Other(OtherError(Arc::new(error))).into())
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.time.verify(now, |now| self.verify_at(own, chain, now)).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match VersionOne::of(certificate, &self.algorithms) {
            Some(old) => old.verify_tls12(message, signed),
            None => verify_tls12_signature(message, certificate, signed, &self.algorithms),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match VersionOne::of(certificate, &self.algorithms) {
            Some(old) => old.verify_tls13(message, signed),
            None => verify_tls13_signature(message, certificate, signed, &self.algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
