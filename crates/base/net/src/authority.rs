//! Authorities, and the certificates that they sign.

use std::time::Duration;

use jiff::{Timestamp, ToSpan as _, tz::TimeZone};
use rcgen::string::{BmpString, UniversalString};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyIdMethod, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::certificate::Certificate;
use crate::x509::{self, Attribute, Element};

pub use rcgen::Error as IssueError;

/// The validity of an authority.
const AUTHORITY_DAYS: u16 = 3_650;
/// Certificates are valid from a day ago, for machines whose clocks are behind.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// A certificate and its key, in PEM.
pub struct Pair {
    pub certificate: String,
    pub key: String,
}

/// The holder of a certificate.
pub enum Holder {
    /// A node with these names and IP addresses. It is a client of other nodes, too.
    Node(Vec<String>),
    /// A client.
    Client,
}

pub struct Authority(Issuer<'static, KeyPair>);

impl Authority {
    /// Makes a new authority.
    pub fn create(name: &str) -> Result<(Self, Pair), IssueError> {
        let key = new_key()?;
        let mut params = params(name, Vec::new(), AUTHORITY_DAYS)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let pair = Pair { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok((Self(Issuer::new(params, key)), pair))
    }

    /// Reads an authority.
    pub fn open(certificate: &str, key: &str) -> Result<Self, IssueError> {
        let params = params_of_issuer(certificate).ok_or(IssueError::CouldNotParseCertificate)?;
        Ok(Self(Issuer::new(params, KeyPair::from_pem(key)?)))
    }

    /// Signs a new certificate.
    pub fn issue(&self, name: &str, holder: Holder, days: u16) -> Result<Pair, IssueError> {
        let key = new_key()?;
        let (names, usages) = match holder {
            Holder::Node(names) => {
                (names, vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth])
            }
            Holder::Client => (Vec::new(), vec![ExtendedKeyUsagePurpose::ClientAuth]),
        };
        let mut params = params(name, names, days)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = usages;
        params.use_authority_key_identifier_extension = true;
        Ok(Pair { certificate: params.signed_by(&key, &self.0)?.pem(), key: key.serialize_pem() })
    }
}

/// Returns the host names in a certificate (PEM); none if it is that of a client or a CA.
pub fn host_names(certificate: &[u8]) -> Vec<String> {
    let names = || Some(Certificate::parse(&CertificateDer::from_pem_slice(certificate).ok()?).ok()?.host_names());
    names().unwrap_or_default()
}

/// Returns what new certificates have to repeat of their issuer's (PEM): its subject, byte for byte, and its key's id.
fn params_of_issuer(certificate: &str) -> Option<CertificateParams> {
    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).ok()?;
    let Certificate(fields) = Certificate::parse(&certificate).ok()?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    for part in &fields.subject.parts {
        let [Attribute { id, value }] = part.as_slice() else { return None };
        let id: Vec<u64> = id.iter().map(|number| u64::try_from(*number).ok()).collect::<Option<_>>()?;
        params.distinguished_name.push(DnType::from_oid(&id), name_value(*value)?);
    }
    if let Some(id) = fields.extension(x509::KEY_IDENTIFIER) {
        params.key_identifier_method = KeyIdMethod::PreSpecified(id.value.to_vec());
    }
    // The library keeps one value of each type, so it would name another issuer than `DC=example,DC=com`.
    (params.distinguished_name.iter().count() == fields.subject.parts.len()).then_some(params)
}

fn name_value(Element { tag, value, .. }: Element<'_>) -> Option<DnValue> {
    let text = std::str::from_utf8(value).ok();
    match tag {
        x509::UTF8_STRING => text.map(DnValue::from),
        x509::PRINTABLE_STRING => text?.try_into().ok().map(DnValue::PrintableString),
        x509::TELETEX_STRING => text?.try_into().ok().map(DnValue::TeletexString),
        x509::IA5_STRING => text?.try_into().ok().map(DnValue::Ia5String),
        x509::BMP_STRING => BmpString::from_utf16be(value.to_vec()).ok().map(DnValue::BmpString),
        x509::UNIVERSAL_STRING => UniversalString::from_utf32be(value.to_vec()).ok().map(DnValue::UniversalString),
        _ => None,
    }
}

fn params(name: &str, names: Vec<String>, days: u16) -> Result<CertificateParams, IssueError> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.remove(DnType::CommonName);
    params.distinguished_name.push(DnType::CommonName, name);
    let today = Timestamp::now().to_zoned(TimeZone::UTC).date();
    let day = |date: jiff::civil::Date| {
        let number = |part: i8| u8::try_from(part).unwrap_or(1);
        date_time_ymd(date.year().into(), number(date.month()), number(date.day()))
    };
    params.not_before = day(today.saturating_sub(DAY));
    params.not_after = day(today.saturating_add(i32::from(days).days()));
    Ok(params)
}

/// Creates a key. With the library's default, a longer one, a handshake takes a node ten times as long.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_names_an_authority_of_another_origin_exactly() {
        let (key, mut params) = (new_key().unwrap(), CertificateParams::default());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_identifier_method = KeyIdMethod::PreSpecified(b"its own id".to_vec());
        params.distinguished_name.push(DnType::CountryName, DnValue::PrintableString("CH".try_into().unwrap()));
        params.distinguished_name.push(DnType::LocalityName, DnValue::BmpString("Zürich".try_into().unwrap()));
        let foreign = params.self_signed(&key).unwrap();

        let names = Holder::Node(vec!["node-1".to_owned(), "::1".to_owned()]);
        let pair = Authority::open(&foreign.pem(), &key.serialize_pem()).unwrap().issue("one", names, 1).unwrap();

        let issued = CertificateDer::from_pem_slice(pair.certificate.as_bytes()).unwrap();
        let issued = Certificate::parse(&issued).unwrap();
        assert_eq!(issued.0.issuer, Certificate::parse(foreign.der()).unwrap().0.subject.encoded);
        assert!(issued.0.extensions.iter().any(|(_, value)| value.ends_with(b"its own id")));
        assert_eq!(issued.names(), ["node-1", "::1"]);
        assert_eq!(host_names(pair.certificate.as_bytes()), ["node-1"]);
    }
}
