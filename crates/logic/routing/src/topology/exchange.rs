//! The definition of an exchange, and the checks of its declaration.

use highwater_types::{codes, message};

use super::arguments::Arguments;
use super::equivalence::Comparison;
use super::{Creator, RESERVED_PREFIX, failed, hashing, limits, named};
use crate::refusal::{Refusal, RefusalKind};
use crate::table::{NAME_BYTES_MAX, Table, Value};

pub(super) const ALTERNATE: &str = "alternate-exchange";
const DELAYED: &str = "x-delayed-message";
const DELAYED_TYPE: &str = "x-delayed-type";

/// The way in which an exchange selects bindings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExchangeKind {
    /// Those whose key is the routing key.
    #[default]
    Direct,
    /// All of them.
    Fanout,
    /// Those whose key is a pattern of the routing key: `*` stands for one word, and `#` for any number.
    Topic,
    /// Those whose arguments match the headers.
    Headers,
    /// Those whose filter policy matches the message. The exchange is a topic of SNS.
    Sns,
    /// One of them by a hash of the message, in proportion to their keys, which are weights.
    ConsistentHash,
    /// Those whose JMS selector matches the headers.
    JmsTopic,
    /// One of them by a hash of the routing key, modulo their number.
    ModulusHash,
}

codes! { ExchangeKind { Direct = 0, Fanout = 1, Topic = 2, Headers = 3, Sns = 4, ConsistentHash = 5, JmsTopic = 6, ModulusHash = 7 } }

impl ExchangeKind {
    const OF_AMQP: [Self; 4] = [Self::Direct, Self::Fanout, Self::Topic, Self::Headers];
    /// The kinds that need feature level 17.
    pub(super) const NEWER: [Self; 3] = [Self::ConsistentHash, Self::JmsTopic, Self::ModulusHash];

    /// Returns the types that clients can declare.
    pub fn type_names() -> impl Iterator<Item = &'static str> {
        Self::OF_AMQP.into_iter().chain(Self::NEWER).map(Self::name).chain([DELAYED])
    }

    /// Returns whether more than the routing key may decide where a message goes.
    pub(super) const fn reads_message(self) -> bool {
        matches!(self, Self::Headers | Self::ConsistentHash | Self::JmsTopic)
    }

    /// Returns the name that clients declare.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Fanout => "fanout",
            Self::Topic => "topic",
            Self::Headers => "headers",
            Self::Sns => "x-sns",
            Self::ConsistentHash => "x-consistent-hash",
            Self::JmsTopic => "x-jms-topic",
            Self::ModulusHash => "x-modulus-hash",
        }
    }

    /// Returns the limit for the arguments of such an exchange, and of each of its bindings.
    pub(super) const fn arguments_bytes_max(self) -> usize {
        if matches!(self, Self::Sns) { limits::SNS_ARGUMENTS_BYTES_MAX } else { limits::ARGUMENTS_BYTES_MAX }
    }

    fn from_name(name: &str) -> Option<Self> {
        Self::OF_AMQP.into_iter().chain(Self::NEWER).find(|kind| kind.name() == name)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exchange {
    /// Its name; empty for the default exchange.
    pub name: String,
    /// The way in which it selects bindings.
    pub kind: ExchangeKind,
    /// Whether the header `x-delay` holds its messages back.
    pub is_delayed: bool,
    /// Whether it was declared durable. The others survive restarts, too.
    pub is_durable: bool,
    /// Whether it is deleted with the last binding of which it is the source.
    pub is_auto_delete: bool,
    /// Whether clients are refused as its publishers.
    pub is_internal: bool,
    /// The arguments of its declaration, including unknown ones.
    pub arguments: Table,
    /// The user who has declared it.
    pub creator: Creator,
}

message! {
    Exchange {
        name = 1, kind = 2, is_delayed = 3, is_durable = 4, is_auto_delete = 5, is_internal = 6, arguments = 7,
        creator = 8,
    }
}

impl Exchange {
    /// Returns the exchanges that every virtual host has.
    pub(super) fn built_in() -> impl Iterator<Item = Self> {
        let of_kinds = ExchangeKind::OF_AMQP.map(|kind| (format!("{RESERVED_PREFIX}{}", kind.name()), kind));
        let others = [(String::new(), ExchangeKind::Direct), ("amq.match".to_owned(), ExchangeKind::Headers)];
        of_kinds.into_iter().chain(others).map(|(name, kind)| Self { name, kind, is_durable: true, ..Self::default() })
    }

    /// Returns whether every virtual host has this exchange.
    pub fn is_built_in(&self) -> bool {
        self.name.is_empty() || self.name.starts_with(RESERVED_PREFIX)
    }

    /// Returns the type with which it was declared.
    pub const fn type_name(&self) -> &'static str {
        if self.is_delayed { DELAYED } else { self.kind.name() }
    }

    /// Returns the exchange that its declaration names for the messages which no binding matches.
    pub fn alternate(&self) -> Option<&str> {
        self.arguments.get(ALTERNATE)?.as_str()
    }

    /// Checks that a name is not that of the default exchange, to which clients can only publish.
    ///
    /// # Errors
    /// When the name is empty.
    pub fn check_not_default(name: &str) -> Result<(), Refusal> {
        match name {
            "" => Err(Refusal::new(RefusalKind::AccessRefused, "operation not permitted on the default exchange")),
            _ => Ok(()),
        }
    }

    /// Refuses a second declaration that differs from this one.
    pub(super) fn check_equivalent(&self, vhost: &str, received: &Self) -> Result<(), Refusal> {
        let comparison = Comparison(named("exchange", vhost, &self.name));
        comparison.property("type", received.type_name(), self.type_name())?;
        comparison.property(DELAYED_TYPE, received.kind.name(), self.kind.name())?;
        comparison.property("durable", received.is_durable, self.is_durable)?;
        comparison.property("auto_delete", received.is_auto_delete, self.is_auto_delete)?;
        comparison.property("internal", received.is_internal, self.is_internal)?;
        comparison.argument(ALTERNATE, &received.arguments, &self.arguments)
    }
}

