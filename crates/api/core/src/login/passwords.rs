//! The forms in which an operator gives a password, and what is stored of each.

use bytes::Bytes;
use highwater_metadata::{User, Verifier};

use super::credentials::verifier_of;
use super::hash::Mechanism;
use super::{PASSWORD_BYTES_MAX, hash};
use crate::{ApiError, Result};

/// The bytes of the salt with which RabbitMQ's hash begins.
const IMPORTED_SALT_BYTES: usize = 4;

/// A new password.
#[derive(Clone)]
pub enum Password {
    /// The user logs in with tokens or certificates only.
    None,
    Plain(String),
    /// RabbitMQ's `password_hash`, decoded from base64: a salt, and the hash of that salt and the password.
    Hashed(Mechanism, Bytes),
}

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Password")
    }
}

impl Password {
    pub fn check(&self) -> Result<()> {
        match self {
            Self::Plain(text) if text.is_empty() || text.len() > PASSWORD_BYTES_MAX => {
                Err(ApiError::invalid(format!("password must be between 1 and {PASSWORD_BYTES_MAX} bytes long")))
            }
            Self::Hashed(mechanism, bytes) if bytes.len() != IMPORTED_SALT_BYTES + mechanism.hash(b"").len() => {
                Err(ApiError::invalid("password_hash does not have the length that its hashing_algorithm gives"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the text from which the verifier of a mechanism is derived, and RabbitMQ's salt.
    fn source(&self, wanted: Mechanism) -> Option<(String, Bytes)> {
        match self {
            Self::Plain(text) => Some((text.clone(), Bytes::new())),
            Self::Hashed(mechanism, bytes) if *mechanism == wanted => {
                Some((hash::to_base64(bytes), Bytes::copy_from_slice(bytes.get(..IMPORTED_SALT_BYTES)?)))
            }
            Self::Hashed(..) | Self::None => None,
        }
    }

    /// Takes some milliseconds of CPU time.
    pub(super) fn verifier(&self, mechanism: Mechanism) -> Verifier {
        let derive =
            |(text, imported_salt): (String, _)| Verifier { imported_salt, ..hash::verifier(mechanism, &text) };
        self.source(mechanism).map(derive).unwrap_or_default()
    }

    /// Returns whether it stands for this text. Takes as long.
    pub fn is(&self, text: &str) -> bool {
        Mechanism::ALL.into_iter().any(|mechanism| hash::is_password(mechanism, &self.verifier(mechanism), text))
    }

    /// Returns whether a user has this password in this form. Takes as long.
    pub fn is_of(&self, user: &User) -> bool {
        Mechanism::ALL.into_iter().all(|mechanism| match (verifier_of(user, mechanism), self.source(mechanism)) {
            (stored, Some((text, salt))) => {
                stored.imported_salt == salt && hash::is_derived_from(mechanism, stored, &text)
            }
            (stored, None) => stored.iterations == 0,
        })
    }
}
