//! The properties of a message, and their encoding: a bit for each one that is present, and then the values.

use bytes::Bytes;

use crate::amqp10::Original;
use crate::table::Table;
use crate::table::encoding::{Field, Malformed, put_short, take_short};

/// The bit for [`Properties::is_dead_lettered`] in the stored form. AMQP does not use it.
const DEAD_LETTERED: u16 = 1 << 1;
/// The same for [`Properties::is_from_failover`]. Older nodes ignore it.
const FROM_FAILOVER: u16 = 1;

/// The type of a property.
trait Property: Field {
    fn write(&self, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn read(rest: &mut &[u8]) -> Result<Self, Malformed> {
        Self::take(rest)
    }

    fn heap_size(&self) -> usize {
        0
    }
}

impl Property for u8 {}

impl Property for u64 {}

impl Property for Table {
    fn heap_size(&self) -> usize {
        self.size()
    }
}

/// All strings among the properties are short strings.
impl Property for Bytes {
    fn write(&self, out: &mut Vec<u8>) {
        put_short(self, out);
    }

    fn read(rest: &mut &[u8]) -> Result<Self, Malformed> {
        take_short(rest).map(Self::copy_from_slice)
    }

    fn heap_size(&self) -> usize {
        self.len()
    }
}

macro_rules! properties {
    ($($(#[$doc:meta])* $name:ident: $type:ty = $bit:literal,)*) => {
        /// The properties of a message. A string has at most 255 bytes.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Properties {
            $($(#[$doc])* pub $name: Option<$type>,)*
            /// Whether the cluster wrote the header `x-death`. A publisher may have copied that header from another
            /// message, and then it says nothing about this one. Clients neither see nor set this property.
            pub is_dead_lettered: bool,
            /// Whether a failover took the message over in an earlier queue. The other cluster may have moved and
            /// delivered it too. Clients cannot set this property.
            pub is_from_failover: bool,
            /// The form in which a client of AMQP 1.0 has sent the message.
            pub original: Option<Original>,
        }

        impl Properties {
            pub(super) fn heap_size(&self) -> usize {
                self.original.as_ref().map_or(0, Original::size) $(+ self.$name.as_ref().map_or(0, Property::heap_size))*
            }

            fn put_with(&self, flags: u16, out: &mut Vec<u8>) {
                (flags $(| u16::from(self.$name.is_some()) << $bit)*).put(out);
                $(if let Some(value) = &self.$name {
                    value.write(out);
                })*
            }
        }

        /// The form in which clients send and receive properties.
        impl Field for Properties {
            fn put(&self, out: &mut Vec<u8>) {
                self.put_with(0, out);
            }

            fn take(rest: &mut &[u8]) -> Result<Self, Malformed> {
                let flags = u16::take(rest)?;
                Ok(Self {
                    $($name: if flags & 1 << $bit == 0 { None } else { Some(Property::read(rest)?) },)*
                    is_dead_lettered: false,
                    is_from_failover: false,
                    original: None,
                })
            }
        }
    };
}

properties! {
    /// The media type of the body.
    content_type: Bytes = 15,
    /// The encoding or compression of the body.
    content_encoding: Bytes = 14,
    headers: Table = 13,
    /// 1 for a transient message, and 2 for a persistent one.
    delivery_mode: u8 = 12,
    /// The priority. Higher ones are delivered first.
    priority: u8 = 11,
    /// The id that relates a reply to its request.
    correlation_id: Bytes = 10,
    /// The queue for replies.
    reply_to: Bytes = 9,
    /// The time to live in milliseconds, in decimal digits.
    expiration: Bytes = 8,
    /// The publisher's id for the message.
    message_id: Bytes = 7,
    /// A time that the publisher chose, in seconds since the Unix epoch.
    timestamp: u64 = 6,
    /// The property `type`: the application's name for this kind of message.
    kind: Bytes = 5,
    /// The user who published the message.
    user_id: Bytes = 4,
    /// The application that published the message.
    app_id: Bytes = 3,
    /// A property without a meaning in AMQP 0-9-1, which is passed on.
    cluster_id: Bytes = 2,
}

impl Properties {
    /// Appends the form in which properties are stored, and sent between nodes.
    pub(super) fn put_stored(&self, out: &mut Vec<u8>) {
        let dead_lettered = if self.is_dead_lettered { DEAD_LETTERED } else { 0 };
        let from_failover = if self.is_from_failover { FROM_FAILOVER } else { 0 };
        self.put_with(dead_lettered | from_failover, out);
        if let Some(original) = &self.original {
            original.put(out);
        }
    }

    pub(super) fn from_stored(mut bytes: &[u8]) -> Result<Self, Malformed> {
        let mut rest = bytes;
        let mut properties = Self::take(&mut rest)?;
        if !rest.is_empty() {
            properties.original = Some(Original::from_all(rest)?);
        }
        let flags = u16::take(&mut bytes)?;
        properties.is_dead_lettered = flags & DEAD_LETTERED != 0;
        properties.is_from_failover = flags & FROM_FAILOVER != 0;
        Ok(properties)
    }
}