/// The declaration of an exchange.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclareExchange {
    pub name: String,
    /// The name of an [`ExchangeKind`], or `x-delayed-message`.
    pub kind: String,
    /// `true` only asks whether the exchange exists.
    pub is_passive: bool,
    /// See [`Exchange::is_durable`].
    pub is_durable: bool,
    /// See [`Exchange::is_auto_delete`].
    pub is_auto_delete: bool,
    /// See [`Exchange::is_internal`].
    pub is_internal: bool,
    pub arguments: Table,
}

impl DeclareExchange {
    /// Returns the exchange that is declared.
    ///
    /// # Errors
    /// When the name, the type or an argument is invalid.
    pub fn into_exchange(self, vhost: &str) -> Result<Exchange, Refusal> {
        let Self { name, kind, is_durable, is_auto_delete, is_internal, arguments, .. } = self;
        let bytes_max = if kind == ExchangeKind::Sns.name() { super::SNS_NAME_BYTES_MAX } else { NAME_BYTES_MAX };
        limits::check_size("name of the exchange", name.len(), bytes_max)?;
        Arguments { table: &arguments, of: &named("exchange", vhost, &name) }.exchange(ALTERNATE)?;
        let is_delayed = kind == DELAYED;
        let kind = if is_delayed {
            let kind = arguments.get(DELAYED_TYPE).and_then(Value::as_str).and_then(ExchangeKind::from_name);
            kind.ok_or_else(|| failed(format!("Invalid argument, '{DELAYED_TYPE}' must be an existing exchange type")))?
        } else if kind == ExchangeKind::Sns.name() {
            ExchangeKind::Sns
        } else {
            ExchangeKind::from_name(&kind).ok_or_else(|| failed(format!("unknown exchange type '{kind}'")))?
        };
        limits::check_arguments(&arguments, kind.arguments_bytes_max())?;
        if kind == ExchangeKind::ConsistentHash {
            hashing::check_arguments(&arguments)?;
        }
        Ok(Exchange {
            name,
            kind,
            is_delayed,
            is_durable,
            is_auto_delete,
            is_internal,
            arguments,
            creator: Creator::default(),
        })
    }
}
