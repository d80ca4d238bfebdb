//! The encryption of the connections to a cluster.

use std::fmt;

use highwater_types::text_file::decode_pem;
use tonic::transport::{Certificate, ClientTlsConfig, Identity};

/// How a client encrypts its connections; see [`ClientBuilder::tls`](crate::ClientBuilder::tls).
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// use highwater_client::{Client, Tls};
///
/// let tls = Tls::new()
///     .authority(std::fs::read("certs/authority.crt")?)
///     .certificate(std::fs::read("certs/client.crt")?, std::fs::read("certs/client.key")?);
/// let client = Client::builder().server("node-1:7400").tls(tls).connect().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct Tls {
    authority: Option<Vec<u8>>,
    certificate: Option<(Vec<u8>, Vec<u8>)>,
}

impl Tls {
    /// Accepts servers whose certificates are signed by a CA that this machine trusts.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the CA certificates (PEM) that must have signed the servers' certificates, instead of this machine's CAs.
    pub fn authority(self, pem: impl Into<Vec<u8>>) -> Self {
        Self { authority: Some(decode_pem(pem.into())), ..self }
    }

    /// Sets the client certificate and its private key, both in PEM.
    pub fn certificate(self, certificate: impl Into<Vec<u8>>, key: impl Into<Vec<u8>>) -> Self {
        Self { certificate: Some((decode_pem(certificate.into()), decode_pem(key.into()))), ..self }
    }

    /// Adds the likely cause to the reason for which the TLS library refuses these settings.
    pub(crate) fn explain(&self, reason: &str) -> String {
        match &self.certificate {
            Some((_, key)) if String::from_utf8_lossy(key).contains("ENCRYPTED") => {
                "the private key is encrypted; decrypt it with 'openssl pkey -in KEY -out FILE'".to_owned()
            }
            Some(_) if reason.contains("UnsupportedCertVersion") => {
                "the client certificate is of X.509 version 1; sign \
                it again with 'openssl x509 -req -extfile <(echo extendedKeyUsage=clientAuth)'"
                    .to_owned()
            }
            Some(_) if reason.contains("private key") => format!(
                "{reason}; it must be in PEM, and RSA, P-256, P-384 or Ed25519, such as one from 'openssl genpkey \
                 -algorithm EC -pkeyopt ec_paramgen_curve:P-256'"
            ),
            _ => reason.to_owned(),
        }
    }

    pub(crate) fn config(&self) -> ClientTlsConfig {
        let config = match &self.authority {
            Some(pem) => ClientTlsConfig::new().ca_certificate(Certificate::from_pem(pem)),
            None => ClientTlsConfig::new().with_native_roots(),
        };
        match &self.certificate {
            Some((certificate, key)) => config.identity(Identity::from_pem(certificate, key)),
            None => config,
        }
    }
}

impl fmt::Debug for Tls {
    /// Leaves out the key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("has_certificate", &self.certificate.is_some()).finish_non_exhaustive()
    }
}
