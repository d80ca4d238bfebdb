//! Logins by token: those of the cluster itself, and those of the identity provider.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use highwater_metadata::{Command, MetadataImage, Token};
use highwater_oidc::TokenError;
use highwater_proto::v1;
use highwater_types::{ErrorCode, Timestamp};

use super::hash::{Digest, Mechanism, random};
use super::{Login, Proof};
use crate::Service;
use crate::error::{ApiError, Result};

/// The beginning of every token of the cluster, by which tools that search for secrets find one in the wrong place.
const PREFIX: &str = "hw_";
/// The encoded `{` with which every JSON Web Token begins, if no white space follows it.
const JWT_PREFIX: &str = "eyJ";
const SECRET_BYTES: usize = 32;

/// Returns the hash by which a token is known.
fn digest(secret: &str) -> Digest {
    let mut digest = Digest::default();
    digest.copy_from_slice(&Mechanism::Sha256.hash(secret.as_bytes()));
    digest
}

/// Returns whether a text may contain a token of the cluster, or one of an identity provider.
pub fn looks_like_token(text: &str) -> bool {
    [PREFIX, JWT_PREFIX]
        .iter()
        .any(|prefix| text.split_once(prefix).is_some_and(|(_, rest)| rest.len() >= SECRET_BYTES))
}

/// Returns a new token, or the secret of a new access key.
pub(super) fn new_secret() -> String {
    format!("{PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(random::<SECRET_BYTES>()))
}

fn refused_token() -> ApiError {
    ApiError::new(ErrorCode::Unauthenticated, "the token is unknown, has expired or was revoked")
}

impl Service {
    /// Logs in with a token of the cluster or of the identity provider.
    ///
    /// # Errors
    /// When the token is invalid, expired or withdrawn, or cannot be checked at the moment.
    pub async fn login_with_token(&self, token: &str) -> Result<Login> {
        let login = match self.login_with_own_token(token, &self.router.image()) {
            Some(login) => Ok(login),
            None => self.login_with_provider(token).await.unwrap_or_else(|| Err(refused_token())),
        };
        if login.as_ref().is_err_and(|error| error.code == ErrorCode::Unauthenticated) {
            self.delay_failed_login("").await;
        }
        login
    }

    /// Logs in with a token of the identity provider; `None` if there is no provider, or the text is no such token.
    pub(super) async fn login_with_provider(&self, token: &str) -> Option<Result<Login>> {
        let provider = self
            .logins
            .options
            .provider
            .as_ref()
            .filter(|_| !token.starts_with(PREFIX) && token.split('.').count() == 3)?;
        Some(match provider.check(token, &self.clock.candidates()).await {
            Ok(identity) => {
                let end = i64::try_from(identity.expires_at_seconds.saturating_mul(1_000)).unwrap_or(i64::MAX);
                Ok(Login::User { name: identity.user.into(), by: Proof::External(Some(Timestamp::from_ms(end))) })
            }
            Err(error @ TokenError::KeysUnavailable) => {
                Err(ApiError::new(ErrorCode::LeaderUnavailable, error.to_string()))
            }
            Err(error) => Err(ApiError::new(ErrorCode::Unauthenticated, error.to_string())),
        })
    }

    /// Returns the login of a token of the cluster.
    pub(super) fn login_with_own_token(&self, token: &str, image: &MetadataImage) -> Option<Login> {
        let digest = token.starts_with(PREFIX).then(|| digest(token))?;
        let token = image.token(&digest).filter(|token| token.is_valid_at(self.clock.real().now))?;
        Some(Login::User { name: token.user.as_str().into(), by: Proof::Token(digest) })
    }

    /// Returns the end of a lifetime that begins now. `kind` names what has it.
    pub(super) fn expiry(&self, kind: &str, lifetime_ms: Option<i64>) -> Result<Option<Timestamp>> {
        match lifetime_ms.map(u64::try_from) {
            Some(Ok(lifetime)) if lifetime > 0 => Ok(Some(self.clock.real().now.plus_ms(lifetime))),
            Some(_) => Err(ApiError::invalid(format!("{kind} lifetime must be at least 1 ms"))),
            None => Ok(None),
        }
    }

    /// Creates a token, and returns it. The cluster keeps only its hash.
    pub async fn create_token(&self, request: v1::CreateTokenRequest) -> Result<v1::CreateTokenResponse> {
        let v1::CreateTokenRequest { name, user, lifetime_ms } = request;
        let secret = new_secret();
        let expires_at = self.expiry("token", lifetime_ms)?;
        let token = Token { name, user, digest: Bytes::copy_from_slice(&digest(&secret)), expires_at };
        self.change_access(Command::CreateToken(token)).await?;
        Ok(v1::CreateTokenResponse { secret })
    }

    /// Withdraws a token.
    pub async fn delete_token(&self, request: v1::DeleteTokenRequest) -> Result<v1::DeleteTokenResponse> {
        self.change_access(Command::RemoveToken { name: request.name }).await?;
        Ok(v1::DeleteTokenResponse {})
    }

    /// Lists the tokens, sorted by name.
    pub async fn list_tokens(&self, _: v1::ListTokensRequest) -> Result<v1::ListTokensResponse> {
        let image = self.router.image();
        let token = |Token { name, user, expires_at, .. }: &Token| v1::Token {
            name: name.clone(),
            user: user.clone(),
            expires_at_ms: expires_at.map(Timestamp::as_ms),
        };
        let mut tokens: Vec<_> = image.tokens().map(token).collect();
        tokens.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(v1::ListTokensResponse { tokens })
    }
}
