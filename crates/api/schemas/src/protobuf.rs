//! Compiles `.proto` files, and writes their messages as JSON. Fields keep the names of the schema, and those without
//! presence are shown with their defaults, so that a filter finds them.

mod bounded;
mod editions;
mod known_imports;
mod options;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use protox::Compiler;
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver};
use protox::prost::Message as _;
use protox::prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use protox::prost_reflect::{DynamicMessage, FileDescriptor, Kind, MapKey, ReflectMessage as _, Value};

use crate::Result;
use crate::decimal::decimal;
use crate::frame::{Frame, TypePath, take_long};
use crate::json::{LIST, OBJECT, Writer};

/// The parser calls itself for each level.
const SOURCE_DEPTH_MAX: usize = 32;
/// An error quotes the word that it is about, which may be the whole file.
const ERROR_CHARACTERS_MAX: usize = 300;

#[derive(Debug)]
pub(crate) struct Schema(FileDescriptor);

/// The texts of files, by the names under which they are imported.
struct Texts(BTreeMap<String, String>);

impl FileResolver for Texts {
    fn open_file(&self, name: &str) -> std::result::Result<File, protox::Error> {
        let known = known_imports::text_of(name);
        let text = self.0.get(name).or(known.as_ref()).ok_or_else(|| protox::Error::file_not_found(name))?;
        // Some serializers register a compiled file in base64, and some registries return it as it is.
        let compiled = BASE64_STANDARD.decode(text).ok().and_then(|it| FileDescriptorProto::decode(&it[..]).ok());
        let mut file = match compiled {
            Some(file) => FileDescriptorProto { name: Some(name.to_owned()), ..file },
            None => parse(name, text)?,
        };
        options::keep_plain(&mut file);
        Ok(File::from_file_descriptor_proto(file))
    }
}

fn parse(name: &str, text: &str) -> std::result::Result<FileDescriptorProto, protox::Error> {
    let rewritten = editions::as_proto3(text);
    let mut file = File::from_source(name, rewritten.as_deref().unwrap_or(text))?.file_descriptor_proto().clone();
    if rewritten.is_some() {
        editions::mark_presence(&mut file);
    }
    file.message_type.iter_mut().for_each(put_declared_types_first);
    Ok(file)
}

/// A record names its type by its place among the types that the text declares. The parser adds one for each map.
fn put_declared_types_first(message: &mut DescriptorProto) {
    message.nested_type.sort_by_key(|nested| nested.options.as_ref().is_some_and(|options| options.map_entry()));
    message.nested_type.iter_mut().for_each(put_declared_types_first);
}

impl Schema {
    /// Compiles one of several files.
    pub(crate) fn compile(name: &str, texts: BTreeMap<String, String>) -> Result<Self> {
        if texts.values().any(|text| depth_of(text) > SOURCE_DEPTH_MAX) {
            return Err(format!("it has more than {SOURCE_DEPTH_MAX} levels"));
        }
        let mut files = ChainFileResolver::new();
        files.add(GoogleFileResolver::new());
        files.add(Texts(texts));
        let mut compiler = Compiler::with_file_resolver(files);
        compiler
            .open_file(name)
            .map_err(|error| error.to_string().chars().take(ERROR_CHARACTERS_MAX).collect::<String>())?;
        compiler.descriptor_pool().get_file_by_name(name).map(Self).ok_or_else(|| format!("{name} is missing"))
    }

    pub(crate) fn has_message(&self) -> bool {
        self.0.messages().next().is_some()
    }

    /// The library accepts some invalid schemas, such as a map without a key, and panics when it uses them.
    pub(crate) fn decode(&self, frame: Frame) -> Result<String> {
        catch_unwind(AssertUnwindSafe(|| self.to_json(frame))).map_err(|_| "the schema is invalid")?
    }

    fn to_json(&self, Frame { path, payload, .. }: Frame) -> Result<String> {
        let mut input = &payload[..];
        let path = match path {
            TypePath::BeforePayload => take_path(&mut input)?,
            TypePath::Apart(bytes) if !bytes.is_empty() => take_path(&mut &bytes[..])?,
            TypePath::Apart(_) | TypePath::Missing => Vec::new(),
        };
        let mut path = path.into_iter();
        let outer = self.0.messages().nth(path.next().unwrap_or(0));
        let kind = outer.and_then(|outer| path.try_fold(outer, |outer, index| outer.child_messages().nth(index)));
        let message = bounded::decode(kind.ok_or("it has no such message type")?, input)?;
        let mut out = Writer::default();
        write_message(&message, &mut out).map(|()| out.text)
    }
}

