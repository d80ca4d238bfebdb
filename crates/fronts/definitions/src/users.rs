//! Reads users and permissions in RabbitMQ's JSON.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use highwater_service::login::{Mechanism, Password};
use highwater_service::management::{Permissions, UserChange};
use highwater_service::{ApiError, Result};

use super::Fields;

impl Fields {
    /// Returns the user that the fields describe.
    pub fn user(&self, name: &str) -> Result<UserChange> {
        let tags =
            self.tags()?.ok_or_else(|| ApiError::invalid("tags_not_present: 'tags' is missing; it may be empty"))?;
        let password = match (self.text("password")?, self.text("password_hash")?) {
            (None, None) => None,
            (None | Some(""), None | Some("")) => Some(Password::None),
            (Some(password), None | Some("")) => Some(Password::Plain(password.to_owned())),
            (None | Some(""), Some(hash)) => Some(self.hashed(hash)?),
            (Some(_), Some(_)) => return Err(ApiError::invalid("give either 'password' or 'password_hash', not both")),
        };
        Ok(UserChange { name: name.to_owned(), password, tags })
    }

    fn hashed(&self, hash: &str) -> Result<Password> {
        let algorithm = self.text("hashing_algorithm")?.unwrap_or_default().to_ascii_lowercase();
        let mechanism = match algorithm.trim_start_matches("rabbit_password_hashing_") {
            "" | "sha256" => Mechanism::Sha256,
            "sha512" => Mechanism::Sha512,
            other => {
                return Err(ApiError::invalid(format!(
                    "the hashing algorithm {other:?} is not supported; send the password"
                )));
            }
        };
        let bytes = BASE64_STANDARD.decode(hash).map_err(|_| ApiError::invalid("'password_hash' must be in base64"))?;
        Ok(Password::Hashed(mechanism, bytes.into()))
    }

    /// Returns the permissions that the fields describe.
    pub fn permissions(&self, user: &str, vhost: &str) -> Result<Permissions> {
        let patterns = [self.required("configure")?, self.required("write")?, self.required("read")?];
        Ok(Permissions { user: user.to_owned(), vhost: vhost.to_owned(), patterns: patterns.map(str::to_owned) })
    }
}
