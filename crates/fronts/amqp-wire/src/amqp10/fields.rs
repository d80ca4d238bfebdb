//! Reads the fields of composite types.

use bytes::Bytes;
use highwater_routing::amqp10::{Invalid, Items, Value};

/// The most capabilities, or mechanisms, in one field.
const SYMBOLS_MAX: usize = 64;

pub(super) mod code {
    pub(crate) const OPEN: u64 = 0x10;
    pub(crate) const BEGIN: u64 = 0x11;
    pub(crate) const ATTACH: u64 = 0x12;
    pub(crate) const FLOW: u64 = 0x13;
    pub(crate) const TRANSFER: u64 = 0x14;
    pub(crate) const DISPOSITION: u64 = 0x15;
    pub(crate) const DETACH: u64 = 0x16;
    pub(crate) const END: u64 = 0x17;
    pub(crate) const CLOSE: u64 = 0x18;
    pub(crate) const ERROR: u64 = 0x1d;
    pub(crate) const RECEIVED: u64 = 0x23;
    pub(crate) const ACCEPTED: u64 = 0x24;
    pub(crate) const REJECTED: u64 = 0x25;
    pub(crate) const RELEASED: u64 = 0x26;
    pub(crate) const MODIFIED: u64 = 0x27;
    pub(crate) const SOURCE: u64 = 0x28;
    pub(crate) const TARGET: u64 = 0x29;
    pub(crate) const COORDINATOR: u64 = 0x30;
    pub(crate) const DECLARE: u64 = 0x31;
    pub(crate) const DISCHARGE: u64 = 0x32;
    pub(crate) const DECLARED: u64 = 0x33;
    pub(crate) const TRANSACTIONAL: u64 = 0x34;
    pub(crate) const SASL_MECHANISMS: u64 = 0x40;
    pub(crate) const SASL_INIT: u64 = 0x41;
    pub(crate) const SASL_CHALLENGE: u64 = 0x42;
    pub(crate) const SASL_RESPONSE: u64 = 0x43;
    pub(crate) const SASL_OUTCOME: u64 = 0x44;
}

const NAMES: [(u64, &str); 27] = [
    (code::OPEN, "amqp:open:list"),
    (code::BEGIN, "amqp:begin:list"),
    (code::ATTACH, "amqp:attach:list"),
    (code::FLOW, "amqp:flow:list"),
    (code::TRANSFER, "amqp:transfer:list"),
    (code::DISPOSITION, "amqp:disposition:list"),
    (code::DETACH, "amqp:detach:list"),
    (code::END, "amqp:end:list"),
    (code::CLOSE, "amqp:close:list"),
    (code::ERROR, "amqp:error:list"),
    (code::RECEIVED, "amqp:received:list"),
    (code::ACCEPTED, "amqp:accepted:list"),
    (code::REJECTED, "amqp:rejected:list"),
    (code::RELEASED, "amqp:released:list"),
    (code::MODIFIED, "amqp:modified:list"),
    (code::SOURCE, "amqp:source:list"),
    (code::TARGET, "amqp:target:list"),
    (code::COORDINATOR, "amqp:coordinator:list"),
    (code::DECLARE, "amqp:declare:list"),
    (code::DISCHARGE, "amqp:discharge:list"),
    (code::DECLARED, "amqp:declared:list"),
    (code::TRANSACTIONAL, "amqp:transactional-state:list"),
    (code::SASL_MECHANISMS, "amqp:sasl-mechanisms:list"),
    (code::SASL_INIT, "amqp:sasl-init:list"),
    (code::SASL_CHALLENGE, "amqp:sasl-challenge:list"),
    (code::SASL_RESPONSE, "amqp:sasl-response:list"),
    (code::SASL_OUTCOME, "amqp:sasl-outcome:list"),
];

pub(super) type Read<T> = Result<T, Invalid>;

/// The fields that are not read yet. Each method takes the next one, and its argument names it in an error.
pub(super) struct Fields<'a>(Items<'a>);

impl<'a> Fields<'a> {
    /// Returns the descriptor and the fields of a checked value; `None` for a null.
    pub(super) fn of(value: Value<'a>, name: &'static str) -> Read<Option<(u64, Self)>> {
        match (value, value.plain()) {
            (Value::Null, _) => Ok(None),
            (Value::Described(descriptor, _), Value::List(items)) => {
                Ok(Some((descriptor.code(&NAMES).ok_or(Invalid::Field(name))?, Self(items))))
            }
            _ => Err(Invalid::Field(name)),
        }
    }

    pub(super) fn value(&mut self) -> Value<'a> {
        self.0.field()
    }

    pub(super) fn skip(&mut self, count: usize) -> &mut Self {
        self.0.by_ref().take(count).for_each(drop);
        self
    }

    fn optional<T>(&mut self, name: &'static str, read: impl FnOnce(Value<'a>) -> Option<T>) -> Read<Option<T>> {
        match self.value() {
            Value::Null => Ok(None),
            value => read(value).map(Some).ok_or(Invalid::Field(name)),
        }
    }

    pub(super) fn number<T: TryFrom<u64>>(&mut self, name: &'static str) -> Read<Option<T>> {
        self.optional(name, |value| match value {
            Value::U64(number) => number.try_into().ok(),
            other => u64::try_from(other.as_i64()?).ok()?.try_into().ok(),
        })
    }

    pub(super) fn required<T: TryFrom<u64>>(&mut self, name: &'static str) -> Read<T> {
        self.number(name)?.ok_or(Invalid::Field(name))
    }

    pub(super) fn flag(&mut self, name: &'static str) -> Read<bool> {
        let read = |value| if let Value::Bool(is_true) = value { Some(is_true) } else { None };
        Ok(self.optional(name, read)?.unwrap_or(false))
    }

    pub(super) fn text(&mut self, name: &'static str) -> Read<Option<String>> {
        self.optional(name, |value| value.as_text().map(str::to_owned))
    }

    pub(super) fn binary(&mut self, name: &'static str) -> Read<Option<Bytes>> {
        self.optional(name, |value| if let Value::Binary(it) = value { Some(Bytes::copy_from_slice(it)) } else { None })
    }

    pub(super) fn symbols(&mut self) -> Read<Vec<String>> {
        let symbols: Vec<String> = self.value().texts().take(SYMBOLS_MAX + 1).map(str::to_owned).collect();
        if symbols.len() > SYMBOLS_MAX { Err(Invalid::Other("a field has more than 64 symbols")) } else { Ok(symbols) }
    }

    pub(super) fn map(&mut self, name: &'static str) -> Read<Map> {
        let read = |value| matches!(value, Value::Map(_)).then(|| Map::written(|out| value.put(out)));
        Ok(self.optional(name, read)?.unwrap_or_default())
    }
}

/// A map that stays encoded, because its entries could take forty times the memory. It is absent if it has no bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Map(Vec<u8>);

impl Map {
    /// Returns the map that a function appends.
    pub fn written(write: impl FnOnce(&mut Vec<u8>)) -> Self {
        let mut encoded = Vec::new();
        write(&mut encoded);
        Self(encoded)
    }

    pub fn items(&self) -> Items<'_> {
        if let Value::Map(items) = self.value() { items } else { Items::default() }
    }

    pub(super) fn value(&self) -> Value<'_> {
        Value::take(&mut self.0.as_slice()).unwrap_or_default()
    }
}
