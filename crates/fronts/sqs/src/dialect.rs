//! The services and protocols that one endpoint serves, and how a request shows which it means.

use http::header::ACCEPT;
use http::request::Parts;

/// The header with the action of the JSON protocol.
pub(crate) const TARGET: &str = "x-amz-target";

/// A service in a protocol. SNS and STS have only the Query protocol, whose answers are XML.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    SqsJson,
    SqsQuery,
    /// The Query protocol for a client that accepts only JSON.
    SqsQueryToJson,
    Sns,
    Sts,
}

impl Dialect {
    /// Returns the dialect as far as the head shows it, which is enough for an error.
    pub(crate) fn of(head: &Parts) -> Self {
        match head.headers.get(ACCEPT) {
            _ if head.headers.contains_key(TARGET) => Self::SqsJson,
            Some(kind) if kind == "application/json" => Self::SqsQueryToJson,
            _ => Self::SqsQuery,
        }
    }

    /// Returns the service that has a `Version` of the Query protocol. The addresses in the messages of SNS have none.
    pub(crate) fn of_query(head: &Parts, version: Option<&str>, action: &str) -> Self {
        match (version, action) {
            (Some("2010-03-31"), _) | (None, "ConfirmSubscription" | "Unsubscribe") => Self::Sns,
            (Some("2011-06-15"), _) => Self::Sts,
            _ => Self::of(head),
        }
    }

    /// Returns whether the request is JSON.
    pub(crate) fn is_json(self) -> bool {
        self == Self::SqsJson
    }

    pub(crate) const fn answers_json(self) -> bool {
        matches!(self, Self::SqsJson | Self::SqsQueryToJson)
    }

    pub(crate) const fn xml_namespace(self) -> &'static str {
        match self {
            Self::SqsJson | Self::SqsQuery | Self::SqsQueryToJson => "http://queue.amazonaws.com/doc/2012-11-05/",
            Self::Sns => "http://sns.amazonaws.com/doc/2010-03-31/",
            Self::Sts => "https://sts.amazonaws.com/doc/2011-06-15/",
        }
    }
}
