//! Parses the parameters of both protocols into one kind of tree, with a limited number of nodes.
//!
//! The fuzz target `sqs_request` includes this file, which therefore uses nothing else of this workspace.

use std::fmt;

use percent_encoding::percent_decode;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// Three times what ten messages with ten attributes each need. A node takes far more memory than its text.
pub(crate) const NODES_MAX: usize = 2_000;
const DEPTH_MAX: usize = 12;

/// A parameter. Numbers and booleans are text, as in the Query protocol.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Node {
    Null,
    Text(String),
    /// An array of JSON. The lists of the Query protocol are members whose names are numbers.
    List(Vec<Node>),
    Members(Vec<(String, Node)>),
}

/// Parses forms such as `Tag.1.Key=a&Tag.1.Value=b`. Each part of a name is a level of the tree.
pub(crate) fn of_query(forms: &[&[u8]]) -> Result<Node, String> {
    let (mut root, mut count) = (Node::Members(Vec::new()), Count(0));
    for pair in forms.iter().flat_map(|form| form.split(|byte| *byte == b'&')).filter(|pair| !pair.is_empty()) {
        let mut sides = pair.splitn(2, |byte| *byte == b'=');
        let name = decoded(sides.next().unwrap_or_default())?;
        let value = decoded(sides.next().unwrap_or_default())?;
        insert(&mut root, &name, value, &mut count)?;
    }
    Ok(root)
}

/// Decodes a name or a value. Libraries for forms replace invalid UTF-8, which would change a message.
fn decoded(encoded: &[u8]) -> Result<String, String> {
    let spaced: Vec<u8> = encoded.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect();
    let bytes = if spaced.contains(&b'%') { percent_decode(&spaced).collect() } else { spaced };
    String::from_utf8(bytes).map_err(|_| "a parameter is not valid UTF-8".to_owned())
}

fn insert(mut node: &mut Node, name: &str, value: String, count: &mut Count) -> Result<(), String> {
    if name.split('.').nth(DEPTH_MAX).is_some() {
        return Err(format!("the name of a parameter has more than {DEPTH_MAX} parts"));
    }
    let conflict = || format!("the parameter {name} has more than one value");
    for part in name.split('.') {
        if *node == Node::Null {
            *node = Node::Members(Vec::new());
        }
        let Node::Members(members) = node else { return Err(conflict()) };
        let index = members.iter().rposition(|(known, _)| known == part).unwrap_or(members.len());
        if index == members.len() {
            count.add()?;
            members.push((part.to_owned(), Node::Null));
        }
        node = &mut members.get_mut(index).ok_or_else(conflict)?.1;
    }
    match node {
        Node::Null => *node = Node::Text(value),
        // Some clients put a parameter into both the URL and the body.
        Node::Text(known) if *known == value => count.add()?,
        _ => return Err(conflict()),
    }
    Ok(())
}

/// Parses a JSON object. An empty body is an empty object.
pub(crate) fn of_json(body: &[u8]) -> Result<Node, String> {
    let mut parser = serde_json::Deserializer::from_slice(if body.is_empty() { b"{}" } else { body });
    let root = parser.deserialize_map(&mut Count(0));
    root.and_then(|root| parser.end().map(|()| root)).map_err(|error| error.to_string())
}

/// The number of nodes so far.
struct Count(usize);

impl Count {
    fn add(&mut self) -> Result<(), String> {
        self.0 += 1;
        if self.0 > NODES_MAX { Err(format!("it has more than {NODES_MAX} parameters")) } else { Ok(()) }
    }
}

impl<'de> DeserializeSeed<'de> for &mut Count {
    type Value = Node;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Node, D::Error> {
        self.add().map_err(D::Error::custom)?;
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Count {
    type Value = Node;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Node, E> {
        Ok(Node::Text(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Node, E> {
        Ok(Node::Text(value.to_string()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Node, E> {
        Ok(Node::Text(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Node, E> {
        Ok(Node::Text(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Node, E> {
        Ok(Node::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<Node, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = array.next_element_seed(&mut *self)? {
            items.push(item);
        }
        Ok(Node::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Node, A::Error> {
        let mut members = Vec::new();
        while let Some(name) = object.next_key()? {
            members.push((name, object.next_value_seed(&mut *self)?));
        }
        Ok(Node::Members(members))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_protocols_give_the_same_tree() {
        let query = of_query(&[b"A.x=1+%2B%C3%A9=&&N=5", b"A%2Ey&N=5"]).unwrap();
        assert_eq!(query, of_json(r#"{"A": {"x": "1 +é=", "y": ""}, "N": 5}"#.as_bytes()).unwrap());
    }

    #[test]
    fn ambiguous_and_oversized_requests_are_refused() {
        let many: String = (0..=NODES_MAX).map(|number| format!("{number}&")).collect();
        for form in ["a=1&a=2", "a=1&a.b=2", "a.b=1&a=2", "a=%FF", &"a.".repeat(DEPTH_MAX), &many] {
            assert!(of_query(&[form.as_bytes()]).is_err(), "{form}");
        }
        let many = format!(r#"{{"a": [{}0]}}"#, "0,".repeat(NODES_MAX));
        for json in ["[]", "{} {}", r#"{"a": "\ud800"}"#, &r#"{"a":"#.repeat(1_000), &many] {
            assert!(of_json(json.as_bytes()).is_err(), "{json}");
        }
    }
}
