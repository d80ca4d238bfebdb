//! The services and protocols that one endpoint serves, and how a request shows which it means.

use http::request::Parts;

/// The header with the action of the JSON protocol.
pub(crate) const TARGET: &str = "x-amz-target";

/// A service in a protocol. SNS and STS have only the Query protocol, whose answers are XML.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    SqsJson,
    SqsQuery,
    Sns,
    Sts,
}

impl Dialect {
    /// Returns the dialect as far as the head shows it, which is enough for an error.
    pub(crate) fn of(head: &Parts) -> Self {
        if head.headers.contains_key(TARGET) { Self::SqsJson } else { Self::SqsQuery }
    }

    /// Returns the service that has a `Version` of the Query protocol.
    pub(crate) fn of_version(version: Option<&str>) -> Self {
        match version {
            Some("2010-03-31") => Self::Sns,
            Some("2011-06-15") => Self::Sts,
            _ => Self::SqsQuery,
        }
    }

    pub(crate) fn is_json(self) -> bool {
        self == Self::SqsJson
    }

    pub(crate) const fn xml_namespace(self) -> &'static str {
        match self {
            Self::SqsJson | Self::SqsQuery => "http://queue.amazonaws.com/doc/2012-11-05/",
            Self::Sns => "http://sns.amazonaws.com/doc/2010-03-31/",
            Self::Sts => "https://sts.amazonaws.com/doc/2011-06-15/",
        }
    }
}
