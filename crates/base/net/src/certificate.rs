//! The facts about a certificate that the TLS library does not report.

use std::net::IpAddr;

use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;
use x509_parser::x509::X509Version;

/// A certificate cannot be interpreted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not a valid certificate: {0}")]
pub struct CertificateError(String);

/// A parsed certificate.
pub(crate) struct Certificate<'a>(pub(crate) X509Certificate<'a>);

impl<'a> Certificate<'a> {
    pub(crate) fn parse(certificate: &'a CertificateDer<'_>) -> Result<Self, CertificateError> {
        let (_, parsed) = parse_x509_certificate(certificate).map_err(|error| CertificateError(error.to_string()))?;
        Ok(Self(parsed))
    }

    /// Returns the end of its validity, in seconds since 1970.
    pub(crate) fn expires_at(&self) -> i64 {
        self.0.validity().not_after.timestamp()
    }

    /// Returns whether it is of X.509 version 1, which has no extensions.
    pub(crate) fn is_version_one(&self) -> bool {
        self.0.version() == X509Version::V1
    }

    /// Returns whether its extended key usage allows client authentication.
    pub(crate) fn is_for_clients(&self) -> bool {
        self.0.extended_key_usage().ok().flatten().is_none_or(|usage| usage.value.client_auth)
    }

    /// Returns the host names, IP addresses and URIs among its subject alternative names.
    pub(crate) fn names(&self) -> Vec<String> {
        let text = |name: &GeneralName<'_>| match *name {
            GeneralName::DNSName(text) | GeneralName::URI(text) => Some(text.to_owned()),
            GeneralName::IPAddress(bytes) => {
                let address = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                address.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok().map(|ip| ip.to_string())
            }
            _ => None,
        };
        let extension = self.0.subject_alternative_name().ok().flatten();
        extension.iter().flat_map(|names| &names.value.general_names).filter_map(text).collect()
    }

    /// Returns whether one of its names matches one of these. `*` at the start of a host name stands for one label.
    pub(crate) fn has_any_name(&self, patterns: &[String]) -> bool {
        let matches = |pattern: &str, name: &str| match (pattern.strip_prefix("*."), name.split_once('.')) {
            (Some(domain), Some((label, rest))) => !label.contains(':') && rest.eq_ignore_ascii_case(domain),
            _ if name.contains("://") => name == pattern,
            _ => name.eq_ignore_ascii_case(pattern),
        };
        self.names().iter().any(|name| patterns.iter().any(|pattern| matches(pattern, name)))
    }
}
