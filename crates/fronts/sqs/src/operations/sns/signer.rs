//! The signatures of envelopes, and the certificate with which a receiver verifies them.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use highwater_runtime::blocking;
use highwater_service::sqs::{Endpoints, SigningKey};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use rsa::PrivateKey;
use rsa::pkcs8::{DecodePrivateKey as _, EncodePrivateKey as _};
use tokio::sync::{OnceCell, Semaphore};

use crate::hex;
use crate::operations::{ErrorKind, Result, SqsError};

const KEY_BITS: usize = 2_048;
const CERTIFICATE_PREFIX: &str = "SimpleNotificationService-";

/// Read once for each node, because the key of a cluster never changes.
pub(crate) type SharedSigner = Arc<OnceCell<Arc<Signer>>>;

/// What the envelopes of one request need.
#[derive(Clone, Debug)]
pub(crate) struct Issuer {
    /// The address of the HTTP port for the client.
    pub(crate) base_url: String,
    pub(crate) signer: SharedSigner,
    /// False if only the envelopes for HTTP endpoints need a signature.
    pub(crate) signs_for_queues: bool,
}

pub(crate) struct Signer {
    /// The same key twice. Ring is several times as fast, but refuses to sign with SHA-1.
    for_sha1: PrivateKey,
    for_sha256: RsaKeyPair,
    pub(super) certificate_name: String,
    /// One for each core, because the threads that sign also serve the disk.
    turns: Semaphore,
}

impl std::fmt::Debug for Signer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Signer").field("certificate_name", &self.certificate_name).finish_non_exhaustive()
    }
}

/// Returns the last part of a path, if that is the name of a certificate.
pub(crate) fn certificate_name(path: &str) -> Option<&str> {
    path.rsplit('/').next().filter(|name| name.starts_with(CERTIFICATE_PREFIX) && path.ends_with(".pem"))
}

pub(crate) fn name_of_certificate(key: &SigningKey) -> String {
    format!("{CERTIFICATE_PREFIX}{:.32}.pem", hex::encode(digest(&SHA256, key.certificate.as_bytes()).as_ref()))
}

impl Issuer {
    /// Returns the signer, for which the first call in a cluster generates the key; `None` during an upgrade.
    pub(super) async fn signer(&self, endpoints: &Endpoints) -> Result<Option<Arc<Signer>>> {
        if !endpoints.may_sign() {
            return Ok(None);
        }
        let read = || async {
            if endpoints.signing_key().is_none() {
                endpoints.ensure_signing_key(off_thread(new_key).await?).await?;
            }
            let stored = endpoints.signing_key().ok_or_else(|| failed("this node does not have the key yet"))?;
            off_thread(move || Signer::of(&stored).map(Arc::new)).await
        };
        self.signer.get_or_try_init(read).await.cloned().map(Some)
    }
}

impl Signer {
    fn of(key: &SigningKey) -> Result<Self> {
        Ok(Self {
            for_sha1: PrivateKey::from_pkcs8_der(&key.secret).map_err(failed)?,
            for_sha256: RsaKeyPair::from_pkcs8(&key.secret).map_err(failed)?,
            certificate_name: name_of_certificate(key),
            turns: Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)),
        })
    }

    /// Runs work that signs. A signature takes up to a few milliseconds, which is too long for an async thread.
    pub(super) async fn run<T: Send + 'static>(
        self: Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (_turn, signer) = (self.turns.acquire().await.map_err(failed)?, Arc::clone(&self));
        off_thread(move || work(&signer)).await
    }

    pub(super) fn sign(&self, version: &str, text: &str) -> Result<String> {
        let mut signature = vec![0; self.for_sha256.public().modulus_len()];
        if version == "2" {
            self.for_sha256
                .sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), text.as_bytes(), &mut signature)
                .map_err(failed)?;
        } else {
            let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes());
            signature = self.for_sha1.pkcs1v15_sign_prehash::<sha1::Sha1>(hash.as_ref()).map_err(failed)?;
        }
        Ok(BASE64_STANDARD.encode(signature))
    }
}

async fn off_thread<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    blocking(work).await.map_err(|_| failed("the node is shutting down"))?
}

fn new_key() -> Result<SigningKey> {
    let secret = PrivateKey::new(&mut getrandom::SysRng, KEY_BITS).map_err(failed)?.to_pkcs8_der().map_err(failed)?;
    let pair = rcgen::KeyPair::try_from(secret.as_bytes()).map_err(failed)?;
    let mut subject = rcgen::CertificateParams::default();
    subject.distinguished_name.push(rcgen::DnType::CommonName, "Highwater SNS");
    let certificate = subject.self_signed(&pair).map_err(failed)?.pem();
    Ok(SigningKey { secret: secret.as_bytes().to_vec().into(), certificate })
}

fn failed(reason: impl std::fmt::Display) -> SqsError {
    SqsError::new(ErrorKind::ServiceUnavailable, format!("The message cannot be signed: {reason}. Try again."))
}
