//! Looks into JSON without building a tree. Each step reads the text of its value once more.

use std::borrow::Cow;
use std::fmt;

use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::Deserializer;
use serde_json::value::RawValue;

use crate::Shape;

/// As for a tree. A caller may descend by recursion.
const DEPTH_MAX: usize = 127;

/// The text of one valid value.
#[derive(Clone, Copy, Debug)]
pub struct View<'a>(&'a RawValue);

impl<'a> View<'a> {
    /// Returns `None` for a text that is not JSON, or is nested too deeply.
    pub fn of(json: &'a [u8]) -> Option<Self> {
        if json.len() > 2 * DEPTH_MAX && Shape::of(json).depth > DEPTH_MAX {
            return None;
        }
        serde_json::from_slice(json).ok().map(Self)
    }

    pub fn text(self) -> &'a str {
        self.0.get()
    }

    pub fn is_list(self) -> bool {
        self.0.get().starts_with('[')
    }

    /// Returns the last field with this name, if the value is an object.
    pub fn field(self, name: &str) -> Option<Self> {
        if !self.0.get().starts_with('{') {
            return None;
        }
        Deserializer::from_str(self.0.get()).deserialize_map(Field(name)).ok()?
    }

    /// Returns whether the value is a list with an item that passes a test, which also gets its index.
    pub fn has_item(self, test: &mut dyn FnMut(usize, Self) -> bool) -> bool {
        self.is_list() && Deserializer::from_str(self.0.get()).deserialize_seq(Items(test)).unwrap_or(false)
    }
}

/// As bytes, because a name may have half a surrogate pair, which must not hide the other fields.
#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, [u8]>);

struct Field<'a>(&'a str);

impl<'de> Visitor<'de> for Field<'_> {
    type Value = Option<View<'de>>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some((Name(name), value)) = object.next_entry()? {
            if *name == *self.0.as_bytes() {
                found = Some(View(value));
            }
        }
        Ok(found)
    }
}

struct Items<'a, 'de>(&'a mut dyn FnMut(usize, View<'de>) -> bool);

impl<'de> Visitor<'de> for Items<'_, 'de> {
    type Value = bool;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<bool, A::Error> {
        let mut is_found = false;
        let mut index = 0;
        // The parser reports an error unless the whole list is read.
        while let Some(item) = list.next_element()? {
            is_found = is_found || (self.0)(index, View(item));
            index += 1;
        }
        Ok(is_found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_finds_what_a_tree_would() {
        let view = View::of(br#" {"a": 1, "\ud800": 2, "\u0061": [ "]", {"b": 3} ]} "#).unwrap();
        let list = view.field("a").unwrap();
        assert!(list.has_item(&mut |index, item| index == 1 && item.field("b").unwrap().text() == "3"));
        assert!(list.field("a").is_none() && view.field("b").is_none());
        assert!(!view.has_item(&mut |_, _| true));
        assert!(View::of(b"{} {}").is_none());
        assert!(View::of(["[", "]"].map(|bracket| bracket.repeat(100_000)).concat().as_bytes()).is_none());
    }
}
