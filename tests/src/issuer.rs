//! An identity provider on loopback, which issues tokens for tests.
#![allow(clippy::indexing_slicing, reason = "the provider made what it slices")]

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};

/// The audience of its tokens.
pub const AUDIENCE: &str = "orders";

/// A key for tokens.
#[derive(Debug)]
pub struct SigningKey(EcdsaKeyPair);

/// The provider. Its only key has the id `one`.
#[derive(Debug)]
pub struct Issuer {
    /// Its address, which is in its tokens.
    pub address: String,
    pub key: SigningKey,
    key_set: String,
    asked: Arc<AtomicUsize>,
}

impl SigningKey {
    /// Creates a key.
    ///
    /// # Panics
    /// If the system has no random numbers.
    #[must_use]
    pub fn create() -> Self {
        let random = SystemRandom::new();
        let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).expect("random numbers");
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key.as_ref(), &random);
        Self(key.expect("a new key is valid"))
    }
}

fn encoded(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

fn answer(request: &str, keys: &str, description: &str) -> String {
    let (path, headers) = (request.split(' ').nth(1).unwrap_or_default(), request.to_ascii_lowercase());
    let (status, body) = match path.split_once('?').unwrap_or((path, path)) {
        // The firewalls in front of some providers do this.
        _ if !headers.contains("\nuser-agent: ") => ("403 Forbidden".to_owned(), ""),
        ("/private/keys", _) if !headers.contains("bearer service-account\r") => ("403 Forbidden".to_owned(), ""),
        ("/keys" | "/private/keys", _) => ("200 OK".to_owned(), keys),
        ("/redirect" | "/loop", location) => (format!("302 Found\r\nlocation: {location}"), ""),
        _ => ("200 OK".to_owned(), description),
    };
    format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

impl Issuer {
    /// Serves the description and the keys, each request on a connection of its own. The keys are at `/keys`, and for the
    /// bearer token `service-account` at `/private/keys`. `/redirect?ADDRESS` and `/loop` redirect.
    ///
    /// # Panics
    /// If loopback has no free port.
    #[must_use]
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port of loopback");
        let address = format!("http://{}", listener.local_addr().expect("a bound socket has an address"));
        let key = SigningKey::create();
        let (x, y) = key.0.public_key().as_ref().split_at(33);
        let key_set = json!({"kty": "EC", "crv": "P-256", "kid": "one", "x": encoded(&x[1..]), "y": encoded(y)});
        let unknown = json!({"kty": "AKP", "alg": "ML-DSA-65", "kid": "two", "pub": "AA"});
        let key_set = json!({"keys": [unknown, key_set]}).to_string();
        let keys = key_set.clone();
        let description = json!({"issuer": address, "jwks_uri": format!("{address}/keys")}).to_string();
        let asked = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&asked);
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                let mut request = [0; 4_096];
                let Ok(length) = stream.read(&mut request) else { continue };
                counted.fetch_add(1, Ordering::Relaxed);
                let answer = answer(&String::from_utf8_lossy(&request[..length]), &keys, &description);
                let _client_is_gone = stream.write_all(answer.as_bytes());
            }
        });
        Self { address, key, key_set, asked }
    }

    /// Returns its keys as a JSON Web Key Set, which also has a key of a kind that no node knows.
    #[must_use]
    pub fn key_set(&self) -> &str {
        &self.key_set
    }

    /// Returns the number of requests so far.
    #[must_use]
    pub fn asked(&self) -> usize {
        self.asked.load(Ordering::Relaxed)
    }

    /// Returns a token for `ann` with some claims replaced.
    #[must_use]
    pub fn token(&self, changes: &Value) -> String {
        self.token_of(&self.key, &json!({"alg": "ES256", "kid": "one"}), changes)
    }

    /// Returns the same with another key and header.
    ///
    /// # Panics
    /// If `changes` is no object.
    #[must_use]
    pub fn token_of(&self, key: &SigningKey, header: &Value, changes: &Value) -> String {
        let mut claims = json!({"iss": self.address, "aud": [AUDIENCE], "sub": "ann", "exp": 4_000_000_000_u64});
        for (name, value) in changes.as_object().expect("claims are an object") {
            claims[name] = value.clone();
        }
        let signed = format!("{}.{}", encoded(header.to_string()), encoded(claims.to_string()));
        let signature = key.0.sign(&SystemRandom::new(), signed.as_bytes()).expect("a key signs");
        format!("{signed}.{}", encoded(signature))
    }
}
