//! Parses Avro's schemas, and writes its binary encoding as JSON. A union shows only its value, and bytes are in base64.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::Result;
use crate::decimal::decimal;
use crate::frame::take_long;
use crate::json::{LIST, OBJECT, Writer};

/// The most times that a file may need the type of another one.
const REFERENCES_MAX: usize = 256;

/// A type; those inside of it are places in [`Schema::types`].
#[derive(Debug)]
enum Type {
    Null,
    Boolean,
    Long,
    Float,
    Double,
    String,
    /// With its size if that is fixed, and its scale if it is a decimal.
    Bytes(Option<usize>, Option<usize>),
    /// With the nanoseconds of its unit, and the part of RFC 3339 that it has.
    Time(i128, fn(String) -> String),
    Enum(Vec<String>),
    Array(usize),
    Map(usize),
    Union(Vec<usize>),
    Record(Vec<(String, usize)>),
}

#[derive(Debug, Default)]
pub(crate) struct Schema {
    types: Vec<Type>,
    names: BTreeMap<String, usize>,
    root: usize,
    /// The full names that an undefined type may have, after it has caused an error.
    missing: Vec<String>,
}

impl Schema {
    /// Parses the last text, which may use the types of the earlier ones.
    pub(crate) fn parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<Self> {
        let mut schema = Self::default();
        texts.into_iter().try_for_each(|text| schema.add_text(text))?;
        Ok(schema)
    }

    /// Parses a text that may use the types of other texts. Those are given by [`name_of`].
    pub(crate) fn parse_among(text: &str, others: &BTreeMap<String, &str>) -> Result<Self> {
        let mut used = vec![text];
        loop {
            let mut schema = Self::default();
            let Err(reason) = used.iter().try_for_each(|text| schema.add_text(text)) else { return Ok(schema) };
            match schema.missing.iter().find_map(|name| others.get(name)) {
                // Files that need each other would be added for ever.
                Some(other) if used.len() <= REFERENCES_MAX => used.insert(0, other),
                _ => return Err(reason),
            }
        }
    }

    fn add_text(&mut self, text: &str) -> Result<()> {
        // The parser limits the depth.
        self.root = self.add(&highwater_json::read(text).map_err(|error| error.to_string())?, "")?;
        Ok(())
    }

    fn add(&mut self, json: &Value, namespace: &str) -> Result<usize> {
        let inner = json.get("type").unwrap_or(json);
        let part = |name: &str| json.get(name).ok_or_else(|| format!("a type {inner} has no '{name}'"));
        let scale = (json.get("logicalType") == Some(&"decimal".into())).then(|| size_of(json, "scale").unwrap_or(0));
        let new = match inner {
            Value::Array(branches) if branches.iter().any(|it| it.get("type").unwrap_or(it).is_array()) => {
                return Err("a union contains another one".to_owned());
            }
            Value::Array(branches) => {
                Type::Union(branches.iter().map(|it| self.add(it, namespace)).collect::<Result<_>>()?)
            }
            Value::Object(_) if json.get("type").is_some() => return self.add(inner, namespace),
            Value::String(name) => match name.as_str() {
                "null" => Type::Null,
                "boolean" => Type::Boolean,
                "int" | "long" => {
                    json.get("logicalType").and_then(Value::as_str).and_then(time_of).unwrap_or(Type::Long)
                }
                "float" => Type::Float,
                "double" => Type::Double,
                "string" => Type::String,
                "bytes" => Type::Bytes(None, scale),
                "array" => Type::Array(self.add(part("items")?, namespace)?),
                "map" => Type::Map(self.add(part("values")?, namespace)?),
                "record" | "error" | "enum" | "fixed" => return self.add_named(json, name, namespace, scale),
                name => {
                    let names = [format!("{namespace}.{name}"), name.to_owned()];
                    if let Some(place) = names.iter().find_map(|name| self.names.get(name)) {
                        return Ok(*place);
                    }
                    self.missing = names.into();
                    return Err(format!("the type '{name}' is not defined"));
                }
            },
            _ => return Err("a type is a name, an object with a 'type', or a list".to_owned()),
        };
        self.types.push(new);
        Ok(self.types.len() - 1)
    }

