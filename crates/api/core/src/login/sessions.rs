//! Sessions of browsers: a login as a signed text that every node accepts, so that none has to remember it.
//!
//! A session ends after [`SESSION_LIFETIME`], and with the password or token that began it.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use highwater_types::Timestamp;
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;

use super::{CLOCK_SKEW_MAX, Digest, Login, Mechanism, Proof};
use crate::service::Shared;

/// The longest life of a session.
pub const SESSION_LIFETIME: Duration = Duration::from_secs(12 * 60 * 60);

#[derive(Deserialize, Serialize)]
struct ConsoleSession {
    user: String,
    password_id: Option<u64>,
    token: Option<Digest>,
    expires_at_ms: i64,
}

impl Shared {
    /// Returns the text that stands for the login of a user; `None` for other logins.
    pub fn begin_session(&self, login: &Login) -> Option<String> {
        let Login::User { name, by } = login else { return None };
        let (password_id, token) = match by {
            Proof::Password(id) => (Some(*id), None),
            Proof::Token(digest) => (None, Some(*digest)),
            Proof::External(_) => (None, None),
            // A signature is for one request.
            Proof::AccessKey(_) => return None,
        };
        let lifetime = self.lifetime(login).unwrap_or(SESSION_LIFETIME).min(SESSION_LIFETIME);
        let expires_at_ms = self.clock.real().now.plus_ms(u64::try_from(lifetime.as_millis()).ok()?).as_ms();
        let session = ConsoleSession { user: name.to_string(), password_id, token, expires_at_ms };
        let content = BASE64_URL_SAFE_NO_PAD.encode(serde_json::to_vec(&session).ok()?);
        Some(format!("{content}.{}", self.session_signature(&content)))
    }

    /// Returns the login of a session that is still valid.
    pub fn login_with_session(&self, text: &str) -> Option<Login> {
        let (content, signature) = text.split_once('.')?;
        if !bool::from(self.session_signature(content).as_bytes().ct_eq(signature.as_bytes())) {
            return None;
        }
        let session: ConsoleSession = highwater_json::read(&BASE64_URL_SAFE_NO_PAD.decode(content).ok()?).ok()?;
        let expires_at = Timestamp::from_ms(session.expires_at_ms);
        let by = session.password_id.map(Proof::Password).or(session.token.map(Proof::Token));
        let login = Login::User { name: session.user.into(), by: by.unwrap_or(Proof::External(Some(expires_at))) };
        // A session that a clock far ahead has begun would otherwise last for as long as that was wrong.
        let left = Duration::from_millis(expires_at.ms_since(self.clock.real().now));
        let is_current = !left.is_zero() && left <= SESSION_LIFETIME + CLOCK_SKEW_MAX;
        (is_current && self.is_valid(&login, &self.router.image())).then_some(login)
    }

    fn session_signature(&self, content: &str) -> String {
        let image = self.router.image();
        // The nodes of a cluster without any users share no secret: there a session is for one process.
        let key: &[u8] = if image.node_secret().is_empty() { &self.logins.key } else { image.node_secret() };
        BASE64_URL_SAFE_NO_PAD.encode(Mechanism::Sha256.sign(key, format!("session {content}").as_bytes()))
    }
}
