//! The facts about a certificate that the TLS library does not report.

use std::net::IpAddr;

use rustls::pki_types::CertificateDer;

use crate::x509::{self, Element, Fields};

// The tags of alternative names.
const HOST_NAME: u8 = 0x82;
const URI: u8 = 0x86;
const IP_ADDRESS: u8 = 0x87;

/// The encoded identifier of the key usage for client authentication.
const CLIENT_AUTHENTICATION: &[u8] = &[43, 6, 1, 5, 5, 7, 3, 2];

/// A certificate cannot be interpreted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not a valid certificate: its content does not have the structure of X.509")]
pub struct CertificateError;

/// A parsed certificate.
pub(crate) struct Certificate<'a>(pub(crate) Fields<'a>);

impl<'a> Certificate<'a> {
    pub(crate) fn parse(certificate: &'a CertificateDer<'_>) -> Result<Self, CertificateError> {
        Fields::parse(certificate).map(Self).ok_or(CertificateError)
    }

    /// Returns the end of its validity, in seconds since 1970.
    pub(crate) fn expires_at(&self) -> i64 {
        self.0.validity.1
    }

    /// Returns whether it is of X.509 version 1, which has no extensions.
    pub(crate) fn is_version_one(&self) -> bool {
        self.0.is_version_one
    }

    /// Returns whether its extended key usage allows client authentication.
    pub(crate) fn is_for_clients(&self) -> bool {
        let usages = self.0.extension(x509::EXTENDED_KEY_USAGE).and_then(Element::items);
        usages.is_none_or(|usages| usages.iter().any(|usage| usage.value == CLIENT_AUTHENTICATION))
    }

    /// Returns the host names, IP addresses and URIs among its subject alternative names.
    pub(crate) fn names(&self) -> Vec<String> {
        self.names_with(&[HOST_NAME, URI, IP_ADDRESS])
    }

    pub(crate) fn host_names(&self) -> Vec<String> {
        self.names_with(&[HOST_NAME])
    }

    fn names_with(&self, tags: &[u8]) -> Vec<String> {
        let text = |Element { tag, value, .. }: Element<'_>| match tag {
            IP_ADDRESS => {
                let address = <[u8; 4]>::try_from(value).map(IpAddr::from);
                address.or_else(|_| <[u8; 16]>::try_from(value).map(IpAddr::from)).ok().map(|ip| ip.to_string())
            }
            _ => String::from_utf8(value.to_vec()).ok(),
        };
        let names = self.0.extension(x509::ALTERNATIVE_NAMES).and_then(Element::items).unwrap_or_default();
        names.into_iter().filter(|name| tags.contains(&name.tag)).filter_map(text).collect()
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
