//! Tokens: passwords for programs, each of which can be withdrawn alone.

use std::time::Duration;

use highwater_proto::v1;
use highwater_types::Timestamp;

use super::Admin;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::wire_structs;

/// A token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// The name.
    pub name: String,
    /// The user who logs in with it.
    pub user: String,
    /// The expiry time; `None` if it never expires.
    pub expires_at: Option<Timestamp>,
}

wire_structs! {
    Token => Token { name, user, expires_at = expires_at_ms }
}

impl Admin {
    /// Creates a token for a user, and returns it. The cluster does not keep it. It logs in wherever the user's
    /// password does, and, without a user name, as HTTP's `Authorization: Bearer`.
    ///
    /// # Errors
    /// Fails if the user does not exist or the name is taken, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), Box<dyn std::error::Error>> {
    /// let day = std::time::Duration::from_secs(24 * 60 * 60);
    /// let token = admin.create_token("deploy", "billing", Some(90 * day)).await?;
    /// let client = highwater_client::Client::builder().login("billing", &token).connect().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn create_token(
        &self,
        name: &str,
        user: &str,
        lifetime: Option<Duration>,
    ) -> Result<String, RequestError> {
        let lifetime_ms = lifetime.map(lifetime_ms);
        let message = v1::CreateTokenRequest { name: name.to_owned(), user: user.to_owned(), lifetime_ms };
        self.call(RetryPolicy::OnlyIfNotDone, message, |answer| answer.secret).await
    }

    /// Revokes a token. Connections that use it are closed within seconds.
    ///
    /// # Errors
    /// Fails if there is no such token, or if the request fails.
    pub async fn delete_token(&self, name: &str) -> Result<(), RequestError> {
        let message = v1::DeleteTokenRequest { name: name.to_owned() };
        self.call(RetryPolicy::OnlyIfNotDone, message, |_| ()).await
    }

    /// Returns all tokens, sorted by name.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_tokens(&self) -> Result<Vec<Token>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListTokensRequest {}, |answer| answer.tokens).await
    }
}

pub(super) fn lifetime_ms(lifetime: Duration) -> i64 {
    i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX)
}
