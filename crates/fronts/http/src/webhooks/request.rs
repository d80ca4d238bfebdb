//! The HTTP request of a call: its body, and the headers of the webhook and of the message.

use axum::http::request::Builder;
use axum::http::{self, HeaderName, HeaderValue, Request, Uri, header};
use bytes::Bytes;
use highwater_proto::v1;
use highwater_runtime::clock::Clock;
use highwater_service::TRACEPARENT;
use highwater_service::sqs::calls::CallTerms;
use highwater_service::webhooks::Webhook;
use highwater_web::value::{self, CONTENT_TYPE, Value};
use http_body_util::Full;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_encode};

use super::signature;

/// The headers of a message get this prefix, so that a producer can set none that a receiver or a proxy trusts.
const FORWARDED: &str = "highwater-header-";
/// Common servers refuse a request with more than 100 headers or 8 KiB of them, and such a message would never arrive.
const FORWARDED_MAX: usize = 64;
const FORWARDED_BYTES_MAX: usize = 6 << 10;
/// The bytes that are percent-encoded in the name and in the value of a forwarded header, besides those above 127.
const IN_NAME: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
const IN_VALUE: &AsciiSet = &CONTROLS.add(b'%');
/// HTTP drops the spaces at the ends of a value.
const IN_PADDED_VALUE: &AsciiSet = &IN_VALUE.add(b' ');

pub(super) struct Call<'a> {
    pub(super) webhook: &'a Webhook,
    /// The same for each attempt of a message.
    pub(super) id: String,
    /// `None` in a test call.
    pub(super) message: Option<Message<'a>>,
    /// The longest wait for the answer.
    pub(super) timeout_ms: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Message<'a> {
    pub(super) partition: u32,
    pub(super) attempt: u32,
    pub(super) record: &'a v1::Record,
    /// Set for the webhook of an SNS subscription.
    pub(super) terms: Option<&'a CallTerms>,
}

impl Call<'_> {
    pub(super) fn request(&self, uri: Uri, clock: &Clock) -> Result<Request<Full<Bytes>>, http::Error> {
        let body = match self.message {
            Some(message) => message.record.value.clone().unwrap_or_default(),
            None => serde_json::json!({"type": "highwater.test", "webhook": self.webhook.name}).to_string().into(),
        };
        let request = match self.message.and_then(|message| message.terms) {
            Some(terms) => as_from_sns(Request::post(uri), terms),
            None => self.signed(Request::post(uri), &body, clock),
        };
        // The library omits the length of an empty body, which some servers answer with 411.
        let mut request = request.header(header::CONTENT_LENGTH, body.len()).body(Full::new(body))?;
        for (name, value) in &self.webhook.headers {
            let mut value = HeaderValue::try_from(value)?;
            value.set_sensitive(true);
            request.headers_mut().insert(HeaderName::try_from(name)?, value);
        }
        Ok(request)
    }

    fn signed(&self, request: Builder, body: &[u8], clock: &Clock) -> Builder {
        let Self { webhook, id, .. } = self;
        let request = match self.message {
            Some(message) => message.describe(request),
            None => request.header(CONTENT_TYPE, value::JSON).header("highwater-test", "true"),
        };
        let (seconds, signatures) = signature::sign(webhook, id, clock, body);
        request
            .header(header::USER_AGENT, concat!("Highwater/", env!("CARGO_PKG_VERSION")))
            .header("webhook-id", id)
            .header("webhook-timestamp", seconds)
            .header("webhook-signature", signatures)
            .header("highwater-topic", webhook.topic.as_str())
    }
}

/// Receivers and their firewalls recognize SNS by these headers. The signature is in the body.
fn as_from_sns(request: Builder, terms: &CallTerms) -> Builder {
    let request = request
        .header(header::USER_AGENT, "Amazon Simple Notification Service Agent")
        .header(header::CONNECTION, "keep-alive")
        .header(header::ACCEPT_ENCODING, "gzip,deflate");
    let valid = terms.headers.iter().filter_map(|(name, value)| Some((name, HeaderValue::from_str(value).ok()?)));
    valid.fold(request, |request, (name, value)| request.header(name, value))
}

impl Message<'_> {
    /// Adds the headers that describe the message.
    fn describe(self, request: Builder) -> Builder {
        let Self { partition, attempt, record, .. } = self;
        let stored = |name| HeaderValue::from_str(value::header(record, name)?).ok();
        let found = || Value::new(record.value.as_deref().unwrap_or_default(), "").content_type();
        let mut request = request
            .header(CONTENT_TYPE, stored(CONTENT_TYPE).unwrap_or_else(|| HeaderValue::from_static(found())))
            .header("highwater-partition", partition)
            .header("highwater-offset", record.offset)
            .header("highwater-attempt", attempt);
        if let Some(key) = &record.key {
            request = request.header("highwater-key", percent_encode(key, NON_ALPHANUMERIC).to_string());
        }
        if record.value.is_none() {
            request = request.header("highwater-tombstone", "true");
        }
        if let Some(trace) = stored(TRACEPARENT) {
            request = request.header(TRACEPARENT, trace);
        }
        let forwarded = forwarded(&record.headers);
        if forwarded.len() < record.headers.len() {
            request = request.header("highwater-headers-omitted", record.headers.len() - forwarded.len());
        }
        forwarded.into_iter().fold(request, |request, (name, value)| request.header(name, value))
    }
}

/// Returns the names and values for those headers of a message that fit into a request, in their order.
fn forwarded(headers: &[v1::Header]) -> Vec<(String, String)> {
    let mut bytes_left = FORWARDED_BYTES_MAX;
    let fitting = headers.iter().filter_map(|header| {
        let value = header.value.as_deref().unwrap_or_default();
        // Encoding makes nothing shorter, so a large header need not be encoded to be left out.
        bytes_left.checked_sub(header.name.len() + value.len())?;
        let name = format!("{FORWARDED}{}", percent_encode(header.name.as_bytes(), IN_NAME));
        let is_padded = value.starts_with(b" ") || value.ends_with(b" ");
        let value = percent_encode(value, if is_padded { IN_PADDED_VALUE } else { IN_VALUE }).to_string();
        bytes_left = bytes_left.checked_sub(name.len() + value.len())?;
        Some((name, value))
    });
    fitting.take(FORWARDED_MAX).collect()
}
