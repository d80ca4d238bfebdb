//! What the response of a receiver means: success or the reason of a failure, and the pause that it asks for.

use std::cmp::Reverse;
use std::time::UNIX_EPOCH;

use axum::http::header;
use axum::http::response::Parts;
use highwater_notation::text;
use highwater_notation::url::split_server;
use highwater_service::webhooks::Webhook;
use highwater_types::Timestamp;
use percent_encoding::percent_decode_str;

/// Shorter parts of a header's value or a URL are no credentials, and hiding them would garble the text around them.
const HIDDEN_BYTES_MIN: usize = 4;
/// Shorter segments of a path are words such as "orders", which are hidden only as a part of the whole path.
const SEGMENT_BYTES_MIN: usize = 12;
const HIDDEN: &str = "[hidden]";

pub(super) struct Response {
    pub(super) status: u16,
    /// `None` after a success.
    pub(super) error: Option<String>,
    /// 0 without a valid `Retry-After`.
    pub(super) retry_after_ms: u64,
}

impl Response {
    pub(super) fn of(head: &Parts, body: &[u8], webhook: &Webhook, now: Timestamp) -> Self {
        let body = if head.headers.contains_key(header::CONTENT_ENCODING) { &[] } else { body };
        let error = (!head.status.is_success()).then(|| match without_secrets(text::lossy(body), webhook).trim() {
            "" => format!("HTTP {}", head.status),
            text => format!("HTTP {}: {text:.200}", head.status),
        });
        let asked = head.headers.get(header::RETRY_AFTER).and_then(|value| retry_after_ms(value.to_str().ok()?, now));
        Self { status: head.status.as_u16(), error, retry_after_ms: asked.unwrap_or(0) }
    }
}

/// A receiver may quote the credentials that it refuses, or the path that it does not know, and everybody who reads the
/// queue's dead letters sees the reason.
fn without_secrets(text: String, webhook: &Webhook) -> String {
    // In "Bearer TOKEN", the last word is the secret.
    let of_headers = webhook.headers.values().flat_map(|value| [Some(value.as_str()), value.rsplit(' ').next()]);
    let mut secrets = secrets_of_url(&webhook.url);
    secrets.extend(of_headers.flatten().map(str::to_owned));
    // Replacing a part of the marker again and again would multiply the text.
    secrets.retain(|secret| secret.len() >= HIDDEN_BYTES_MIN && !HIDDEN.contains(secret.as_str()));
    // One secret may be a part of another.
    secrets.sort_by_key(|secret| Reverse(secret.len()));
    secrets.iter().fold(text, |text, secret| text.replace(secret, HIDDEN))
}

/// Returns the path, its long segments and the values of the query, as they are sent and as a receiver decodes them.
fn secrets_of_url(url: &str) -> Vec<String> {
    let (_, target) = split_server(url);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let values = query.split('&').map(|pair| match pair.trim_end_matches('=').split_once('=') {
        Some((_, value)) => value,
        None => pair,
    });
    let segments = path.split('/').filter(|segment| segment.len() >= SEGMENT_BYTES_MIN);
    let parts = segments.chain([path]).chain(values).flat_map(|part| part.split('#').next());
    parts.flat_map(|part| [part.to_owned(), percent_decode_str(part).decode_utf8_lossy().into_owned()]).collect()
}

/// Reads a number of seconds, or a date in one of HTTP's three formats.
fn retry_after_ms(value: &str, now: Timestamp) -> Option<u64> {
    if !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(value.parse::<u64>().unwrap_or(u64::MAX).saturating_mul(1_000));
    }
    let since_epoch = httpdate::parse_http_date(value).ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(text::ms(since_epoch).saturating_sub(now.as_ms().try_into().ok()?))
}
