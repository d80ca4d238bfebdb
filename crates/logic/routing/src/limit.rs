//! The limits that an operator sets for a user or a virtual host. They count what AMQP's clients have in the whole cluster.

use std::collections::BTreeMap;
use std::fmt;

use highwater_types::{codes, oneof};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    Connections,
    Channels,
    Queues,
}

codes! { Limit { Connections = 1, Channels = 2, Queues = 3 } }

impl Limit {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Connections => "max-connections",
            Self::Channels => "max-channels",
            Self::Queues => "max-queues",
        }
    }
}

pub type Limits = BTreeMap<Limit, u64>;

/// The user or the virtual host that a limit is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Limited {
    User(String),
    Vhost(String),
}

oneof! { Limited { User(name) = 1, Vhost(name) = 2 } }

impl Limited {
    /// Returns the limits that it can have.
    pub const fn limits(&self) -> [Limit; 2] {
        match self {
            Self::User(_) => [Limit::Connections, Limit::Channels],
            Self::Vhost(_) => [Limit::Connections, Limit::Queues],
        }
    }
}

impl fmt::Display for Limited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => write!(f, "user '{name}'"),
            Self::Vhost(name) => write!(f, "vhost '{name}'"),
        }
    }
}
