//! Conversions from the messages of the protocol to the types of this crate, and of enums in both directions.
//!
//! Invariant: a value that the server did not report, or that this version does not know, is `None` and never guessed.
//! An answer that lacks a required part fails the request.

use std::time::Duration;

use highwater_types::{LeaderEpoch, NodeId, Offset, PartitionId, Timestamp};

/// The name of a required part that a message lacks, for [`RequestError::Incomplete`](crate::RequestError::Incomplete).
pub(crate) type Missing = &'static str;

/// A type that a value of the protocol is converted to.
pub(crate) trait FromWire<Wire>: Sized {
    fn from_wire(wire: Wire) -> Result<Self, Missing>;
}

/// An enum that has the same variants in the protocol.
pub(crate) trait WireEnum: Sized {
    /// Returns `None` for an unspecified or unknown variant.
    fn from_number(number: i32) -> Option<Self>;
    fn to_number(self) -> i32;
}

/// A part that a message must have, although the protocol makes it optional, and its name.
pub(crate) struct Required<Wire>(pub(crate) Option<Wire>, pub(crate) Missing);

impl<Wire, T: FromWire<Wire>> FromWire<Required<Wire>> for T {
    fn from_wire(Required(wire, name): Required<Wire>) -> Result<Self, Missing> {
        T::from_wire(wire.ok_or(name)?)
    }
}

impl<Wire, T: FromWire<Wire>> FromWire<Option<Wire>> for Option<T> {
    fn from_wire(wire: Option<Wire>) -> Result<Self, Missing> {
        Ok(wire.and_then(|wire| T::from_wire(wire).ok()))
    }
}

impl<Wire, T: FromWire<Wire>> FromWire<Vec<Wire>> for Vec<T> {
    fn from_wire(wire: Vec<Wire>) -> Result<Self, Missing> {
        wire.into_iter().map(T::from_wire).collect()
    }
}

impl<Wire1, Wire2, T1: FromWire<Wire1>, T2: FromWire<Wire2>> FromWire<(Wire1, Wire2)> for (T1, T2) {
    fn from_wire((first, second): (Wire1, Wire2)) -> Result<Self, Missing> {
        Ok((T1::from_wire(first)?, T2::from_wire(second)?))
    }
}

impl<T: WireEnum> FromWire<i32> for Option<T> {
    fn from_wire(number: i32) -> Result<Self, Missing> {
        Ok(T::from_number(number))
    }
}

/// Implements [`FromWire`] for types that are made from one value: `value: WireType => Type = conversion;`.
macro_rules! wire_values {
    ($($value:ident: $Wire:ty => $Type:ty = $conversion:expr;)*) => {$(
        impl $crate::wire::FromWire<$Wire> for $Type {
            fn from_wire($value: $Wire) -> Result<Self, $crate::wire::Missing> {
                $conversion
            }
        }
    )*};
}

/// Implements [`FromWire`] for structs, field by field: `Message => Struct { field, field = other_name_in_message }`.
macro_rules! wire_structs {
    ($($Wire:ident => $Type:ident { $($field:ident $(= $name:ident)?),* $(,)? })*) => {$(
        impl $crate::wire::FromWire<highwater_proto::v1::$Wire> for $Type {
            fn from_wire(wire: highwater_proto::v1::$Wire) -> Result<Self, $crate::wire::Missing> {
                Ok(Self {
                    $($field: $crate::wire::FromWire::from_wire($crate::wire::wire_structs!(@ wire $field $($name)?))?,)*
                })
            }
        }
    )*};
    (@ $wire:ident $field:ident) => { $wire.$field };
    (@ $wire:ident $field:ident $name:ident) => { $wire.$name };
}

/// Implements [`WireEnum`]: `Enum { Variant, Variant }`.
macro_rules! wire_enums {
    ($($Type:ident { $($Variant:ident),* })*) => {$(
        impl $crate::wire::WireEnum for $Type {
            fn from_number(number: i32) -> Option<Self> {
                match highwater_proto::v1::$Type::try_from(number) {
                    $(Ok(highwater_proto::v1::$Type::$Variant) => Some(Self::$Variant),)*
                    _ => None,
                }
            }

            fn to_number(self) -> i32 {
                i32::from(match self {
                    $(Self::$Variant => highwater_proto::v1::$Type::$Variant,)*
                })
            }
        }
    )*};
}

pub(crate) use {wire_enums, wire_structs, wire_values};

wire_values! {
    number: i32 => i32 = Ok(number);
    number: i64 => i64 = Ok(number);
    _nothing: () => () = Ok(());
    value: bool => bool = Ok(value);
    value: u32 => u32 = Ok(value);
    value: u64 => u64 = Ok(value);
    value: String => String = Ok(value);
    text: String => Option<String> = Ok(Some(text).filter(|text| !text.is_empty()));
    id: u32 => PartitionId = Ok(PartitionId::new(id));
    id: u64 => NodeId = Ok(NodeId::new(id));
    epoch: i32 => LeaderEpoch = Ok(LeaderEpoch::new(epoch));
    offset: i64 => Offset = Offset::from_wire(offset).ok_or("a valid offset");
    offset: i64 => Option<Offset> = Ok(Offset::from_wire(offset));
    ms: i64 => Timestamp = Ok(Timestamp::from_ms(ms));
    ms: u64 => Duration = Ok(Duration::from_millis(ms));
    seconds: f64 => Duration = Ok(Duration::try_from_secs_f64(seconds).unwrap_or_default());
}

/// Returns a duration in the unit of the protocol.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Returns a duration in the unit of the protocol, for fields of 32 bits.
pub(crate) fn millis_u32(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}
