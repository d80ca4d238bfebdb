//! Authorities, and the certificates that they sign.

use std::time::Duration;

use jiff::{Timestamp, ToSpan as _, tz::TimeZone};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use x509_parser::extensions::GeneralName;

pub(super) use rcgen::Error as IssueError;

/// The validity of an authority.
const AUTHORITY_DAYS: u16 = 3_650;
/// Certificates are valid from a day ago, for machines whose clocks are behind.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// A certificate and its key, in PEM.
pub(super) struct Pair {
    pub(super) certificate: String,
    pub(super) key: String,
}

/// The holder of a certificate.
pub(super) enum Holder {
    /// A node with these names and IP addresses. It is a client of other nodes, too.
    Node(Vec<String>),
    /// A client.
    Client,
}

pub(super) struct Authority(Issuer<'static, KeyPair>);

impl Authority {
    /// Makes a new authority.
    pub(super) fn create(name: &str) -> Result<(Self, Pair), IssueError> {
        let key = new_key()?;
        let mut params = params(name, Vec::new(), AUTHORITY_DAYS)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let pair = Pair { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok((Self(Issuer::new(params, key)), pair))
    }

    /// Reads an authority.
    pub(super) fn open(certificate: &str, key: &str) -> Result<Self, IssueError> {
        Ok(Self(Issuer::from_ca_cert_pem(certificate, KeyPair::from_pem(key)?)?))
    }

    /// Signs a new certificate.
    pub(super) fn issue(&self, name: &str, holder: Holder, days: u16) -> Result<Pair, IssueError> {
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
pub(super) fn host_names(certificate: &[u8]) -> Vec<String> {
    let names = || {
        let (_, pem) = x509_parser::pem::parse_x509_pem(certificate).ok()?;
        let certificate = pem.parse_x509().ok()?;
        let names = certificate.subject_alternative_name().ok()??.value.general_names.iter();
        Some(
            names
                .filter_map(|name| if let GeneralName::DNSName(name) = name { Some((*name).to_owned()) } else { None })
                .collect(),
        )
    };
    names().unwrap_or_default()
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
