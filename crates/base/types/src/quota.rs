//! Quotas: limits on what clients may use of a node, by user and by the id that clients give themselves. The names are those
//! of Kafka where it has one.
//!
//! Owns: the form of a quota. The service enforces it.

use std::fmt;

/// Something that a quota limits, each for a second and on each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum QuotaKind {
    /// The bytes that clients send to be stored.
    ProducerByteRate = 1,
    /// The bytes that clients get.
    ConsumerByteRate = 2,
    /// The requests.
    RequestRate = 3,
    /// The new connections from an address.
    ConnectionCreationRate = 4,
}

crate::codes! {
    QuotaKind { ProducerByteRate = 1, ConsumerByteRate = 2, RequestRate = 3, ConnectionCreationRate = 4 }
}

impl QuotaKind {
    /// Every kind.
    pub const ALL: [Self; 4] =
        [Self::ProducerByteRate, Self::ConsumerByteRate, Self::RequestRate, Self::ConnectionCreationRate];

    /// Returns the name that people and Kafka's tools write.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestRate => "request_rate",
            Self::ConnectionCreationRate => "connection_creation_rate",
        }
    }

    /// Returns the kind with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

impl fmt::Display for QuotaKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The clients that share a quota. A missing part stands for all clients; an empty name is the default, which each client
/// has for itself if no other quota names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QuotaEntity {
    /// The name of the user.
    pub user: Option<String>,
    /// The id that the clients give themselves.
    pub client_id: Option<String>,
    /// The IP address. It has only quotas on new connections, and stands alone.
    pub ip: Option<String>,
}

crate::message! { QuotaEntity { user = 1, client_id = 2, ip = 3 } }

impl fmt::Display for QuotaEntity {
    /// Writes the entity as the command line reads it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [("user", &self.user), ("client", &self.client_id), ("ip", &self.ip)];
        let given = parts.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let shown = given.map(|(name, value)| match value.as_str() {
            "" => format!("{name}:*"),
            value => format!("{name}:{value}"),
        });
        f.write_str(&shown.collect::<Vec<_>>().join(","))
    }
}
