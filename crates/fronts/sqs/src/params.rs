//! Reads the parameters of a request by name and type, in the same way for both protocols.

use std::collections::BTreeMap;

use crate::names::Names;
use crate::operations::{Result, SqsError};
use crate::tree::Node;

/// The parameters of a request, or a part of them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Params<'a> {
    pub(crate) node: &'a Node,
    pub(crate) is_json: bool,
}

impl<'a> Params<'a> {
    pub(crate) fn text(self, name: &str) -> Result<Option<&'a str>> {
        self.member(name).map(|member| member.as_text(name)).transpose()
    }

    pub(crate) fn required(self, name: &str) -> Result<&'a str> {
        self.text(name)?.ok_or_else(|| SqsError::missing(name))
    }

    pub(crate) fn number(self, name: &str) -> Result<Option<i64>> {
        let parse = |text: &str| text.parse().map_err(|_| SqsError::invalid_value(name, text, "Must be an integer"));
        self.text(name)?.map(parse).transpose()
    }

    /// Returns the items of a list, which is empty if it is absent.
    pub(crate) fn list(self, names: Names) -> Result<Vec<Self>> {
        if !self.is_json {
            return self.numbered(names);
        }
        match self.member(names.whole).map(|list| list.node) {
            None => Ok(Vec::new()),
            Some(Node::List(items)) => Ok(items.iter().map(|node| Self { node, ..self }).collect()),
            Some(_) => Err(wrong_type(names.whole, "a list")),
        }
    }

    pub(crate) fn texts(self, names: Names) -> Result<Vec<&'a str>> {
        self.list(names)?.into_iter().map(|item| item.as_text(names.whole)).collect()
    }

    /// Returns the keys and values of a map, which is empty if it is absent.
    pub(crate) fn pairs(self, names: Names) -> Result<Vec<(&'a str, Self)>> {
        let mut pairs: Vec<_> = match self.member(names.whole).map(|map| map.node) {
            _ if !self.is_json => {
                self.numbered(names)?.into_iter().map(|item| item.as_pair(names)).collect::<Result<_>>()?
            }
            None => Vec::new(),
            Some(Node::Members(members)) => {
                members.iter().map(|(key, node)| (key.as_str(), Self { node, ..self })).collect()
            }
            // PHP has one type for both, and encodes an empty map as a list.
            Some(Node::List(items)) if items.is_empty() => Vec::new(),
            Some(_) => return Err(wrong_type(names.whole, "a map")),
        };
        pairs.sort_unstable_by_key(|(key, _)| *key);
        match pairs.array_windows().find(|[one, next]| one.0 == next.0) {
            Some([(key, _), _]) => Err(SqsError::invalid_value(names.whole, key, "The name is repeated")),
            None => Ok(pairs),
        }
    }

    pub(crate) fn map(self, names: Names) -> Result<BTreeMap<String, String>> {
        self.pairs(names)?
            .into_iter()
            .map(|(key, value)| Ok((key.to_owned(), value.as_text(key)?.to_owned())))
            .collect()
    }

    fn member(self, name: &str) -> Option<Self> {
        let Node::Members(members) = self.node else { return None };
        members
            .iter()
            .rfind(|(known, node)| known == name && *node != Node::Null)
            .map(|(_, node)| Self { node, ..self })
    }

    fn as_text(self, name: &str) -> Result<&'a str> {
        if let Node::Text(text) = self.node { Ok(text) } else { Err(wrong_type(name, "a single value")) }
    }

    fn as_pair(self, names: Names) -> Result<(&'a str, Self)> {
        let (key, value) = names.of_pair();
        let part = |name| self.member(name).ok_or_else(|| SqsError::missing(&format!("{}.{name}", names.item)));
        Ok((part(key)?.as_text(key)?, part(value)?))
    }

    /// Returns the items of a list or a map of the Query protocol, in the order of their numbers.
    fn numbered(self, names: Names) -> Result<Vec<Self>> {
        // Depending on their service model, SDKs number the items of SQS under either name.
        let items = match self.member(names.whole) {
            whole if names.is_flat => self.member(names.item).or(whole),
            whole => whole.and_then(|whole| whole.member(names.item)).or(whole),
        };
        let Some(items) = items else { return Ok(Vec::new()) };
        let numbered = |(number, node): &'a (String, Node)| Some((number.parse::<u32>().ok()?, Self { node, ..self }));
        match items.node {
            Node::Text(text) if text.is_empty() => Ok(Vec::new()),
            Node::Members(members) if members.iter().any(|member| numbered(member).is_some()) => {
                let all: Option<Vec<_>> = members.iter().map(numbered).collect();
                let mut all = all.ok_or_else(|| wrong_type(names.whole, "a list with a number for each item"))?;
                all.sort_unstable_by_key(|(number, _)| *number);
                Ok(all.into_iter().map(|(_, item)| item).collect())
            }
            // A single item needs no number.
            _ => Ok(vec![items]),
        }
    }
}

fn wrong_type(name: &str, expected: &str) -> SqsError {
    SqsError::invalid(format!("The parameter {name} must be {expected}."))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree;

    fn read<T>(form: &str, reader: impl Fn(Params<'_>) -> Result<T>) -> Option<T> {
        reader(Params { node: &tree::of_query(&[form.as_bytes()]).unwrap(), is_json: false }).ok()
    }

    #[test]
    fn items_are_in_the_order_of_their_numbers() {
        let keys = |form| read(form, |params| Ok(params.texts(Names::flat("Keys", "Key"))?.concat()));
        assert_eq!(
            ["Key.10=c&Key.2=b&Key.1=a", "Key=a", "Keys.1=a", "Keys="].map(keys).map(Option::unwrap),
            ["abc", "a", "a", ""]
        );
        assert_eq!(["Key.1=a&Key.x=b", "Key.1.x=a"].map(keys), [None, None]);
    }

    #[test]
    fn a_map_has_one_value_for_each_key() {
        let tags = |form| read(form, |params| params.map(Names::flat("Tags", "Tag")));
        assert_eq!(tags("Tag.Key=a&Tag.Value="), Some([("a".to_owned(), String::new())].into()));
        assert_eq!(["Tag.1.Key=a", "Tag.1.Key=a&Tag.1.Value=1&Tag.2.Key=a&Tag.2.Value=2"].map(tags), [None, None]);
    }
}
