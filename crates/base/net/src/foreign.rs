//! Connects to the servers of another cluster, with certificates that an operator has given as text.

use std::sync::Arc;

use rustls::AlertDescription::{
    BadCertificate, CertificateExpired, CertificateRequired, CertificateUnknown, UnknownCA,
};
use rustls::ClientConfig;
use rustls::client::WebPkiServerVerifier;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::TlsConnector;

use crate::certificate::Certificate;
use crate::connector::server_name;
use crate::files::KEY_KINDS;
use crate::roots::{parse_authorities, system_authorities};
use crate::tcp::open;
use crate::validity::{NodeTime, ServerVerifier};
use crate::{ConnectError, Stream, configs, refusal};

/// Whom a connection trusts, and what it shows. The texts are in PEM.
#[derive(Clone, Copy)]
pub struct ForeignTrust<'a> {
    /// The CA certificates; those of the system if empty.
    pub authorities: &'a str,
    /// The client's certificate with its chain; empty for none.
    pub certificate: &'a str,
    /// The private key of that certificate.
    pub key: &'a str,
    /// False to accept a certificate for any host name.
    pub checks_name: bool,
}

/// The TLS settings for another cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ForeignTls(Arc<ClientConfig>);

impl ForeignTls {
    /// Converts the certificates. Blocks on the disk if it needs those of the system.
    ///
    /// # Errors
    /// Which of the texts cannot be used. The error quotes none.
    pub fn new(trust: ForeignTrust<'_>) -> Result<Self, String> {
        let roots = match trust.authorities {
            "" => system_authorities(),
            text => parse_authorities(text.as_bytes(), &"the settings of a mirror").map_err(|reason| {
                format!("the CA certificate cannot be used, because {reason}; give a valid one in PEM")
            })?,
        };
        let provider = configs::provider();
        let chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build();
        let chains = chains.map_err(|_| "there is no valid CA certificate; give one in PEM")?;
        let verifier = ServerVerifier { chains, time: NodeTime::default(), checks_name: trust.checks_name };
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let builder = builder.map_err(|error| error.to_string())?.dangerous();
        let builder = builder.with_custom_certificate_verifier(Arc::new(verifier));
        if trust.certificate.is_empty() {
            return Ok(Self(Arc::new(builder.with_no_client_auth())));
        }
        let chain = CertificateDer::pem_slice_iter(trust.certificate.as_bytes()).map_while(Result::ok).collect();
        let certified = certified(chain, trust.key)?;
        Ok(Self(Arc::new(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(certified))))))
    }
}

/// Joins a chain and its key. The library's own check refuses X.509 version 1, which Kafka accepts.
fn certified(chain: Vec<CertificateDer<'static>>, key: &str) -> Result<CertifiedKey, String> {
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes());
    let key = key.map_err(|_| "the client certificate has no private key; give one in PEM that is not encrypted")?;
    let key = configs::provider().key_provider.load_private_key(key);
    let key = key.map_err(|_| format!("the client's kind of key is not supported; use {KEY_KINDS}"))?;
    let own = chain.first().and_then(|first| Certificate::parse(first).ok());
    let Certificate(own) = own.ok_or("the client certificate is not valid; give one in PEM")?;
    if key.public_key().is_some_and(|public| public.as_ref() != own.key_info) {
        return Err("the client certificate belongs to another key; put it before its CA certificates".to_owned());
    }
    Ok(CertifiedKey::new(chain, key))
}

/// Explains a failed read if the server has refused the client's certificate, which TLS 1.3 reports only then.
pub fn refused_certificate(error: &std::io::Error) -> Option<String> {
    let rustls::Error::AlertReceived(alert) = error.get_ref()?.downcast_ref()? else { return None };
    [BadCertificate, CertificateExpired, CertificateRequired, CertificateUnknown, UnknownCA].contains(alert).then(
        || {
            format!(
                "it needs a valid client certificate from a CA that it trusts, with the intermediate ones ({alert:?})"
            )
        },
    )
}

/// Connects to HOST:PORT.
///
/// # Errors
/// When nobody answers there, or no server that is trusted.
pub async fn connect_foreign(address: &str, tls: Option<&ForeignTls>) -> Result<Stream, ConnectError> {
    let stream = open(address).await?;
    let Some(ForeignTls(config)) = tls else { return Ok(Stream::plain(stream)) };
    match TlsConnector::from(Arc::clone(config)).connect(server_name(address)?, stream).await {
        Ok(stream) => Ok(Stream::opened(stream)),
        Err(error) if refusal::is_plain(&error) => {
            Err(ConnectError::Tls("the port does not seem to use TLS".to_owned()))
        }
        Err(error) => Err(ConnectError::Tls(refusal::of_node(&error))),
    }
}
