//! The facts about a certificate that the TLS library does not report.

use rustls::pki_types::CertificateDer;
use x509_parser::objects::{oid_registry, oid2abbrev};
use x509_parser::parse_x509_certificate;

/// A certificate cannot be interpreted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not a valid certificate: {0}")]
pub struct CertificateError(String);

/// Returns the end of a certificate's validity, in seconds since 1970.
pub(crate) fn expires_at(certificate: &CertificateDer<'_>) -> Result<i64, CertificateError> {
    let (_, parsed) = parse_x509_certificate(certificate).map_err(|error| CertificateError(error.to_string()))?;
    Ok(parsed.validity().not_after.timestamp())
}

/// Returns the name of a certificate's owner as text (RFC 2253), such as `CN=billing,O=Example`. Kafka's rules are about it.
pub(crate) fn subject(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let parts = parsed.subject().iter().map(|part| {
        let attributes = part.iter().filter_map(|attribute| {
            let kind = attribute.attr_type();
            let name = oid2abbrev(kind, oid_registry()).map_or_else(|_| kind.to_id_string(), str::to_owned);
            Some(format!("{name}={}", escaped(attribute.as_str().ok()?)))
        });
        attributes.collect::<Vec<_>>().join("+")
    });
    let mut parts: Vec<String> = parts.collect();
    parts.reverse();
    Some(parts.join(","))
}

fn escaped(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for c in value.chars() {
        if matches!(c, ',' | '+' | '"' | '\\' | '<' | '>' | ';') {
            text.push('\\');
        }
        text.push(c);
    }
    text
}
