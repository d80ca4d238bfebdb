//! Checks client certificates of X.509 version 1, which the TLS library refuses. `openssl x509 -req` makes them before
//! OpenSSL 3.2, as most guides for Kafka use it, and Kafka accepts them.
//!
//! Such a certificate has no extensions, so its issuer, its signature and its validity are all that there is to check.
//!
//! Never: builds a chain. The issuer must be a trusted CA itself, and one without name constraints.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error};

use crate::certificate::Certificate;
use crate::x509::NAME_CONSTRAINTS;

/// A certificate of version 1.
pub(crate) struct VersionOne<'a> {
    certificate: Certificate<'a>,
    algorithms: &'a WebPkiSupportedAlgorithms,
}

impl<'a> VersionOne<'a> {
    /// Returns `None` for any other certificate.
    pub(crate) fn of(certificate: &'a CertificateDer<'_>, algorithms: &'a WebPkiSupportedAlgorithms) -> Option<Self> {
        let certificate = Certificate::parse(certificate).ok()?;
        (certificate.is_version_one() && certificate.0.extensions.is_empty())
            .then_some(Self { certificate, algorithms })
    }

    /// Checks that one of these CAs has signed it, and that it is valid now.
    pub(crate) fn verify(&self, authorities: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        let mut authorities = authorities.iter().filter_map(|authority| Certificate::parse(authority).ok());
        if !authorities.any(|authority| self.is_signed_by(&authority)) {
            return Err(CertificateError::UnknownIssuer.into());
        }
        let (now, (not_before, not_after)) =
            (i64::try_from(now.as_secs()).unwrap_or(i64::MAX), self.certificate.0.validity);
        if now < not_before {
            return Err(CertificateError::NotValidYet.into());
        }
        if now > not_after {
            return Err(CertificateError::Expired.into());
        }
        Ok(())
    }

    fn is_signed_by(&self, Certificate(authority): &Certificate<'_>) -> bool {
        let own = &self.certificate.0;
        let (key, content, signature) = (authority.key, own.content, own.signature);
        own.issuer == authority.subject.encoded
            && !authority.has_extension(NAME_CONSTRAINTS)
            && self.algorithms.all.iter().any(|algorithm| algorithm.verify_signature(key, content, signature).is_ok())
    }

    /// Checks that the owner of its key has signed a handshake of TLS 1.2.
    pub(crate) fn verify_tls12(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = self.certificate.0.key;
        let of_scheme = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = of_scheme.flat_map(|(_, algorithms)| *algorithms);
        match algorithms.any(|algorithm| algorithm.verify_signature(key, message, signed.signature()).is_ok()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    /// Does the same for TLS 1.3.
    pub(crate) fn verify_tls13(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &self.certificate.0.key_info.into(), signed, self.algorithms)
    }
}
