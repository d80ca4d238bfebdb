//! The keys of the identity provider: fetched once an hour in the background, and when a token has a new one.
#![allow(
    clippy::disallowed_methods,
    reason = "the age of the keys is real time, and the authority is the operator's file"
)]

use std::net::IpAddr;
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
    turn: Arc<Semaphore>,
    current: RwLock<Current>,
}

#[derive(Clone, Debug, Default)]
struct Current {
    keys: Arc<[(String, DecodingKey)]>,
    fetched_at: Option<Instant>,
    /// The end of the latest attempt.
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

    fn may_fetch(&self) -> bool {
        self.tried_at.is_none_or(|at| at.elapsed() >= FETCH_PAUSE)
    }
}

impl Keys {
    pub(crate) fn new(options: &ProviderOptions) -> Result<Self, ProviderError> {
        let builder = HttpsConnectorBuilder::new().with_tls_config(config(options.authority.as_deref())?);
        let client = Client::builder(TokioExecutor::new()).build(builder.https_or_http().enable_http1().build());
        let issuer = options.issuer.clone();
        Ok(Self { issuer, client, turn: Arc::new(Semaphore::new(1)), current: RwLock::default() })
    }

    /// Returns the key with this id. Waits for the provider only if the key is unknown.
    pub(crate) async fn find(self: &Arc<Self>, id: &str) -> Option<DecodingKey> {
        let known = self.current();
        if let Some(key) = known.find(id) {
            if !known.is_fresh() {
                self.begin_fetch();
            }
            return Some(key);
        }
        self.begin_fetch();
        let _fetched = self.turn.acquire().await;
        self.current().find(id)
    }

    /// Starts a fetch, unless one is running or has just ended. It is a task of its own, so that a client that gives up
    /// does not cancel it. Without an answer, the earlier keys stay in use.
    fn begin_fetch(self: &Arc<Self>) {
        if let Ok(turn) = Arc::clone(&self.turn).try_acquire_owned()
            && self.current().may_fetch()
        {
            let keys = Arc::clone(self);
            tokio::spawn(async move {
                keys.fetch().await;
                drop(turn);
            });
        }
    }

    async fn fetch(&self) {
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
        self.change(|current| current.tried_at = Some(Instant::now()));
    }

    async fn get<T: DeserializeOwned>(&self, address: &str) -> Result<T, ProviderError> {
        let failed = |reason: String| ProviderError::Answer { address: address.to_owned(), reason };
        let uri: Uri = address.parse().map_err(|_| failed("it is not a valid URL".to_owned()))?;
        if !is_secure_address(address) {
            return Err(failed("it does not begin with https://".to_owned()));
        }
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

/// Returns whether keys may be fetched from an address: it uses HTTPS, or is on this machine. Whoever can change the keys
/// on their way can log in as everybody.
#[must_use]
pub fn is_secure_address(address: &str) -> bool {
    let Ok(uri) = address.parse::<Uri>() else { return false };
    let Some(host) = uri.host() else { return false };
    let ip = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    let is_local = host.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|ip| ip.is_loopback());
    uri.scheme_str() == Some("https") || (uri.scheme_str() == Some("http") && is_local)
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

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::net::TcpListener;

    use super::*;

    fn keys_of(issuer: String) -> Arc<Keys> {
        let options =
            ProviderOptions { issuer, audience: "a".to_owned(), user_claim: "sub".to_owned(), authority: None };
        Arc::new(Keys::new(&options).unwrap())
    }

    #[test]
    fn only_this_machine_is_reached_without_https() {
        for address in ["https://login.example/a", "http://localhost:8080/a", "http://127.0.0.2", "http://[::1]:1/"] {
            assert!(is_secure_address(address), "{address}");
        }
        let others = ["localhost.login.invalid", "127.0.0.1.login.invalid", "localhost@login.invalid", "login.invalid"];
        for address in others.map(|host| format!("http://{host}")) {
            assert!(!is_secure_address(&address), "{address}");
        }
        assert!(["", "localhost", "https://", "ftp://localhost"].iter().all(|address| !is_secure_address(address)));
    }

    #[tokio::test]
    async fn keys_are_not_fetched_without_https() {
        // This address reaches only this machine, but is no loopback address.
        let refused = keys_of(String::new()).get::<JwkSet>("http://0.0.0.0:1/keys").await.unwrap_err();
        assert!(refused.to_string().ends_with("it does not begin with https://"), "{refused}");
    }

    #[tokio::test]
    async fn a_known_key_does_not_wait_for_a_provider_that_hangs() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        crate::signatures::install();
        let keys = keys_of(format!("http://{}", silent.local_addr().unwrap()));
        keys.change(|current| current.keys = [("one".to_owned(), DecodingKey::from_secret(b"old").unwrap())].into());
        for _ in 0..3 {
            assert!(keys.find("one").now_or_never().flatten().is_some());
        }
        timeout(Duration::from_secs(30), silent.accept()).await.expect("it is asked in the background").unwrap();
    }
}
