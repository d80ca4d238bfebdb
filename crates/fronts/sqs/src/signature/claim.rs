//! Reads what a request says about its signature.

use std::borrow::Cow;
use std::time::Duration;

use highwater_service::login::CLOCK_SKEW_MAX;
use http::request::Parts;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use percent_encoding::percent_decode_str;

use super::{ALGORITHM, TIME_FORMAT, mismatch, query_of};
use crate::hex;
use crate::operations::{ErrorKind, Result, SqsError};

/// The longest life of a presigned URL, which is a week.
const EXPIRES_S_MAX: u64 = 604_800;

/// A well-formed signature that is not verified yet.
pub(super) struct Claim {
    pub(super) key_id: String,
    /// Such as `20260102/us-east-1/sqs/aws4_request`.
    pub(super) scope: String,
    pub(super) signed_at: Timestamp,
    pub(super) lifetime: Duration,
    /// The names, with semicolons between them.
    pub(super) signed_headers: String,
    /// Empty if it is not hexadecimal.
    pub(super) signature: Vec<u8>,
}

/// The place of a signature's parameters.
#[derive(Clone, Copy)]
enum Source<'a> {
    Header { algorithm: &'a str, parameters: &'a str },
    Url(&'a Parts),
}

/// Returns the region for which a request is signed.
pub(crate) fn region_of(head: &Parts) -> Option<&str> {
    let credential = Source::of(head)?.raw("Credential")?;
    ["/", "%2F", "%2f"].into_iter().find_map(|slash| credential.rsplit(slash).nth(2))
}

impl Claim {
    /// Returns `None` if the request is not signed.
    pub(super) fn of(head: &Parts) -> Result<Option<Self>> {
        let Some(source) = Source::of(head) else { return Ok(None) };
        let algorithm = source.required("Algorithm")?;
        if algorithm != ALGORITHM {
            return Err(incomplete(format!("Unsupported AWS 'algorithm': '{algorithm}'")));
        }
        let (credential, signed_headers) = (source.required("Credential")?, source.required("SignedHeaders")?);
        let signature = hex::decode(&source.required("Signature")?).unwrap_or_default();
        let (signed_at, lifetime) = match source {
            Source::Header { .. } => (time_in_headers(head)?, CLOCK_SKEW_MAX),
            Source::Url(_) => {
                (time(&source.required("Date")?)?, source.raw("Expires").map_or(Ok(CLOCK_SKEW_MAX), lifetime)?)
            }
        };
        let (key_id, scope) = credential.split_once('/').unwrap_or_default();
        check_scope(scope, signed_at)?;
        check_signed_headers(&signed_headers, head)?;
        let (key_id, scope, signed_headers) = (key_id.to_owned(), scope.to_owned(), signed_headers.into_owned());
        Ok(Some(Self { key_id, scope, signed_at, lifetime, signed_headers, signature }))
    }
}

impl<'a> Source<'a> {
    fn of(head: &'a Parts) -> Option<Self> {
        match header(head, "authorization").filter(|value| value.starts_with("AWS")) {
            Some(value) => {
                let (algorithm, parameters) = value.split_once(' ').unwrap_or((value, ""));
                Some(Self::Header { algorithm, parameters })
            }
            None => Some(Self::Url(head)).filter(|url| url.raw("Algorithm").or(url.raw("Signature")).is_some()),
        }
    }

    fn raw(self, name: &str) -> Option<&'a str> {
        match self {
            Self::Header { algorithm, .. } if name == "Algorithm" => Some(algorithm),
            Self::Header { parameters, .. } => {
                parameters.split(',').find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
            }
            Self::Url(head) => {
                query_of(head).find_map(|(key, value)| (key.strip_prefix("X-Amz-")? == name).then_some(value))
            }
        }
    }

    fn required(self, name: &str) -> Result<Cow<'a, str>> {
        match (self, self.raw(name)) {
            (Self::Header { .. }, Some(value)) => Ok(value.into()),
            (Self::Url(_), Some(value)) => Ok(percent_decode_str(value).decode_utf8_lossy()),
            (Self::Header { .. }, None) => {
                Err(incomplete(format!("Authorization header requires '{name}' parameter.")))
            }
            (Self::Url(_), None) => {
                Err(incomplete(format!("AWS query-string parameters must include 'X-Amz-{name}'.")))
            }
        }
    }
}

fn header<'a>(head: &'a Parts, name: &str) -> Option<&'a str> {
    std::str::from_utf8(head.headers.get(name)?.as_bytes()).ok()
}

fn time_in_headers(head: &Parts) -> Result<Timestamp> {
    match (header(head, "x-amz-date"), header(head, "date")) {
        (Some(text), _) => time(text),
        (None, Some(text)) => jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text).or_else(|_| time(text)),
        (None, None) => {
            Err(incomplete("Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' header."))
        }
    }
}

fn time(text: &str) -> Result<Timestamp> {
    let time = DateTime::strptime(TIME_FORMAT, text).and_then(|time| Offset::UTC.to_timestamp(time));
    time.map_err(|_| incomplete(format!("Date must be in ISO-8601 'basic format'. Got '{text}'.")))
}

fn lifetime(expires: &str) -> Result<Duration> {
    match expires.parse() {
        Ok(seconds @ 1..=EXPIRES_S_MAX) => Ok(Duration::from_secs(seconds)),
        _ => Err(incomplete(format!("X-Amz-Expires must be between 1 and {EXPIRES_S_MAX} seconds. Got '{expires}'."))),
    }
}

fn check_scope(scope: &str, signed_at: Timestamp) -> Result<()> {
    let [day, _region, service, terminator] = scope.splitn(5, '/').collect::<Vec<_>>()[..] else {
        return Err(incomplete(
            "Credential must have exactly 5 slash-delimited elements, e.g. keyid/date/region/service/term.",
        ));
    };
    let signed_on = signed_at.strftime("%Y%m%d").to_string();
    if day != signed_on {
        return Err(mismatch(format!(
            "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date from HTTP: '{day}' != \
             '{signed_on}'."
        )));
    }
    if !matches!(service, "sqs" | "sns" | "sts") {
        return Err(mismatch("Credential should be scoped to correct service: 'sqs', 'sns' or 'sts'."));
    }
    if terminator != "aws4_request" {
        return Err(mismatch(format!(
            "Credential should be scoped with a valid terminator: 'aws4_request', not '{terminator}'."
        )));
    }
    Ok(())
}

fn check_signed_headers(names: &str, head: &Parts) -> Result<()> {
    // A repeated name would let a small request grow into a huge text to sign.
    if names.bytes().any(|byte| byte.is_ascii_uppercase()) || !names.split(';').is_sorted_by(|one, next| one < next) {
        return Err(incomplete("SignedHeaders must be distinct names in lower case and in alphabetical order."));
    }
    // The target names the action. If it were not signed, a request that reads a queue could be repeated to delete it.
    let needed = [Some("Host"), Some("X-Amz-Target").filter(|name| head.headers.contains_key(*name))];
    match needed.into_iter().flatten().find(|needed| !names.split(';').any(|name| name.eq_ignore_ascii_case(needed))) {
        Some(name) => Err(mismatch(format!("'{name}' must be a 'SignedHeader' in the AWS Authorization."))),
        None => Ok(()),
    }
}

fn incomplete(text: impl Into<String>) -> SqsError {
    SqsError::new(ErrorKind::IncompleteSignature, text)
}