    fn add_named(&mut self, json: &Value, kind: &str, outer: &str, scale: Option<usize>) -> Result<usize> {
        let missing = |part: &str| format!("a type '{kind}' has no '{part}'");
        let text = |json: &Value| json.as_str().map(str::to_owned).ok_or_else(|| missing("name"));
        let list = |part: &str| json.get(part).and_then(Value::as_array).ok_or_else(|| missing(part));
        let name = text(json.get("name").unwrap_or_default())?;
        let (namespace, name) =
            name.rsplit_once('.').unwrap_or((json.get("namespace").and_then(Value::as_str).unwrap_or(outer), &name));
        // Its place comes first, because a record may contain itself.
        let place = self.types.len();
        self.types.push(Type::Null);
        self.names.insert(format!("{namespace}.{name}").trim_start_matches('.').to_owned(), place);
        let field = |it: &Value| {
            Ok((text(it.get("name").unwrap_or_default())?, self.add(it.get("type").unwrap_or_default(), namespace)?))
        };
        let new = match kind {
            "enum" => Type::Enum(list("symbols")?.iter().map(text).collect::<Result<_>>()?),
            "fixed" => Type::Bytes(Some(size_of(json, "size").ok_or_else(|| missing("size"))?), scale),
            _ => Type::Record(list("fields")?.iter().map(field).collect::<Result<_>>()?),
        };
        self.types.splice(place..=place, [new]).for_each(drop);
        Ok(place)
    }

    pub(crate) fn decode(&self, mut input: &[u8]) -> Result<String> {
        let mut out = Writer::default();
        self.write(self.root, &mut input, &mut out)?;
        if input.is_empty() { Ok(out.text) } else { Err(format!("{} bytes are left over", input.len())) }
    }

    fn write(&self, place: usize, input: &mut &[u8], out: &mut Writer) -> Result<()> {
        match self.types.get(place).ok_or("the schema is empty")? {
            Type::Null => out.plain("null"),
            Type::Boolean => out.plain(choose(&[false, true], take_array::<1>(input)?[0].into())?),
            Type::Long => out.plain(take_long(input)?),
            Type::Float => out.float(f32::from_le_bytes(take_array(input)?)),
            Type::Double => out.float(f64::from_le_bytes(take_array(input)?)),
            Type::String => out.string(take_text(input)?),
            Type::Bytes(size, scale) => {
                let bytes = take_bytes(input, *size)?;
                match scale.and_then(|scale| decimal(bytes, scale)) {
                    Some(number) => out.plain(number),
                    None => out.bytes(bytes),
                }
            }
            Type::Time(unit, form) => {
                let count = take_long(input)?;
                out.time(i128::from(count) * unit, *form).unwrap_or_else(|| out.plain(count))
            }
            Type::Enum(symbols) => out.string(choose(symbols, take_long(input)?)?),
            Type::Union(branches) => self.write(*choose(branches, take_long(input)?)?, input, out),
            Type::Array(items) => out.within(LIST, |out| each_item(input, |input| self.write(*items, input, out))),
            Type::Map(values) => out.within(OBJECT, |out| {
                each_item(input, |input| out.key(take_text(input)?).and_then(|()| self.write(*values, input, out)))
            }),
            Type::Record(fields) => out.within(OBJECT, |out| {
                fields.iter().try_for_each(|(name, place)| out.key(name).and_then(|()| self.write(*place, input, out)))
            }),
        }
    }
}

/// Returns the full name of the type that a text defines.
pub(crate) fn name_of(text: &str) -> Option<String> {
    let json: Value = highwater_json::read(text).ok()?;
    let name = json.get("name")?.as_str()?;
    match json.get("namespace").and_then(Value::as_str) {
        Some(namespace) if !namespace.is_empty() && !name.contains('.') => Some(format!("{namespace}.{name}")),
        _ => Some(name.to_owned()),
    }
}

fn size_of(json: &Value, name: &str) -> Option<usize> {
    json.get(name)?.as_u64()?.try_into().ok()
}

fn time_of(logical: &str) -> Option<Type> {
    let (kind, unit) = logical.rsplit_once('-').unwrap_or((logical, "days"));
    let units = [("days", 86_400_000_000_000), ("millis", 1_000_000), ("micros", 1_000), ("nanos", 1)];
    let form: fn(String) -> String = match kind {
        "timestamp" => |time| time,
        "local-timestamp" => |time| time.replace('Z', ""),
        "date" => |time| time.split('T').next().unwrap_or_default().to_owned(),
        "time" => |time| time.rsplit('T').next().unwrap_or_default().replace('Z', ""),
        _ => return None,
    };
    Some(Type::Time(units.into_iter().find(|(name, _)| *name == unit)?.1, form))
}

fn choose<T>(options: &[T], index: i64) -> Result<&T> {
    let found = usize::try_from(index).ok().and_then(|index| options.get(index));
    found.ok_or_else(|| format!("it chooses option {index} of {}", options.len()))
}

