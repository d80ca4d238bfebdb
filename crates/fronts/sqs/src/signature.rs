//! Logins by Amazon's Signature Version 4, in the header `Authorization` or in a presigned URL.
//!
//! Never: sees the secret of a key, or decides whether a signature is valid. The service does both.

mod canonical;
mod claim;
#[cfg(test)]
mod tests;

use std::time::Duration;

use highwater_service::login::{CLOCK_SKEW_MAX, Signature, SignatureError};
use highwater_service::{Guest, Session};
use highwater_types::{ErrorCode, Timestamp};
use http::header::AUTHORIZATION;
use http::request::Parts;

use self::claim::Claim;
pub(crate) use self::claim::region_of;
use crate::operations::{ErrorKind, SqsError};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// Returns the id of the key with which a request claims to be signed, if that key exists.
pub(crate) fn known_key(guest: &Guest, head: &Parts) -> Option<String> {
    Some(Claim::of(head).ok()??.key_id.to_string()).filter(|id| guest.has_access_key(id))
}

/// Returns whether a request says who has sent it, truly or not.
pub(crate) fn is_claimed(head: &Parts) -> bool {
    head.headers.contains_key(AUTHORIZATION) || !matches!(Claim::of(head), Ok(None))
}

/// Logs in the sender of a request.
pub(crate) async fn log_in(guest: &Guest, head: &Parts, body: &[u8]) -> Result<Session, SqsError> {
    let claim = match Claim::of(head) {
        Ok(Some(claim)) => claim,
        Ok(None) => return log_in_unsigned(guest, head).await,
        Err(malformed) => return guest.login_without_password().filter(Session::is_anonymous).ok_or(malformed),
    };
    let signature = Signature {
        key_id: &claim.key_id,
        scope: &claim.scope,
        signed_at: Timestamp::from_ms(claim.signed_at.as_millisecond()),
        lifetime: claim.lifetime,
        texts: &|| canonical::texts_to_sign(&claim, head, guest.of_request(&head.headers).1, body),
        value: &claim.signature,
    };
    guest.login_with_signature(&signature).await.map_err(|error| refusal(error, &claim))
}

/// Logs in as the HTTP API does: by a password, a token or a certificate.
async fn log_in_unsigned(guest: &Guest, head: &Parts) -> Result<Session, SqsError> {
    let authorization = head.headers.get(AUTHORIZATION).map(http::HeaderValue::as_bytes);
    guest.login_by_header(authorization).await.map_err(|error| match (error.code, authorization) {
        (ErrorCode::Unauthenticated, None) => {
            SqsError::new(ErrorKind::MissingAuthenticationToken, "Request is missing Authentication Token")
        }
        _ => error.into(),
    })
}

fn refusal(error: SignatureError, claim: &Claim) -> SqsError {
    let signed_at = claim.signed_at.strftime(TIME_FORMAT);
    match error {
        SignatureError::Unavailable(error) => error.into(),
        SignatureError::UnknownKey => {
            SqsError::new(ErrorKind::InvalidClientTokenId, "The security token included in the request is invalid.")
        }
        SignatureError::Mismatch => mismatch(
            "The request signature we calculated does not match the signature you provided. Check your AWS Secret \
             Access Key and signing method. Consult the service documentation for details.",
        ),
        SignatureError::Expired(now) => {
            mismatch(format!("Signature expired: {signed_at} is now earlier than {}", limit(now, '-', claim.lifetime)))
        }
        SignatureError::Early(now) => {
            let latest = limit(now, '+', CLOCK_SKEW_MAX);
            mismatch(format!("Signature not yet current: {signed_at} is still later than {latest}"))
        }
    }
}

/// Returns a text such as `20260102T101500Z (20260102T100000Z + 15 min.)`, from which some SDKs read the node's time.
fn limit(now: Timestamp, sign: char, span: Duration) -> String {
    let now = jiff::Timestamp::from_millisecond(now.as_ms()).unwrap_or_default();
    let limit = if sign == '+' { now.checked_add(span) } else { now.checked_sub(span) }.unwrap_or(now);
    let span = match (span.as_secs() / 60, span.as_secs() % 60) {
        (minutes, 0) => format!("{minutes} min."),
        _ => format!("{} sec.", span.as_secs()),
    };
    format!("{} ({} {sign} {span})", limit.strftime(TIME_FORMAT), now.strftime(TIME_FORMAT))
}

fn mismatch(text: impl Into<String>) -> SqsError {
    SqsError::new(ErrorKind::SignatureDoesNotMatch, text)
}

/// Returns the names and values in the URL, still encoded.
fn query_of(head: &Parts) -> impl Iterator<Item = (&str, &str)> {
    let pairs = head.uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}
