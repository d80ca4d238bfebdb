//! The keys of the identity provider: fetched once an hour, and when a token has a new one.
#![allow(
    clippy::disallowed_methods,
    reason = "the age of the keys is real time, and the authority is the operator's file"
)]

use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::Uri;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use jsonwebtoken::DecodingKey;
use jsonwebtoken::jwk::{Jwk, JwkSet};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::ProviderOptions;
use crate::signatures::key_of;

/// The time after which the keys are fetched again.
const AGE_MAX: Duration = Duration::from_secs(60 * 60);
/// The pause between two fetches, so that tokens with invented keys do not keep the provider busy.
const FETCH_PAUSE: Duration = Duration::from_secs(10);
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The largest answer of the provider.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// Where every provider describes itself.
const DESCRIPTION: &str = "/.well-known/openid-configuration";

/// The identity provider cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ProviderError {
    /// The authorities of its certificate cannot be read.
    #[error("the CA certificates of the identity provider cannot be read from {path}: {reason}")]
    Authority {
        /// The file, or the place in the system.
        path: String,
        /// The reason.
        reason: String,
    },
    /// It does not answer, or with something else.
    #[error("cannot fetch the identity provider's keys from {address}: {reason}")]
    Answer {
        /// The address.
        address: String,
        /// The reason.
        reason: String,
    },
}

/// The part of the provider's description that is needed.
#[derive(Debug, Deserialize)]
struct Description {
    jwks_uri: String,
}

/// The keys of the provider.
#[derive(Debug)]
pub(crate) struct Keys {
    issuer: String,
    client: Client<HttpsConnector<HttpConnector>, Empty<Bytes>>,
    /// Held by the one that fetches.
    turn: Semaphore,
    current: RwLock<Current>,
}

#[derive(Clone, Debug, Default)]
struct Current {
    keys: Arc<[(String, DecodingKey)]>,
    fetched_at: Option<Instant>,
    tried_at: Option<Instant>,
}

impl Current {
    /// Returns the key with this id. A token without one has the only key.
    fn find(&self, id: &str) -> Option<DecodingKey> {
        let only = || self.keys.first().filter(|_| id.is_empty() && self.keys.len() == 1);
        self.keys.iter().find(|(known, _)| known == id).or_else(only).map(|(_, key)| key.clone())
    }

    fn is_fresh(&self) -> bool {
        self.fetched_at.is_some_and(|at| at.elapsed() < AGE_MAX)
    }
}

impl Keys {
    pub(crate) fn new(options: &ProviderOptions) -> Result<Self, ProviderError> {
        let builder = HttpsConnectorBuilder::new().with_tls_config(config(options.authority.as_deref())?);
        let client = Client::builder(TokioExecutor::new()).build(builder.https_or_http().enable_http1().build());
        let issuer = options.issuer.clone();
        Ok(Self { issuer, client, turn: Semaphore::new(1), current: RwLock::default() })
    }

    /// Returns the key with this id, and fetches the keys before if they may have changed.
    pub(crate) async fn find(&self, id: &str) -> Option<DecodingKey> {
        let known = self.current();
        let key = known.find(id);
        if key.is_some() && known.is_fresh() {
            return key;
        }
        let _turn = self.turn.acquire().await;
        let now = self.current();
        if now.fetched_at == known.fetched_at && now.tried_at.is_none_or(|at| at.elapsed() >= FETCH_PAUSE) {
            self.fetch().await;
        }
        // Without an answer, the earlier keys stay in use.
        self.current().find(id)
    }

    async fn fetch(&self) {
        self.change(|current| current.tried_at = Some(Instant::now()));
        let fetched = timeout(FETCH_TIMEOUT, async {
            let description: Description =
                self.get(&format!("{}{DESCRIPTION}", self.issuer.trim_end_matches('/'))).await?;
            self.get::<JwkSet>(&description.jwks_uri).await
        });
        match fetched.await {
            Ok(Ok(set)) => {
                let key = |key: &Jwk| Some((key.common.key_id.clone().unwrap_or_default(), key_of(key)?));
                let keys = set.keys.iter().filter_map(key).collect();
                self.change(|current| (current.keys, current.fetched_at) = (keys, Some(Instant::now())));
            }
            Ok(Err(error)) => tracing::warn!("{error}"),
            Err(_) => tracing::warn!(issuer = self.issuer, "the identity provider does not answer"),
        }
    }

    async fn get<T: DeserializeOwned>(&self, address: &str) -> Result<T, ProviderError> {
        let failed = |reason: String| ProviderError::Answer { address: address.to_owned(), reason };
        let uri: Uri = address.parse().map_err(|_| failed("it is not a valid URL".to_owned()))?;
        let answer = self.client.get(uri).await.map_err(|error| failed(whole(&error)))?;
        if !answer.status().is_success() {
            return Err(failed(format!("status {}", answer.status())));
        }
        let body = Limited::new(answer.into_body(), ANSWER_BYTES_MAX).collect().await;
        let body = body.map_err(|error| failed(error.to_string()))?.to_bytes();
        serde_json::from_slice(&body).map_err(|error| failed(error.to_string()))
    }

    fn current(&self) -> Current {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn change(&self, change: impl FnOnce(&mut Current)) {
        change(&mut self.current.write().unwrap_or_else(PoisonError::into_inner));
    }
}

/// Returns an error with its causes, of which the first says little.
fn whole(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text += &format!(": {error}");
        cause = error.source();
    }
    text
}

fn config(authority: Option<&Path>) -> Result<ClientConfig, ProviderError> {
    let shown = || authority.map_or_else(|| "the system".to_owned(), |path| path.display().to_string());
    let failed = |reason: String| ProviderError::Authority { path: shown(), reason };
    let provider = Arc::new(provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| failed(error.to_string()))?;
    let roots = match authority {
        Some(path) => {
            let text = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
            let certificates = CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>();
            certificates.map_err(|error| failed(error.to_string()))?
        }
        // A machine without authorities still reaches a provider without encryption.
        None => rustls_native_certs::load_native_certs().certs,
    };
    let mut store = RootCertStore::empty();
    let (added, _unusable) = store.add_parsable_certificates(roots);
    if authority.is_some() && added == 0 {
        return Err(failed("it contains no PEM certificate".to_owned()));
    }
    Ok(builder.with_root_certificates(store).with_no_client_auth())
}

#[allow(deprecated, reason = "the provider with post-quantum algorithms needs CMake and minutes of compiling C")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}
