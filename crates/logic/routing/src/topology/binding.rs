//! A binding, and how its arguments match the headers of a message.

use std::collections::BTreeMap;
use std::fmt;

use highwater_types::{message, oneof};

use super::equivalence::{is_same, type_name};
use super::{Creator, Exchange, ExchangeKind, failed, limits};
use crate::refusal::Refusal;
use crate::selector::Selector;
use crate::table::{Table, Value};

const MATCH: &str = "x-match";

/// The end of a binding that gets the messages.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// A queue of the same virtual host.
    Queue(String),
    /// An exchange of the same virtual host, which routes the message again.
    Exchange(String),
    Topic(String),
}

oneof! { Destination { Queue(name) = 1, Exchange(name) = 2, Topic(name) = 3 } }

impl Destination {
    /// Returns the name of the queue, exchange or topic.
    pub fn name(&self) -> &str {
        let (Self::Queue(name) | Self::Exchange(name) | Self::Topic(name)) = self;
        name
    }

    /// Returns `queue`, `exchange` or `topic`.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Queue(_) => "queue",
            Self::Exchange(_) => "exchange",
            Self::Topic(_) => "topic",
        }
    }
}

/// A rule by which an exchange passes messages on. All of its fields but the creator identify it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Binding {
    /// The name of the exchange.
    pub source: String,
    /// What gets the messages.
    pub destination: Destination,
    /// The key or pattern that a direct or topic exchange compares.
    pub key: String,
    /// The values that a headers exchange compares, or the attributes of a subscription.
    pub arguments: Table,
    /// The user who has declared it.
    pub creator: Creator,
}

message! { Binding { source = 1, destination = 2, key = 3, arguments = 4, creator = 5 } }

impl fmt::Display for Binding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { source, destination, key, .. } = self;
        write!(f, "source={source:?} {}={:?} key={key:?}", destination.kind(), destination.name())
    }
}

impl Binding {
    /// Checks the binding and returns its stored form, in which neither the order of the arguments nor the width of
    /// their numbers tells it from another one.
    pub(super) fn normalized(&self, source: ExchangeKind) -> Result<Self, Refusal> {
        Exchange::check_not_default(&self.source)?;
        if let Destination::Exchange(name) = &self.destination {
            Exchange::check_not_default(name)?;
        }
        limits::check_name("key of the binding", &self.key)?;
        let widened = |value: &Value| value.as_i64().map_or_else(|| value.clone(), Value::I64);
        let sorted: BTreeMap<_, _> =
            self.arguments.iter().map(|(name, value)| (name.to_owned(), widened(value))).collect();
        let arguments = sorted.into_iter().collect();
        limits::check_arguments(&arguments, source.arguments_bytes_max())?;
        Ok(Self { arguments, ..self.clone() })
    }

    /// Returns the selector that the binding has at an exchange of this kind.
    pub(super) fn selector(&self, source: ExchangeKind) -> Result<Option<Selector>, Refusal> {
        match source {
            ExchangeKind::JmsTopic => Selector::of(&self.arguments).map(Some).map_err(failed),
            ExchangeKind::Topic => Selector::of_subscription(&self.arguments).map_err(failed),
            _ => Ok(None),
        }
    }

    /// Checks the arguments for a headers exchange.
    pub(super) fn check_match(&self) -> Result<(), Refusal> {
        let Some(value) = self.arguments.get(MATCH) else { return Ok(()) };
        let fault = match value.as_str() {
            Some("all" | "any" | "all-with-x" | "any-with-x") => return Ok(()),
            Some(other) => format!("value <<\"{other}\">>; expected all, any, all-with-x, or any-with-x"),
            None => format!("type {} (value {value}); expected longstr", type_name(value)),
        };
        Err(failed(format!("Invalid {MATCH} field {fault}")))
    }

    /// Returns whether a headers exchange selects the binding. An argument without a value only asks for the header.
    pub(super) fn matches(&self, headers: Option<&Table>) -> bool {
        let mode = self.arguments.get(MATCH).and_then(Value::as_str).unwrap_or("all");
        let counts = |name: &str| name != MATCH && (mode.ends_with("-with-x") || !name.starts_with("x-"));
        let mut wanted = self.arguments.iter().filter(|(name, _)| counts(name));
        let is_met = |(name, value): (&str, &Value)| {
            let found = headers.and_then(|headers| headers.get(name));
            found.is_some_and(|found| *value == Value::Void || is_same(value, found))
        };
        if mode.starts_with("any") { wanted.any(is_met) } else { wanted.all(is_met) }
    }
}
