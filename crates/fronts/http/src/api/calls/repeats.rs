//! Refuses a request that has a field or the key of a map twice. The library would keep the last value, so a second
//! `filter` or `validate_only` would undo the first.

use std::collections::BTreeSet;
use std::fmt;

use prost_reflect::MessageDescriptor;
use serde::Deserializer;
use serde::de::{DeserializeSeed, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};

pub(super) fn refuse(kind: &MessageDescriptor, json: &[u8]) -> serde_json::Result<()> {
    highwater_json::read_as(Check(kind), json)
}

/// Checks a message, a list of messages, or a map.
#[derive(Clone, Copy)]
struct Check<'a>(&'a MessageDescriptor);

impl<'de> DeserializeSeed<'de> for Check<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, value: D) -> Result<(), D::Error> {
        value.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Check<'_> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "an object for {}", self.0.name())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let mut seen = BTreeSet::new();
        while let Some(key) = entries.next_key::<String>()? {
            let field = self.0.get_field_by_name(&key).or_else(|| self.0.get_field_by_json_name(&key));
            let name = field.as_ref().map_or(key.as_str(), |field| field.name());
            if !seen.insert(name.to_owned()) {
                return Err(A::Error::custom(format!("{name:?} is given twice")));
            }
            match field.and_then(|field| field.kind().as_message().cloned()) {
                Some(kind) => entries.next_value_seed(Check(&kind))?,
                None => entries.next_value::<IgnoredAny>().map(drop)?,
            }
        }
        Ok(())
    }
}
