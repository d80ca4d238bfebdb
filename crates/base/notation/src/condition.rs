//! Conditions on a record, as in `--where key=anna` or `--where '.order.total>100'`.

use std::cmp::Ordering;
use std::str::FromStr;

use serde_json::Value;

const FORMS: &str = "expected key=KEY, header.NAME=VALUE, value~TEXT or .FIELD=VALUE, with one of =, !=, ~, < and >";

/// A comparison of one part of a record with a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    part: Part,
    comparison: Comparison,
    wanted: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Key,
    Value,
    Header(String),
    /// A path into a value that is JSON. It holds for a list if it does for one of its items.
    Field(Vec<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    Is(Ordering),
    IsNot,
    Contains,
}

impl FromStr for Condition {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, rest) = text.split_at(text.find(['=', '!', '~', '<', '>']).ok_or(FORMS)?);
        let (comparison, wanted) = match rest.split_at(1) {
            ("<" | ">" | "=", wanted) if wanted.starts_with('=') => return Err(FORMS),
            ("=", wanted) => (Comparison::Is(Ordering::Equal), wanted),
            ("<", wanted) => (Comparison::Is(Ordering::Less), wanted),
            (">", wanted) => (Comparison::Is(Ordering::Greater), wanted),
            ("~", wanted) => (Comparison::Contains, wanted),
            (_, wanted) => (Comparison::IsNot, wanted.strip_prefix('=').ok_or(FORMS)?),
        };
        // Spaces around the sign are for the eye only if they are on both sides.
        let wanted = if name.ends_with(' ') { wanted.trim_start() } else { wanted };
        let part = match (name.trim(), name.trim().split_once('.')) {
            ("key", _) => Part::Key,
            ("value", _) => Part::Value,
            (_, Some(("header", name))) if !name.is_empty() => Part::Header(name.to_owned()),
            (_, Some(("", path))) if !path.split('.').any(str::is_empty) => {
                Part::Field(path.split('.').map(str::to_owned).collect())
            }
            _ => return Err(FORMS),
        };
        Ok(Self { part, comparison, wanted: wanted.to_owned() })
    }
}

impl Condition {
    /// Returns whether it is about a field of the value.
    pub const fn is_of_field(&self) -> bool {
        matches!(self.part, Part::Field(_))
    }

    /// Returns whether a record meets the condition. One that lacks the part meets none.
    pub fn holds<'a>(
        &self,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        mut headers: impl Iterator<Item = (&'a str, Option<&'a [u8]>)>,
    ) -> bool {
        let matches =
            |bytes: Option<&[u8]>| bytes.is_some_and(|bytes| self.compare(&String::from_utf8_lossy(bytes), false));
        match &self.part {
            Part::Key => matches(key),
            Part::Value => matches(value),
            Part::Header(wanted) => headers.any(|(name, value)| name == wanted && matches(value)),
            Part::Field(path) => {
                value.and_then(|json| serde_json::from_slice(json).ok()).is_some_and(|json| self.holds_at(&json, path))
            }
        }
    }

    fn holds_at(&self, json: &Value, path: &[String]) -> bool {
        match (json, path.split_first()) {
            (Value::Array(items), next) => {
                match next.and_then(|(name, rest)| Some((name.parse::<usize>().ok()?, rest))) {
                    Some((index, rest)) => items.get(index).is_some_and(|item| self.holds_at(item, rest)),
                    None => items.iter().any(|item| self.holds_at(item, path)),
                }
            }
            (_, Some((name, rest))) => json.get(name).is_some_and(|field| self.holds_at(field, rest)),
            (Value::String(text), None) => self.compare(text, false),
            (Value::Null, None) if matches!(self.comparison, Comparison::Is(Ordering::Less | Ordering::Greater)) => {
                false
            }
            (other, None) => self.compare(&other.to_string(), other.is_number()),
        }
    }

    /// `<` and `>` compare numbers as numbers, also in a text. The key `007` still differs from `7`.
    fn compare(&self, found: &str, is_number: bool) -> bool {
        let by_number = || {
            let whole = found.parse::<i128>().ok().zip(self.wanted.parse::<i128>().ok()).map(|(a, b)| a.cmp(&b));
            whole.or_else(|| found.parse::<f64>().ok()?.partial_cmp(&self.wanted.parse().ok()?))
        };
        let is_equal = || found == self.wanted || is_number && by_number() == Some(Ordering::Equal);
        match self.comparison {
            Comparison::Contains => found.contains(&self.wanted),
            Comparison::IsNot => !is_equal(),
            Comparison::Is(Ordering::Equal) => is_equal(),
            Comparison::Is(order) => by_number().unwrap_or_else(|| found.cmp(&self.wanted)) == order,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_and_each_comparison_selects() {
        let value = br#"{"id":9007199254740993,"total":12.50,"note":null,"day":"2026-01-31","items":[{"sku":"tea"},{"sku":"cup"}]}"#;
        let holds = |text: &str| {
            let headers = [("source", Some(&b"shop"[..])), ("empty", None)];
            text.parse::<Condition>().unwrap().holds(Some(b"007"), Some(value), headers.into_iter())
        };
        let met = [
            "key=007",
            "value~cup",
            "header.source=shop",
            ".total=12.5",
            ".total > 9",
            ".id=9007199254740993",
            ".items.sku=cup",
            ".items.0.sku=tea",
            ".day<2026-02",
            ".note=null",
            ".total!=13",
        ];
        let unmet = [
            "key=7",
            "header.empty=",
            "header.other!=x",
            ".id=9007199254740992",
            ".items.0.sku=cup",
            ".missing!=1",
            ".note>1",
        ];
        met.iter().for_each(|text| assert!(holds(text), "{text}"));
        unmet.iter().for_each(|text| assert!(!holds(text), "{text}"));
    }

    #[test]
    fn what_is_no_condition_is_refused() {
        for text in ["", "key", "total=1", ".=1", ".a..b=1", "header.=x", ".a!1", ".a>=1", ".a==1"] {
            assert_eq!(text.parse::<Condition>(), Err(FORMS), "{text}");
        }
    }
}
