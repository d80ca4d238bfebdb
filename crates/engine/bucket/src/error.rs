//! The errors of a bucket, each with its remedy.

use std::error::Error;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use highwater_net::is_without_tls;
use object_store::RetryError;

use crate::Bucket;

/// The reason why a call to the bucket failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub struct BucketError {
    kind: Kind,
    text: Arc<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Missing,
    Existing,
    /// A failure by which the server asks for fewer requests.
    Overload,
    Failure,
}

impl BucketError {
    pub(crate) fn new(text: String) -> Self {
        Self { kind: Kind::Failure, text: text.into() }
    }

    /// Returns whether the bucket has answered that it does not have the object.
    pub fn is_missing(&self) -> bool {
        self.kind == Kind::Missing
    }

    /// Returns whether an object was not created because it exists. It may be from an earlier attempt of the same call.
    pub fn is_existing(&self) -> bool {
        self.kind == Kind::Existing
    }

    pub(crate) fn is_failure(&self) -> bool {
        matches!(self.kind, Kind::Overload | Kind::Failure)
    }

    pub(crate) fn is_overload(&self) -> bool {
        self.kind == Kind::Overload
    }
}

/// What happened, and what to do.
type Finding = (&'static str, &'static str);

const FULL: Finding = ("is full", "add space or raise its quota, and then shorten the retention of topics if needed");
const REFUSED: Finding =
    ("refuses the key", "check the node's credentials, and that they may get, put, delete and list objects");

impl Bucket {
    /// Returns an error whose text begins with the name of the bucket.
    pub(crate) fn error(&self, predicate: impl Display) -> BucketError {
        BucketError::new(format!("the bucket {self} {predicate}"))
    }

    pub(crate) fn explain(&self, error: &(dyn Error + 'static)) -> BucketError {
        use object_store::Error::{AlreadyExists, NotFound, PermissionDenied, Unauthenticated};

        let causes = || std::iter::successors(Some(error), |error| (*error).source());
        let request = causes().find_map(|cause| cause.downcast_ref::<RetryError>());
        let (status, code) =
            (request.and_then(RetryError::status), request.and_then(RetryError::body).unwrap_or_default());
        let of_system = causes().find_map(|cause| cause.downcast_ref::<io::Error>()).map(io::Error::kind);
        let (what, advice) = match (error.downcast_ref(), status, of_system) {
            // The server has taken the request for a list as one for an object.
            (Some(NotFound { path, .. }), ..) if code == "NoSuchKey" && path.ends_with('/') => {
                ("cannot be listed", "remove the name of the bucket from bucket.endpoint")
            }
            // A missing bucket and a proxy also answer with 404.
            (Some(NotFound { path, .. }), ..) if status.is_none() || code == "NoSuchKey" => {
                return BucketError { kind: Kind::Missing, ..self.error(format!("has no object {path}")) };
            }
            (Some(AlreadyExists { path, .. }), ..) => {
                return BucketError { kind: Kind::Existing, ..self.error(format!("already has the object {path}")) };
            }
            (_, Some(status), _) => of_answer(status.as_u16(), code),
            (Some(PermissionDenied { .. } | Unauthenticated { .. }), ..) => REFUSED,
            (.., Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded)) => FULL,
            _ if self.0.directory.is_some() => {
                ("cannot be used", "check that the directory is mounted, and that the node may write to it")
            }
            _ if is_without_tls(error) => ("does not answer with TLS", "begin bucket.endpoint with http://"),
            (.., Some(ErrorKind::InvalidData | ErrorKind::Other)) => {
                ("cannot be reached", "check bucket.endpoint; for a private CA, name its certificate in AWS_CA_BUNDLE")
            }
            _ => ("cannot be reached", "check its server, the network, bucket.endpoint and bucket.region"),
        };
        let detail = match status {
            Some(status) => format!("status {} {code}", status.as_u16()),
            None => causes().last().map(ToString::to_string).unwrap_or_default(),
        };
        let is_overload = status.is_some_and(|status| matches!(status.as_u16(), 429 | 503));
        let error = self.error(format!("{what} ({}): {advice}", detail.trim_end().replace(char::is_control, " ")));
        BucketError { kind: if is_overload { Kind::Overload } else { Kind::Failure }, ..error }
    }
}

fn of_answer(status: u16, code: &str) -> Finding {
    match (status, code) {
        _ if status == 507 || code.contains("Quota") || code.contains("StorageFull") => FULL,
        (_, "RequestTimeTooSkewed") => ("refuses the time of the request", "correct the clock of this machine"),
        (300..=399, _) | (_, "AuthorizationHeaderMalformed") => ("is in another region", "set bucket.region"),
        (_, "InvalidObjectState") => {
            ("has archived an object", "bring it back to a storage class that can be read at once")
        }
        (_, "SecondLevelDomainForbidden" | "PathStyleDomainForbidden") => {
            ("refuses the form of its address", "set bucket.virtual_hosted = true")
        }
        (401 | 403, _) => REFUSED,
        _ if code.contains("Token") => REFUSED,
        (404, _) => ("does not exist", "create it, or correct bucket.url, bucket.endpoint and bucket.virtual_hosted"),
        _ if status == 429 || code.starts_with("SlowDown") => {
            ("is overloaded", "check the load and the limits of its server")
        }
        _ if code == "BadDigest" || code.contains("ChecksumMismatch") => {
            ("has received other bytes than were sent", "check the network, and the memory of this machine")
        }
        (501, _) | (400, "InvalidRequest" | "InvalidArgument") => (
            "refuses the request",
            "check bucket.checksum: Object Lock requires a checksum, and some servers accept none",
        ),
        _ => ("answers with an error", "check the log of its server"),
    }
}
