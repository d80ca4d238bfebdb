//! Names and numbers of consumer groups, members, protocols and generations; tickets and moments.
//!
//! Each type checks its text once, when a value is created, so code that receives a value need not check it again.

use std::sync::Arc;

use highwater_types::{number, numbers};

use super::limits;

/// The reason that a text is not a valid id or name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// It has no characters.
    #[error("{what} must not be empty")]
    Empty {
        /// The kind of id or name.
        what: &'static str,
    },
    #[error("{what} of {bytes} bytes exceeds the limit of {max} bytes")]
    TooLong {
        /// The kind of id or name.
        what: &'static str,
        /// Its length in bytes.
        bytes: usize,
        /// The maximum length in bytes.
        max: usize,
    },
    #[error("{what} must not contain control characters; found {character:?}")]
    ControlCharacter {
        /// The kind of id or name.
        what: &'static str,
        /// The first such character.
        character: char,
    },
}

pub(crate) fn check(what: &'static str, text: &str, min: usize, max: usize) -> Result<Arc<str>, IdError> {
    if text.len() < min {
        return Err(IdError::Empty { what });
    }
    if text.len() > max {
        return Err(IdError::TooLong { what, bytes: text.len(), max });
    }
    match text.chars().find(|character| character.is_control()) {
        Some(character) => Err(IdError::ControlCharacter { what, character }),
        None => Ok(Arc::from(text)),
    }
}

/// Defines an id or a name that is checked when it is created.
macro_rules! checked_text {
    ($(#[$doc:meta])* $name:ident, $what:literal, $min:literal..=$max:expr) => {
        highwater_types::text! {
            $(#[$doc])*
            $name
        }

        impl $name {
            /// Checks and wraps a text.
            ///
            /// # Errors
            /// When the text is too short or too long, or contains a control character.
            pub fn new(text: &str) -> Result<Self, $crate::consumer::ids::IdError> {
                $crate::consumer::ids::check($what, text, $min, $max).map(Self)
            }
        }

        impl highwater_types::wire::Value for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(self.0.as_bytes());
            }

            fn decode(raw: highwater_types::wire::Raw<'_>) -> Result<Self, highwater_types::wire::DecodeError> {
                Self::new(raw.text()?).map_err(highwater_types::wire::malformed)
            }
        }
    };
}

pub(crate) use checked_text;

checked_text! {
    /// The id of a consumer group or a queue group: 1 to 249 bytes without control characters. Kafka allows any text that
    /// is not empty, without a maximum length.
    GroupId, "group id", 1..=limits::GROUP_ID_BYTES_MAX
}

impl GroupId {
    /// Returns the id in a record that concerns no group.
    pub(crate) fn placeholder() -> Self {
        Self(Arc::from("-"))
    }
}

checked_text! {
    /// The id of a member, valid as long as it is in the consumer group. A member of the consumer protocol chooses it.
    MemberId, "member id", 1..=limits::MEMBER_ID_BYTES_MAX
}

checked_text! {
    /// The instance id of a static member: a name that a client keeps over its restarts (Kafka's `group.instance.id`).
    InstanceId, "instance id", 1..=limits::CLIENT_TEXT_BYTES_MAX
}

checked_text! {
    /// The type of the members of a consumer group: `consumer`, `connect`, or our own [`ProtocolType::session`].
    ProtocolType, "protocol type", 1..=limits::PROTOCOL_NAME_BYTES_MAX
}

checked_text! {
    /// The name of an assignment protocol, such as `range`, that members offer and vote for.
    ProtocolName, "protocol name", 1..=limits::PROTOCOL_NAME_BYTES_MAX
}

checked_text! {
    /// The name that a client gives itself; may be empty.
    ClientId, "client id", 0..=limits::CLIENT_TEXT_BYTES_MAX
}

checked_text! {
    /// The host from which a client last sent a request; may be empty.
    ClientHost, "client host", 0..=limits::CLIENT_TEXT_BYTES_MAX
}

checked_text! {
    /// The rack that a client names.
    RackId, "rack", 1..=limits::CLIENT_TEXT_BYTES_MAX
}

impl MemberId {
    /// Creates the id of a new member: the name that it gives itself, and 128 random bits that cannot be guessed.
    pub fn fresh(name: &str, nonce: u128) -> Self {
        // The maximum length of a member id has room for both parts: see `limits`.
        Self(Arc::from(format!("{name}-{nonce:032x}")))
    }
}

impl ProtocolType {
    const SESSION: &'static str = "highwater";
    const INCREMENTAL: &'static str = "consumer-incremental";

    /// Returns the type of consumer groups of Kafka's consumers that all speak the classic protocol.
    pub fn consumers() -> Self {
        Self(Arc::from(super::consumer_protocol::CONSUMERS))
    }

    /// Returns the type of consumer groups with members of Kafka's consumer protocol. No request may name it.
    pub fn incremental() -> Self {
        Self(Arc::from(Self::INCREMENTAL))
    }

    pub fn is_incremental(&self) -> bool {
        &*self.0 == Self::INCREMENTAL
    }

    /// Returns the type of consumer groups whose partitions the server assigns. Their protocols are the names of
    /// assignors.
    pub fn session() -> Self {
        Self(Arc::from(Self::SESSION))
    }

    /// Returns whether the server assigns the partitions of consumer groups of this type.
    pub fn is_session(&self) -> bool {
        &*self.0 == Self::SESSION
    }
}

number! {
    /// Counts the generations of a consumer group; requests with an older one are refused. 0 is before the first.
    GenerationId(i32)
}

numbers! { GenerationId }

number! {
    /// Identifies a request that waits for its answer. The caller passes it with a command and gets it back with the
    /// reply.
    Ticket(u64)
}

number! {
    /// Milliseconds on a monotonic clock whose zero the caller chooses. Deadlines are moments, so that a change of the
    /// wall clock ends no session.
    Moment(u64)
}

impl GenerationId {
    /// The epoch with which a member of the consumer protocol joins.
    pub const JOINING: Self = Self(0);
    /// The epoch with which it leaves.
    pub const LEAVING: Self = Self(-1);
    /// The epoch of a static member that has stopped, and keeps its partitions for its successor.
    pub const AWAY: Self = Self(-2);

    /// Returns the next generation. The number saturates after two thousand million rebalances.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Moment {
    /// Returns the moment that is `ms` milliseconds later.
    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_checked_once() {
        assert!(GroupId::new("orders / e-mail (büro)").is_ok());
        assert_eq!(GroupId::new(""), Err(IdError::Empty { what: "group id" }));
        assert_eq!(GroupId::new(&"g".repeat(250)), Err(IdError::TooLong { what: "group id", bytes: 250, max: 249 }));
        let control = IdError::ControlCharacter { what: "group id", character: '\n' };
        assert_eq!(GroupId::new("a\nb"), Err(control));
        assert!(ClientId::new("").is_ok());
    }

    #[test]
    fn the_longest_name_makes_a_valid_member_id() {
        let fresh = MemberId::fresh(&"c".repeat(limits::CLIENT_TEXT_BYTES_MAX), u128::MAX);
        assert_eq!(MemberId::new(fresh.as_str()), Ok(fresh));
    }
}
