//! Compiles `.proto` files, and writes their messages as JSON. Fields keep the names of the schema, and those without
//! presence are shown with their defaults, so that a filter finds them.

mod options;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use protox::Compiler;
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver};
use protox::prost::Message as _;
use protox::prost_reflect::prost_types::FileDescriptorProto;
use protox::prost_reflect::{DynamicMessage, FileDescriptor, Kind, MapKey, ReflectMessage as _, Value};

use crate::Result;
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
        let text = self.0.get(name).ok_or_else(|| protox::Error::file_not_found(name))?;
        // Some serializers register a compiled file in base64, and some registries return it as it is.
        let compiled = BASE64_STANDARD.decode(text).ok().and_then(|it| FileDescriptorProto::decode(&it[..]).ok());
        let mut file = match compiled {
            Some(file) => FileDescriptorProto { name: Some(name.to_owned()), ..file },
            None => File::from_source(name, text)?.file_descriptor_proto().clone(),
        };
        options::keep_plain(&mut file);
        Ok(File::from_file_descriptor_proto(file))
    }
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
        let message =
            DynamicMessage::decode(kind.ok_or("it has no such message type")?, input).map_err(|it| it.to_string())?;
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
        let schema = Schema::compile("a.proto", [("a.proto".to_owned(), FILE.to_owned())].into())?;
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
