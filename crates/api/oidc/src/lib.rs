//! Checks the tokens of an identity provider (OpenID Connect).
//!
//! Owns: the provider's keys, fetched when they are needed and kept for an hour, and the claims that a token must have.
//!
//! Never: asks the provider about a single token. A token is valid if one of the keys signed it, for this audience, and it
//! has not expired.

mod fetch;
mod keys;
mod signatures;

use std::path::PathBuf;
use std::sync::Arc;

use highwater_notation::url::without_login_and_query;
use highwater_types::Timestamp;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, decode, decode_header};
use serde_json::{Map, Value};

use self::keys::Keys;
use self::signatures::ALGORITHMS;

pub use self::fetch::{Proxy, is_secure_address};
pub use self::keys::KeySource;

/// The difference between the clocks of the provider and the node that is accepted, in seconds.
const LEEWAY_SECONDS: u64 = 30;

/// The identity provider, and what its tokens must say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderOptions {
    /// The address of the provider, as it is in its tokens.
    pub issuer: String,
    /// The name of the cluster at the provider.
    pub audience: String,
    /// The claim that has to contain the audience.
    pub audience_claim: String,
    /// The claim with the name of the user.
    pub user_claim: String,
    /// The file with the authorities that sign the provider's certificate; `None` for those of the system.
    pub authority: Option<PathBuf>,
    /// Where its keys are.
    pub keys: KeySource,
    /// The file with a bearer token that the provider requires for its description and its keys.
    pub token_file: Option<PathBuf>,
    /// The proxy through which it is reached.
    pub proxy: Option<Proxy>,
}

/// The identity provider cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ProviderError {
    #[error("the CA certificates of the identity provider cannot be read from {path}: {reason}")]
    Authority {
        /// The file, or the place in the system.
        path: String,
        reason: String,
    },
    /// It does not answer, or with something else.
    #[error("cannot get the identity provider's keys from {}: {reason}", without_login_and_query(.place))]
    Keys {
        /// The address or the file.
        place: String,
        reason: String,
    },
}

/// An identity provider. Cheap to clone; clones share the keys.
#[derive(Clone, Debug)]
pub struct Provider(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    options: ProviderOptions,
    validation: Validation,
    keys: Arc<Keys>,
}

/// The user whom a token names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The name.
    pub user: String,
    /// The end of the token's validity, in seconds since 1970.
    pub expires_at_seconds: u64,
}

/// A token is refused.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// It is not a token, or is expired, or is for somebody else, or has another signature.
    #[error("the token is invalid: {0}")]
    Invalid(#[from] jsonwebtoken::errors::Error),
    #[error("the token's claim 'iss' is not exactly '{issuer}'; see auth.oidc_issuer")]
    OtherIssuer { issuer: String },
    /// It is for another service.
    #[error(
        "the token's claim '{claim}' does not contain '{audience}'; see auth.oidc_audience and auth.oidc_audience_claim"
    )]
    OtherAudience {
        claim: String,
        /// The audience of this cluster.
        audience: String,
    },
    /// It may be valid, but its key is unknown and the keys cannot be fetched at the moment.
    #[error(
        "the keys of the identity provider are not available, so the token cannot be checked; retry later. The node's log has the reason"
    )]
    KeysUnavailable,
    #[error("the token has no claim '{claim}' with a name")]
    NoUser { claim: String },
    #[error("the identity provider has no key '{id}'")]
    UnknownKey { id: String },
}

impl Provider {
    /// Creates the provider. Its keys are fetched by [`Provider::prepare`], or with the first token.
    ///
    /// # Errors
    /// When the authorities or the file with the keys cannot be read.
    pub fn new(options: ProviderOptions) -> Result<Self, ProviderError> {
        signatures::install();
        // The library would check the dates against the system clock.
        let mut validation =
            Validation { validate_exp: false, validate_nbf: false, validate_aud: false, ..Validation::default() };
        validation.set_required_spec_claims(&["exp", "iss"]);
        validation.set_issuer(&[&options.issuer]);
        let keys = Arc::new(Keys::new(&options)?);
        Ok(Self(Arc::new(Inner { options, validation, keys })))
    }

    /// Fetches the keys in the background, so that the log shows a wrong setting before a client meets it.
    pub fn prepare(&self) {
        self.0.keys.begin_fetch();
    }

    /// Checks a token, which has to be valid at one of `times`. May fetch the keys of the provider.
    ///
    /// # Errors
    /// When the token is not valid here and now.
    pub async fn check(&self, token: &str, times: &[Timestamp]) -> Result<Identity, TokenError> {
        let Inner { options, validation, keys } = &*self.0;
        let header = decode_header(token)?;
        if !ALGORITHMS.contains(&header.alg) {
            return Err(jsonwebtoken::errors::Error::from(ErrorKind::InvalidAlgorithm).into());
        }
        // The library accepts only keys that fit all algorithms of the validation.
        let validation = Validation { algorithms: vec![header.alg], ..validation.clone() };
        let key = keys.find(&header.kid.unwrap_or_default()).await?;
        let claims = match decode::<Map<String, Value>>(token, &key, &validation) {
            Err(error) if matches!(error.kind(), ErrorKind::InvalidIssuer) => {
                return Err(TokenError::OtherIssuer { issuer: options.issuer.clone() });
            }
            decoded => decoded?.claims,
        };
        let expires_at_seconds = check_dates(&claims, times).map_err(jsonwebtoken::errors::Error::from)?;
        let audiences = claims
            .get(&options.audience_claim)
            .map(|one| one.as_array().map_or(std::slice::from_ref(one), Vec::as_slice));
        if !audiences.unwrap_or_default().iter().any(|audience| *audience == options.audience) {
            let (claim, audience) = (options.audience_claim.clone(), options.audience.clone());
            return Err(TokenError::OtherAudience { claim, audience });
        }
        let user = claims.get(&options.user_claim).and_then(Value::as_str).filter(|name| !name.is_empty());
        let user = user.ok_or_else(|| TokenError::NoUser { claim: options.user_claim.clone() })?.to_owned();
        Ok(Identity { user, expires_at_seconds })
    }
}

/// Checks that a token is valid at one of `times`, and returns the end of its validity in seconds since 1970.
fn check_dates(claims: &Map<String, Value>, times: &[Timestamp]) -> Result<u64, ErrorKind> {
    let seconds = |name: &str| {
        // Some providers write the time with a fraction.
        let whole = |date: &Value| date.to_string().split('.').next()?.parse::<u64>().ok();
        let date = claims.get(name).filter(|date| !date.is_null());
        date.map_or(Some(0), whole).ok_or_else(|| ErrorKind::InvalidClaimFormat(name.to_owned()))
    };
    let (start, end) = (seconds("nbf")?, seconds("exp")?);
    let times = times.iter().map(|time| time.ms_since(Timestamp::default()) / 1_000);
    // A token that only the leeway admits would otherwise give a login that has ended already.
    let login_end = if times.clone().all(|time| time >= end) { end.saturating_add(LEEWAY_SECONDS + 1) } else { end };
    let mut unexpired = times.filter(|time| *time <= end.saturating_add(LEEWAY_SECONDS)).peekable();
    unexpired.peek().ok_or(ErrorKind::ExpiredSignature)?;
    unexpired.any(|time| start <= time + LEEWAY_SECONDS).then_some(login_end).ok_or(ErrorKind::ImmatureSignature)
}

#[cfg(test)]
mod tests;