/// Items come in blocks. A negative count is followed by the size of its block.
fn each_item(input: &mut &[u8], mut item: impl FnMut(&mut &[u8]) -> Result<()>) -> Result<()> {
    loop {
        let count = match take_long(input)? {
            0 => return Ok(()),
            count @ ..0 => take_long(input).map(|_| count)?,
            count => count,
        };
        (0..count.unsigned_abs()).try_for_each(|_| item(input))?;
    }
}

fn take_bytes<'a>(input: &mut &'a [u8], size: Option<usize>) -> Result<&'a [u8]> {
    let size = match size {
        Some(size) => size,
        None => usize::try_from(take_long(input)?).map_err(|_| "a length is negative")?,
    };
    Ok(input.split_off(..size).ok_or("it ends early")?)
}

fn take_array<const N: usize>(input: &mut &[u8]) -> Result<[u8; N]> {
    take_bytes(input, Some(N))?.try_into().map_err(|_| "it ends early".to_owned())
}

fn take_text<'a>(input: &mut &'a [u8]) -> Result<&'a str> {
    std::str::from_utf8(take_bytes(input, None)?).map_err(|_| "a string is not UTF-8".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#"{"type":"record","name":"Order","namespace":"shop","fields":[
        {"name":"id","type":"long"},
        {"name":"note","type":["null","string"]},
        {"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
        {"name":"day","type":{"type":"int","logicalType":"date"}},
        {"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID"]}},
        {"name":"past","type":{"type":"array","items":"State"}},
        {"name":"sizes","type":{"type":"map","values":"float"}},
        {"name":"parent","type":["null","shop.Order"]}]}"#;

    fn decode(schema: &str, bytes: &[u8]) -> Result<String> {
        Schema::parse([schema])?.decode(bytes)
    }

    #[test]
    fn each_type_becomes_json() {
        let bytes = b"\x03\x02\x04a\"\x02\xfb\x02\x02\x03\x04\x00\x02\x00\x02\x02s\xcd\xcc\xcc\x3d\x00\x00";
        let json = concat!(
            r#"{"id":-2,"note":"a\"","total":-0.05,"day":"1970-01-02","state":"PAID","past":["NEW","PAID"],"#,
            r#""sizes":{"s":0.1},"parent":null}"#
        );
        assert_eq!(decode(ORDER, bytes).as_deref(), Ok(json));
        assert!((0..bytes.len()).all(|end| decode(ORDER, &bytes[..end]).is_err()));
        assert_eq!(decode(ORDER, &[&bytes[..], b"\0"].concat()), Err("1 bytes are left over".to_owned()));
    }

    #[test]
    fn a_few_bytes_cannot_stand_for_endless_values_or_levels() {
        let endless = decode(r#"{"type":"array","items":"null"}"#, b"\xfe\xff\xff\xff\xff\xff\xff\xff\x7f");
        assert!(endless.unwrap_err().contains("exceeds 4 MiB"));
        let inside_itself = r#"{"type":"record","name":"A","fields":[{"name":"a","type":"A"}]}"#;
        assert!(decode(inside_itself, b"").unwrap_err().contains("64 levels"));
    }

    #[test]
    fn the_last_date_is_a_date() {
        assert_eq!(decode(r#"{"type":"int","logicalType":"date"}"#, b"\xc0\x82\xe6\x02").unwrap(), r#""9999-12-31""#);
    }

    #[test]
    fn a_file_uses_the_types_of_others_unless_they_need_it_too() {
        let record = |name: &str, field: &str| {
            format!(
                r#"{{"type":"record","name":"{name}","namespace":"shop","fields":[{{"name":"a","type":"{field}"}}]}}"#
            )
        };
        let texts = [record("Address", "shop.City"), record("City", "int"), record("Hen", "Egg"), record("Egg", "Hen")];
        let others = texts.iter().map(|text| (name_of(text).unwrap(), text.as_str())).collect();
        let parse = |field| Schema::parse_among(&record("Order", field), &others);
        assert_eq!(parse("Address").unwrap().decode(b"\x02").unwrap(), r#"{"a":{"a":{"a":1}}}"#);
        assert!(parse("Hen").is_err());
        assert_eq!(parse("Street").unwrap_err(), "the type 'Street' is not defined");
    }

    proptest::proptest! {
        #[test]
        fn any_bytes_give_json_or_a_reason(bytes in proptest::collection::vec(proptest::prop_oneof![0..5_u8, 0..=255_u8], 0..24)) {
            for schema in [ORDER, r#"["double",{"type":"long","logicalType":"timestamp-micros"},{"type":"bytes","logicalType":"decimal"}]"#] {
                for json in (0..=bytes.len()).filter_map(|end| decode(schema, &bytes[..end]).ok()) {
                    serde_json::from_str::<Value>(&json).unwrap();
                }
            }
        }
    }
}
