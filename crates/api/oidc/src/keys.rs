//! The keys of the identity provider: fetched once an hour in the background, and when a token has a new one.
#![allow(clippy::disallowed_methods, reason = "the age of the keys is real time, and their file is the operator's")]

use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use highwater_types::text_file;
use jsonwebtoken::DecodingKey;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::fetch::Fetcher;
use crate::signatures::key_of;
use crate::{ProviderError, ProviderOptions, TokenError};

/// The time after which the keys are fetched again.
const AGE_MAX: Duration = Duration::from_secs(60 * 60);
/// The pause between two fetches, so that tokens with invented keys do not keep the provider busy.
const FETCH_PAUSE: Duration = Duration::from_secs(10);
/// The pause after a fetch that failed, during which no client with a new key can log in.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Shorter than the time that a Kafka connection has for its login.
const FETCH_TIMEOUT: Duration = Duration::from_secs(8);
/// Where every provider describes itself.
const DESCRIPTION: &str = "/.well-known/openid-configuration";

/// Where the keys are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// At the address that the issuer's description names.
    Discovery,
    Address(String),
    File(PathBuf),
}

/// The keys with their ids.
type KeySet = Arc<[(String, DecodingKey)]>;

/// The part of the provider's description that is needed.
#[derive(Debug, Deserialize)]
struct Description {
    jwks_uri: String,
}

/// The keys of the provider.
#[derive(Debug)]
pub(crate) struct Keys {
    issuer: String,
    source: KeySource,
    fetcher: Fetcher,
    /// Held by the one that fetches.
    turn: Arc<Semaphore>,
    current: RwLock<Current>,
}

#[derive(Clone, Debug, Default)]
struct Current {
    keys: KeySet,
    fetched_at: Option<Instant>,
    /// The end of the latest attempt.
    tried_at: Option<Instant>,
    /// The reason why that attempt failed.
    failure: Option<Arc<str>>,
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
        let pause = if self.failure.is_some() { RETRY_PAUSE } else { FETCH_PAUSE };
        self.tried_at.is_none_or(|at| at.elapsed() >= pause)
    }
}

impl Keys {
    pub(crate) fn new(options: &ProviderOptions) -> Result<Self, ProviderError> {
        if let KeySource::File(path) = &options.keys {
            let keys = std::fs::read(path).map_err(|error| error.to_string()).and_then(|text| parse(&text));
            keys.map_err(|reason| ProviderError::Keys { place: path.display().to_string(), reason })?;
        }
        let (issuer, source, fetcher) = (options.issuer.clone(), options.keys.clone(), Fetcher::new(options)?);
        Ok(Self { issuer, source, fetcher, turn: Arc::new(Semaphore::new(1)), current: RwLock::default() })
    }

    /// Returns the key with this id. Waits for the provider only if the key is unknown.
    pub(crate) async fn find(self: &Arc<Self>, id: &str) -> Result<DecodingKey, TokenError> {
        let known = self.current();
        if let Some(key) = known.find(id) {
            if !known.is_fresh() || matches!(self.source, KeySource::File(_)) {
                self.begin_fetch();
            }
            return Ok(key);
        }
        self.begin_fetch();
        let _fetched = self.turn.acquire().await;
        let known = self.current();
        known.find(id).ok_or_else(|| match known.failure {
            Some(_) => TokenError::KeysUnavailable,
            None => TokenError::UnknownKey { id: id.to_owned() },
        })
    }

    /// Starts a fetch, unless one is running or has just ended. It is a task of its own, so that a client that gives up
    /// does not cancel it. Without an answer, the earlier keys stay in use.
    pub(crate) fn begin_fetch(self: &Arc<Self>) {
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
        let late = |_| ProviderError::Keys {
            place: self.issuer.clone(),
            reason: format!("no answer within {FETCH_TIMEOUT:?}"),
        };
        let fetched = timeout(FETCH_TIMEOUT, self.read()).await.map_err(late).flatten();
        let failure: Option<Arc<str>> = fetched.as_ref().err().map(|error| error.to_string().into());
        match (&failure, self.current().failure) {
            (Some(now), before) if before.as_ref() != Some(now) => tracing::warn!("{now}"),
            (None, Some(_)) => tracing::info!("the keys of the identity provider are available again"),
            _ => {}
        }
        self.change(|current| {
            (current.tried_at, current.failure) = (Some(Instant::now()), failure);
            if let Ok(keys) = fetched {
                (current.keys, current.fetched_at) = (keys, current.tried_at);
            }
        });
    }

    async fn read(&self) -> Result<KeySet, ProviderError> {
        let place = match &self.source {
            KeySource::File(path) => {
                let keys = tokio::fs::read(path).await.map_err(|error| error.to_string()).and_then(|text| parse(&text));
                return keys.map_err(|reason| ProviderError::Keys { place: path.display().to_string(), reason });
            }
            KeySource::Address(address) => address.clone(),
            KeySource::Discovery => self.discover().await?,
        };
        let keys = self.fetcher.get(&place).await.and_then(|text| parse(&text));
        keys.map_err(|reason| ProviderError::Keys { place, reason })
    }

    /// Returns the address of the keys.
    async fn discover(&self) -> Result<String, ProviderError> {
        let place = format!("{}{DESCRIPTION}", self.issuer.trim_end_matches('/'));
        let described =
            |text: bytes::Bytes| highwater_json::read::<Description>(&text).map_err(|error| error.to_string());
        let description = self.fetcher.get(&place).await.and_then(described);
        description.map(|found| found.jwks_uri).map_err(|reason| ProviderError::Keys { place, reason })
    }

    fn current(&self) -> Current {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn change(&self, change: impl FnOnce(&mut Current)) {
        change(&mut self.current.write().unwrap_or_else(PoisonError::into_inner));
    }
}

/// Reads a JSON Web Key Set. It may also have keys for encryption, and keys of kinds that are unknown here.
fn parse(text: &[u8]) -> Result<KeySet, String> {
    #[derive(Deserialize)]
    struct Set {
        keys: Vec<Value>,
    }

    let text = text_file::decode(text).map_err(|error| error.to_string())?;
    let Set { keys } = highwater_json::read(&text).map_err(|error| format!("it is not a JSON Web Key Set: {error}"))?;
    let known = keys.into_iter().filter_map(|key| serde_json::from_value::<Jwk>(key).ok());
    let signing = known.filter(|key| key.common.public_key_use != Some(PublicKeyUse::Encryption));
    let keys: KeySet =
        signing.filter_map(|key| Some((key.common.key_id.clone().unwrap_or_default(), key_of(&key)?))).collect();
    if keys.is_empty() { Err("it has no RSA, P-256, P-384 or Ed25519 key for signatures".to_owned()) } else { Ok(keys) }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_known_key_does_not_wait_for_a_provider_that_hangs() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        crate::signatures::install();
        let keys =
            Arc::new(Keys::new(&crate::tests::options(&format!("http://{}", silent.local_addr().unwrap()))).unwrap());
        keys.change(|current| current.keys = [("one".to_owned(), DecodingKey::from_secret(b"old").unwrap())].into());
        for _ in 0..3 {
            assert!(keys.find("one").now_or_never().unwrap().is_ok());
        }
        timeout(Duration::from_secs(30), silent.accept()).await.expect("it is asked in the background").unwrap();
    }
}
