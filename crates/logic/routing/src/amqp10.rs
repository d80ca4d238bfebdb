//! The types and messages of AMQP 1.0, and their conversion to and from the [`Message`](crate::message::Message) that queues keep.
//!
//! Invariant: a client of AMQP 1.0 gets the bare message of another one byte for byte.

pub mod address;
mod incoming;
mod original;
mod outgoing;
mod sections;
mod tables;
#[cfg(test)]
pub(crate) mod tests;
mod value;
mod write;

pub use self::incoming::{Incoming, METADATA_BYTES_MAX, delivery_time};
pub use self::original::Original;
pub use self::outgoing::{Attempts, Payload};
pub use self::sections::{Property, Sections, section};
pub(crate) use self::tables::{ms_of, uuid_text};
pub use self::tables::{put_table, table_of};
pub use self::value::{DEPTH_MAX, Descriptor, Invalid, Items, Value};
pub use self::write::{Compound, put_composite, put_descriptor, put_list, put_map, put_texts};
