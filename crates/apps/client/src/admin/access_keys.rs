//! Access keys, with which the clients of Amazon SQS and SNS sign their requests.

use std::fmt;
use std::time::Duration;

use highwater_proto::v1;
use highwater_types::Timestamp;

use super::Admin;
use super::tokens::lifetime_ms;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::wire_structs;

/// An access key, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessKey {
    /// The name.
    pub name: String,
    /// The user who logs in with it.
    pub user: String,
    /// The value for `AWS_ACCESS_KEY_ID`.
    pub id: String,
    /// The expiry time; `None` if it never expires.
    pub expires_at: Option<Timestamp>,
}

/// What a program needs to use an access key.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKeyCredentials {
    /// The value for `AWS_ACCESS_KEY_ID`.
    pub id: String,
    /// The value for `AWS_SECRET_ACCESS_KEY`.
    pub secret: String,
}

wire_structs! {
    AccessKey => AccessKey { name, user, id, expires_at = expires_at_ms }
    CreateAccessKeyResponse => AccessKeyCredentials { id, secret }
}

impl fmt::Debug for AccessKeyCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKeyCredentials").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Admin {
    /// Creates an access key for a user. No other call returns its secret.
    ///
    /// # Errors
    /// Fails if the user does not exist or the name is taken, or if the request fails.
    pub async fn create_access_key(
        &self,
        name: &str,
        user: &str,
        lifetime: Option<Duration>,
    ) -> Result<AccessKeyCredentials, RequestError> {
        let (name, user) = (name.to_owned(), user.to_owned());
        let message = v1::CreateAccessKeyRequest { name, user, lifetime_ms: lifetime.map(lifetime_ms) };
        self.call(RetryPolicy::OnlyIfNotDone, message, |answer| answer).await
    }

    /// Revokes an access key, and ends the long polls that were signed with it.
    ///
    /// # Errors
    /// Fails if there is no such key, or if the request fails.
    pub async fn delete_access_key(&self, name: &str) -> Result<(), RequestError> {
        self.call(RetryPolicy::OnlyIfNotDone, v1::DeleteAccessKeyRequest { name: name.to_owned() }, |_| ()).await
    }

    /// Returns all access keys, sorted by name.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_access_keys(&self) -> Result<Vec<AccessKey>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListAccessKeysRequest {}, |answer| answer.keys).await
    }
}
