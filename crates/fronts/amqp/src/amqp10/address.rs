//! What the address of a link or of a message stands for.

use std::sync::Arc;

use highwater_amqp_wire::amqp10::{Error, Terminus, condition};
use highwater_routing::amqp10::address::{EXCHANGES, QUEUES, decoded};
use highwater_routing::amqp10::{Property, Sections, Value};
use highwater_routing::message::shared_name;
use highwater_routing::table::NAME_BYTES_MAX;
use highwater_service::messaging::TOPICS;

/// The address of RabbitMQ's management link.
pub(super) const MANAGEMENT: &str = "/management";

/// The kind of a destination of JMS, which a client states beside its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Queue,
    Topic,
}

impl Kind {
    pub(super) fn of(terminus: &Terminus) -> Option<Self> {
        terminus.capabilities.iter().find_map(|capability| match capability.as_str() {
            "queue" | "temporary-queue" => Some(Self::Queue),
            "topic" | "temporary-topic" => Some(Self::Topic),
            _ => None,
        })
    }

    fn of_message(sections: &Sections<'_>) -> Option<Self> {
        match sections.annotations.get("x-opt-jms-dest").and_then(Value::as_i64)? {
            0 | 2 => Some(Self::Queue),
            1 | 3 => Some(Self::Topic),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Node {
    /// A queue that has been declared, as RabbitMQ names it.
    Queue(Arc<str>),
    Exchange {
        name: Arc<str>,
        key: Arc<str>,
    },
    /// A queue that is made at its first use.
    JmsQueue(Arc<str>),
    JmsTopic(Arc<str>),
}

impl Node {
    pub(super) fn parse(address: &str, kind: Option<Kind>) -> Result<Self, Error> {
        let invalid = || {
            let forms = "use a name of 1 to 255 bytes, /queues/NAME, /exchanges/NAME or /exchanges/NAME/KEY";
            Error::new(condition::INVALID_FIELD, format!("the address '{address:.100}' is invalid; {forms}"))
        };
        let checked = |name: &str| (name.len() <= NAME_BYTES_MAX).then(|| shared_name(name)).ok_or_else(invalid);
        let name = |name: &str| if name.is_empty() { Err(invalid()) } else { checked(name) };
        let segment = |encoded| match decoded(encoded) {
            Some(text) if !encoded.contains('/') => Ok(text),
            _ => Err(invalid()),
        };
        if let Some(queue) = address.strip_prefix(QUEUES) {
            return name(&segment(queue)?).map(Self::Queue);
        }
        if let Some(rest) = address.strip_prefix(EXCHANGES) {
            let (exchange, key) = rest.split_once('/').unwrap_or((rest, ""));
            return Ok(Self::Exchange { name: name(&segment(exchange)?)?, key: checked(&segment(key)?)? });
        }
        // These are the prefixes of ActiveMQ.
        match (address.split_once("://"), kind) {
            (Some(("queue", queue)), _) => name(queue).map(Self::JmsQueue),
            (Some(("topic", topic)), _) => name(topic).map(Self::JmsTopic),
            (_, Some(Kind::Topic)) => name(address).map(Self::JmsTopic),
            (_, None) if address.starts_with('/') => Err(invalid()),
            _ => name(address).map(Self::JmsQueue),
        }
    }

    /// Returns where a message goes that is sent on a link without an address.
    pub(super) fn of_message(sections: &Sections<'_>) -> Result<Self, Error> {
        let missing =
            || Error::new(condition::INVALID_FIELD, "the link has no address, so the message needs the field 'to'");
        Self::parse(sections.property(Property::To).as_text().ok_or_else(missing)?, Kind::of_message(sections))
    }

    /// Returns the exchange and the routing key by which it is reached.
    pub(super) fn route(&self) -> (Arc<str>, Arc<str>) {
        match self {
            Self::Queue(name) | Self::JmsQueue(name) => (Arc::default(), Arc::clone(name)),
            Self::Exchange { name, key } => (Arc::clone(name), Arc::clone(key)),
            Self::JmsTopic(name) => (TOPICS.into(), Arc::clone(name)),
        }
    }
}
