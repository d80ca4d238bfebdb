//! Logins by HTTP's header `Authorization`, which gRPC has as well, and those of clients that send none.

use highwater_types::ErrorCode;
use subtle::ConstantTimeEq as _;

use super::{Login, Proof, RemoteClient, certificates, hash, refused};
use crate::service::Service;
use crate::service::error::{ApiError, Result};

impl Service {
    /// Logs in with the value of HTTP's header `Authorization`; `None` if the client sent none.
    ///
    /// # Errors
    /// When the login is wrong, or missing although clients need one.
    pub async fn login_by_header(&self, authorization: Option<&[u8]>, client: &RemoteClient) -> Result<Login> {
        self.check_header(authorization, client).await.inspect(|_| client.note_login())
    }

    async fn check_header(&self, authorization: Option<&[u8]>, client: &RemoteClient) -> Result<Login> {
        let Some(authorization) = authorization else {
            let missing = || ApiError::new(ErrorCode::Unauthenticated, "this cluster needs a user and a password");
            return self.login_without_password(client).ok_or_else(missing);
        };
        let text = std::str::from_utf8(authorization).map_err(|_| refused())?;
        let (scheme, value) = text.split_once(' ').ok_or_else(refused)?;
        let (value, decoded) = (value.trim(), || hash::from_base64(value.trim()).ok_or_else(refused));
        if scheme.eq_ignore_ascii_case("basic") {
            let decoded = String::from_utf8(decoded()?).map_err(|_| refused())?;
            let (name, password) = decoded.split_once(':').ok_or_else(refused)?;
            return self.login_with_password(name, password, client.address).await;
        }
        if scheme.eq_ignore_ascii_case("bearer") {
            return self.login_with_token(value, client.address).await;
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

    /// Logs in a client by its certificate, or without anything if the cluster needs no login.
    #[must_use]
    pub fn login_without_password(&self, client: &RemoteClient) -> Option<Login> {
        let rules = &self.logins.options.certificate_rules;
        let user = client.certificate_name.as_deref().and_then(|name| certificates::user_of(rules, name));
        match user {
            Some(name) => Some(Login::User { name: name.into(), by: Proof::External(None) }),
            None => (!self.needs_login()).then_some(Login::Anonymous),
        }
    }
}
