//! Secrets and signatures as the specification Standard Webhooks has them.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_service::login::random;
use ring::hmac;

use crate::problem::{Problem, Result};

const PREFIX: &str = "whsec_";

pub(crate) fn new_secret() -> Bytes {
    Bytes::copy_from_slice(&random::<32>())
}

pub(crate) fn secret_text(secret: &[u8]) -> String {
    format!("{PREFIX}{}", BASE64_STANDARD.encode(secret))
}

pub(crate) fn parse_secret(text: &str) -> Result<Bytes> {
    let secret = text.strip_prefix(PREFIX).and_then(|base64| BASE64_STANDARD.decode(base64).ok());
    secret.map(Bytes::from).ok_or_else(|| Problem::invalid(format!("secret must be {PREFIX} followed by base64")))
}

pub(super) fn sign(secret: &[u8], id: &str, seconds: i64, body: &[u8]) -> String {
    let mut signature = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, secret));
    signature.update(format!("{id}.{seconds}.").as_bytes());
    signature.update(body);
    format!("v1,{}", BASE64_STANDARD.encode(signature.sign()))
}