/// Returns how deeply the brackets of a file are nested, apart from those in comments and strings.
fn depth_of(text: &str) -> usize {
    let (mut depth, mut deepest, mut rest) = (0_usize, 0, text);
    while let Some(first) = rest.chars().next() {
        let after = |end: &str, from: usize| {
            rest.get(from..).and_then(|it| it.find(end)).map_or(rest.len(), |at| from + at + end.len())
        };
        let length = match first {
            '/' if rest.starts_with("//") => after("\n", 2),
            '/' if rest.starts_with("/*") => after("*/", 2),
            '#' => after("\n", 1),
            '"' | '\'' => string_length(rest, first),
            _ => first.len_utf8(),
        };
        depth = (depth + usize::from(matches!(first, '{' | '[' | '<')))
            .saturating_sub(matches!(first, '}' | ']' | '>').into());
        (deepest, rest) = (deepest.max(depth), rest.get(length..).unwrap_or_default());
    }
    deepest
}

fn string_length(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    let is_end = |(_, letter): &(usize, char)| {
        let is_end = *letter == '\n' || *letter == quote && !is_escaped;
        is_escaped = *letter == '\\' && !is_escaped;
        is_end
    };
    text.char_indices().skip(1).find(is_end).map_or(text.len(), |(at, _)| at + 1)
}

/// Takes the places of a message type and of those around it.
fn take_path(input: &mut &[u8]) -> Result<Vec<usize>> {
    let mut next = || usize::try_from(take_long(input)?).map_err(|_| "the path of its type is invalid".to_owned());
    (0..next()?).map(|_| next()).collect()
}

fn write_message(message: &DynamicMessage, out: &mut Writer) -> Result<()> {
    let kind = message.descriptor();
    if kind.full_name() == "google.protobuf.Timestamp"
        && let Some(seconds) = message.get_field_by_name("seconds").and_then(|it| it.as_i64())
        && let Some(nanos) = message.get_field_by_name("nanos").and_then(|it| it.as_i32())
        && let Some(written) = out.time(i128::from(seconds) * 1_000_000_000 + i128::from(nanos), |time| time)
    {
        return written;
    }
    if kind.full_name() == "confluent.type.Decimal"
        && let Some(number) = decimal_of(message)
    {
        return out.plain(number);
    }
    out.within(OBJECT, |out| {
        for field in kind.fields().filter(|field| message.has_field(field) || !field.supports_presence()) {
            out.key(field.name())?;
            write(&message.get_field(&field), &field.kind(), out)?;
        }
        // Otherwise the wrong schema would make any record look empty.
        match message.unknown_fields().count() {
            0 => Ok(()),
            count => out.key("(unknown fields)").and_then(|()| out.plain(count)),
        }
    })
}

fn decimal_of(message: &DynamicMessage) -> Option<String> {
    let scale = message.get_field_by_name("scale")?.as_i32()?;
    decimal(message.get_field_by_name("value")?.as_bytes()?, scale.try_into().ok()?)
}

