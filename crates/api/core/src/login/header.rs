//! Logins by HTTP's header `Authorization`, which gRPC has as well, and those of clients that send none.

use highwater_types::ErrorCode;
use subtle::ConstantTimeEq as _;

use super::{Login, Proof, certificates, hash, refused};
use crate::Service;
use crate::error::{ApiError, Result};
use crate::service::Shared;

impl Service {
    /// Logs in with the value of HTTP's header `Authorization`.
    pub async fn login_by_header(&self, authorization: &[u8]) -> Result<Login> {
        let text = std::str::from_utf8(authorization).map_err(|_| refused())?;
        let (scheme, value) = text.split_once(' ').ok_or_else(refused)?;
        let (value, decoded) = (value.trim(), || hash::from_base64(value.trim()).ok_or_else(refused));
        if scheme.eq_ignore_ascii_case("basic") {
            let decoded = String::from_utf8(decoded()?).map_err(|_| refused())?;
            let (name, password) = decoded.split_once(':').ok_or_else(refused)?;
            return self.login_with_password(name, password).await;
        }
        if scheme.eq_ignore_ascii_case("bearer") {
            return self.login_with_token(value).await;
        }
        if scheme.eq_ignore_ascii_case(hash::NODE_SCHEME) {
            let image = self.router.image();
            let is_node = !image.node_secret().is_empty() && bool::from(image.node_secret().ct_eq(&decoded()?));
            return if is_node { Ok(Login::Node) } else { Err(refused()) };
        }
        Err(ApiError::new(
            ErrorCode::Unauthenticated,
            "log in with a user and a password (Basic), or with a token (Bearer)",
        ))
    }
}

impl Shared {
    /// Logs in a client by its certificate, or without anything if the cluster needs no login.
    pub fn login_without_password(&self, certificate_name: Option<&str>) -> Option<Login> {
        let rules = &self.logins.options.certificate_rules;
        let user = certificate_name.and_then(|name| certificates::user_of(rules, name));
        match user {
            Some(name) => Some(Login::User { name: name.into(), by: Proof::External(None) }),
            None => (!self.needs_login()).then_some(Login::Anonymous),
        }
    }
}
