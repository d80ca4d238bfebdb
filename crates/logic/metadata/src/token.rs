//! Tokens: passwords for programs, each of which can be withdrawn alone.

use bytes::Bytes;
use highwater_types::{Timestamp, message};

/// The most tokens of a cluster.
pub const TOKENS_MAX: usize = 10_000;

/// A token. It is random and long, so its hash needs no salt.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    /// The name by which it is withdrawn.
    pub name: String,
    /// The user who logs in with it.
    pub user: String,
    /// The SHA-256 hash of the token.
    pub digest: Bytes,
    /// The end of its validity; `None` if it has none.
    pub expires_at: Option<Timestamp>,
}

message! { Token { name = 1, user = 2, digest = 3, expires_at = 4 } }

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Token").field("name", &self.name).field("user", &self.user).finish_non_exhaustive()
    }
}

impl Token {
    /// Returns whether the token is still valid.
    pub fn is_valid_at(&self, now: Timestamp) -> bool {
        self.expires_at.is_none_or(|end| now < end)
    }
}