fn write(value: &Value, kind: &Kind, out: &mut Writer) -> Result<()> {
    match value {
        Value::Bool(value) => out.plain(value),
        Value::I32(number) => out.plain(number),
        Value::I64(number) => out.plain(number),
        Value::U32(number) => out.plain(number),
        Value::U64(number) => out.plain(number),
        Value::F32(number) => out.float(*number),
        Value::F64(number) => out.float(*number),
        Value::String(text) => out.string(text),
        Value::Bytes(bytes) => out.bytes(bytes),
        Value::EnumNumber(number) => match kind.as_enum().and_then(|it| it.get_value(*number)) {
            Some(known) => out.string(known.name()),
            None => out.plain(number),
        },
        Value::Message(message) => write_message(message, out),
        Value::List(items) => out.within(LIST, |out| items.iter().try_for_each(|item| write(item, kind, out))),
        Value::Map(entries) => out.within(OBJECT, |out| {
            let kind = kind.as_message().map_or_else(|| kind.clone(), |entry| entry.map_entry_value_field().kind());
            let sorted: BTreeMap<&MapKey, &Value> = entries.iter().collect();
            sorted
                .into_iter()
                .try_for_each(|(key, value)| out.key(&key_text(key)).and_then(|()| write(value, &kind, out)))
        }),
    }
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(value) => value.to_string(),
        MapKey::I32(number) => number.to_string(),
        MapKey::I64(number) => number.to_string(),
        MapKey::U32(number) => number.to_string(),
        MapKey::U64(number) => number.to_string(),
        MapKey::String(text) => text.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto"; // }}}
        message Node { Node next = 1; }
        message Order {
          enum State { NEW = 0; PAID = 1; }
          int64 order_id = 1; State state = 2; map<string, State> parts = 3; google.protobuf.Timestamp at = 4; string note = 5;
        }"#;

    fn decode(bytes: &[u8]) -> Result<String> {
        decode_with(FILE, bytes)
    }

    fn decode_with(file: &str, bytes: &[u8]) -> Result<String> {
        let schema = Schema::compile("a.proto", [("a.proto".to_owned(), file.to_owned())].into())?;
        schema.decode(Frame::of(&[b"\0\0\0\0\x07", bytes].concat().into(), None).unwrap())
    }

    #[test]
    fn the_path_selects_the_type() {
        let json = r#"{"order_id":17,"state":"NEW","parts":{"a":"PAID"},"at":"1970-01-01T00:00:01Z","note":""}"#;
        assert_eq!(decode(b"\x02\x02\x08\x11\x1a\x05\x0a\x01a\x10\x01\x22\x02\x08\x01").as_deref(), Ok(json));
        assert_eq!(decode(b"\x00\x0a\x00\x10\x01").as_deref(), Ok(r#"{"next":{},"(unknown fields)":1}"#));
        assert_eq!(decode(b"\x02\x04"), Err("it has no such message type".to_owned()));
    }

    #[test]
    fn the_path_counts_the_type_of_a_map_only_if_the_text_declares_it() {
        let declared = "repeated E tags = 1; message E { option map_entry = true; string key = 1; string value = 2; }";
        let types = "message Paid { int32 paid = 1; } message Refund { int32 refunded = 1; }";
        for (map, json) in [("map<string, string> tags = 1;", r#"{"refunded":5}"#), (declared, r#"{"paid":5}"#)] {
            let file = format!(r#"syntax = "proto3"; message Event {{ {map} {types} }}"#);
            assert_eq!(decode_with(&file, b"\x04\x00\x02\x08\x05").unwrap(), json);
        }
    }

    #[test]
    fn the_imports_that_serializers_leave_out_are_known() {
        let names = "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text \
                     money month phone_number postal_address quaternion timeofday";
        let imports: String = names.split(' ').map(|name| format!(r#"import "google/type/{name}.proto";"#)).collect();
        let file = format!(
            r#"syntax = "proto3"; {imports} import "confluent/meta.proto"; import "confluent/types/decimal.proto";
            message A {{
                confluent.type.Decimal total = 1 [(confluent.field_meta) = {{ params: [{{ key: "scale", value: "2" }}] }}];
                google.type.Month month = 2;
            }}"#
        );
        let json = decode_with(&file, b"\0\x0a\x06\x0a\x02\x04\xe2\x18\x02\x10\x0c");
        assert_eq!(json.unwrap(), r#"{"total":12.50,"month":"DECEMBER"}"#);
    }

    #[test]
    fn the_fields_of_an_edition_have_presence_unless_a_feature_says_otherwise() {
        let fields = "int32 a = 1; int32 b = 2; int32 c = 3 [features.field_presence = IMPLICIT];";
        let decode =
            |option| decode_with(&format!("// ;\nedition = '2023'; {option} message A {{ {fields} }}"), b"\0\x08\x00");
        assert_eq!(decode("").unwrap(), r#"{"a":0,"c":0}"#);
        assert_eq!(decode("option features.field_presence = IMPLICIT;").unwrap(), r#"{"a":0,"b":0,"c":0}"#);
        assert!(decode("option features.message_encoding = DELIMITED;").is_err());
    }

    #[test]
    fn a_compiled_file_in_base64_is_a_schema_too() {
        let compile = |name: &str, text| Schema::compile(name, [(name.to_owned(), text)].into()).unwrap();
        let compiled = BASE64_STANDARD.encode(compile("a.proto", FILE.to_owned()).0.encode_to_vec());
        let frame = || Frame::of(&b"\0\0\0\0\x07\x02\x02\x08\x11"[..].to_vec().into(), None).unwrap();
        assert_eq!(compile("b.proto", compiled).decode(frame()).unwrap(), decode(b"\x02\x02\x08\x11").unwrap());
    }

    #[test]
    fn records_and_files_have_a_limited_depth() {
        let nested =
            (0..63).fold(vec![0x0a, 0], |inner, _| [vec![0x0a, inner.len().try_into().unwrap()], inner].concat());
        assert!(decode(&[&[0], &nested[..]].concat()).unwrap_err().contains("64 levels"));
        let deep = "message A { /* } */ option a = \"}\"; ".repeat(50_000);
        assert!(Schema::compile("a", [("a".to_owned(), deep)].into()).unwrap_err().contains("32 levels"));
    }

    #[test]
    fn no_option_exhausts_the_stack() {
        let compile = |text| Schema::compile("a", [("a".to_owned(), text)].into());
        let head = r#"import "google/protobuf/descriptor.proto"; message N { optional N n = 1; optional int32 v = 2; }
            extend google.protobuf.MessageOptions { optional N o = 50000; }
            enum E { option allow_alias = true; A = 0; B = 0; } message M { option (o)"#;
        compile(format!("{head}{}.v = 1; }}", ".n".repeat(20_000))).unwrap();
        assert!(compile(format!("{head} = {{{}", "n { #}\n".repeat(20_000))).unwrap_err().contains("32 levels"));
    }

    #[test]
    fn a_map_without_a_key_is_an_error() {
        let text = "message A { repeated E e = 1; message E { option map_entry = true; } }";
        let schema = Schema::compile("a", [("a".to_owned(), text.to_owned())].into()).unwrap();
        let frame = Frame::of(&b"\0\0\0\0\x07\0\x0a\0"[..].to_vec().into(), None).unwrap();
        assert_eq!(schema.decode(frame), Err("the schema is invalid".to_owned()));
    }
}
