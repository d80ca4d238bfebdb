//! Reads users, permissions and limits in RabbitMQ's JSON.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use highwater_routing::limit::{Limit, Limited};
use highwater_service::login::{Mechanism, Password};
use highwater_service::management::{LimitChange, Permission, Scope, UserChange};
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
                    "the hashing algorithm {other:?} is not supported, only SHA-256 and SHA-512 are; send the password"
                )));
            }
        };
        let bytes = BASE64_STANDARD.decode(hash).map_err(|_| ApiError::invalid("'password_hash' must be in base64"))?;
        Ok(Password::Hashed(mechanism, bytes.into()))
    }

    /// Returns the permission that the fields describe.
    pub fn permission(&self, scope: Scope) -> Result<Permission> {
        let configure = if scope.exchange.is_some() { "" } else { self.required("configure")? };
        let [configure, write, read] = [configure, self.required("write")?, self.required("read")?].map(str::to_owned);
        Ok(Permission { scope, configure, write, read })
    }

    /// Returns the exchange of a topic permission.
    pub fn permitted_exchange(&self) -> Result<String> {
        self.required("exchange").map(str::to_owned)
    }

    /// Returns the limit with this name and the value of a field. A negative one stands for no limit.
    pub fn limit(&self, of: Limited, name: &str, field: &str) -> Result<LimitChange> {
        let value: i64 = self.integer(field)?.ok_or_else(|| ApiError::invalid(format!("'{field}' is missing")))?;
        Ok(LimitChange { value: u64::try_from(value).ok(), ..no_limit(of, name)? })
    }
}

/// Returns the change that removes the limit with this name.
pub fn no_limit(of: Limited, name: &str) -> Result<LimitChange> {
    let Some(limit) = of.limits().into_iter().find(|limit| limit.name() == name) else {
        let known = of.limits().map(Limit::name).join(" and ");
        return Err(ApiError::invalid(format!("{of} cannot have the limit {name:?}; its limits are {known}")));
    };
    Ok(LimitChange { of, limit, value: None })
}
