//! A message, as it is published to an exchange and delivered from a queue.

mod death;
mod properties;
mod record;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::partitioner;
use highwater_types::wire::{self, DecodeError, Fields, Raw};

pub use death::{Death, DeathReason};
pub use properties::Properties;

use crate::extensions::HIDDEN_KEYS;
use crate::table::{Table, Value};

/// The maximum size of a message's body in bytes, which is RabbitMQ's default.
pub const BODY_BYTES_MAX: usize = 16 << 20;

/// Returns the name of an exchange or a routing key for a message. One of the two is often empty, and then needs no allocation.
pub fn shared_name(name: &str) -> Arc<str> {
    if name.is_empty() { Arc::default() } else { name.into() }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The exchange to which the message was published. The name of the default exchange is empty.
    pub exchange: Arc<str>,
    /// The routing key with which it was published.
    pub routing_key: Arc<str>,
    /// The properties, including the headers.
    pub properties: Properties,
    pub body: Bytes,
}

impl Message {
    /// Returns roughly how many bytes the message takes in memory.
    pub fn size(&self) -> usize {
        size_of::<Self>() + self.exchange.len() + self.routing_key.len() + self.properties.heap_size() + self.body.len()
    }

    /// Adds what consumers have noted about the message to its headers.
    pub fn annotate(&mut self, annotations: &Table) {
        let headers = self.properties.headers.get_or_insert_default();
        annotations.iter().for_each(|(name, value)| headers.insert(name, value.clone()));
    }

    /// Returns a hash of its message group, which only a client of AMQP 1.0 can name.
    pub fn group_hash(&self) -> Option<u32> {
        let group = self.properties.original.as_ref()?.group()?;
        Some(partitioner::partition_of(group.as_bytes(), u32::MAX).get())
    }

    /// Returns whether it has routing keys that no consumer may see. A queue keeps them for the case that it dies.
    pub fn has_hidden_keys(&self) -> bool {
        self.properties.headers.as_ref().is_some_and(|headers| headers.iter().any(is_hidden))
    }

    /// Removes these keys, and copies the message only if it has some.
    pub fn hide_keys(self: &mut Arc<Self>) {
        if self.has_hidden_keys() {
            Arc::make_mut(self).remove_hidden_keys();
        }
    }

    pub fn remove_hidden_keys(&mut self) {
        if self.has_hidden_keys() {
            self.properties.headers.iter_mut().for_each(|headers| _ = headers.remove(HIDDEN_KEYS));
        }
    }
}

/// A record of another protocol may have an ordinary header with the same name, which is text.
fn is_hidden((name, value): (&str, &Value)) -> bool {
    name == HIDDEN_KEYS && matches!(value, Value::Array(_))
}

impl wire::Value for Message {
    fn encode(&self, out: &mut Vec<u8>) {
        wire::put_bytes(1, out, |out| out.extend_from_slice(self.exchange.as_bytes()));
        wire::put_bytes(2, out, |out| out.extend_from_slice(self.routing_key.as_bytes()));
        wire::put_bytes(3, out, |out| self.properties.put_stored(out));
        wire::put(4, &self.body, out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        let fields = Fields::of(raw)?;
        Ok(Self {
            exchange: fields.last(1).text()?.into(),
            routing_key: fields.last(2).text()?.into(),
            properties: Properties::from_stored(fields.last(3).bytes()?).map_err(wire::malformed)?,
            body: Bytes::decode(fields.last(4))?,
        })
    }
}
