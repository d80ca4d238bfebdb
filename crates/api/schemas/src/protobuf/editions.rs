//! Reads files of the edition 2023, which the parser does not know, as proto3.
//!
//! Of the features of editions, two matter to a reader: the presence of fields, and the encoding of messages.

use protox::prost_reflect::prost_types::field_descriptor_proto::Label;
use protox::prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto, UninterpretedOption};

/// Returns the text with the syntax proto3, if it declares the edition 2023 and has the encoding of proto3.
pub(super) fn as_proto3(text: &str) -> Option<String> {
    let (declaration, rest) = after_comments(text).split_once(';')?;
    let edition = declaration.strip_prefix("edition")?.trim_start().strip_prefix('=')?.trim();
    let is_delimited = rest.contains("message_encoding") && rest.contains("DELIMITED");
    (edition.trim_matches(['"', '\'']) == "2023" && !is_delimited).then(|| format!(r#"syntax = "proto3";{rest}"#))
}

fn after_comments(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        let end = match text.get(..2) {
            Some("//") => "\n",
            Some("/*") => "*/",
            _ => return text,
        };
        text = text.split_once(end).unwrap_or_default().1;
    }
}

/// Marks the fields that have presence, which in an edition is the default.
pub(super) fn mark_presence(file: &mut FileDescriptorProto) {
    let default = file.options.as_ref().and_then(|options| presence_in(&options.uninterpreted_option)).unwrap_or(true);
    file.message_type.iter_mut().for_each(|message| mark_fields(message, default));
}

fn mark_fields(message: &mut DescriptorProto, default: bool) {
    for field in message.field.iter_mut().filter(|field| field.label() != Label::Repeated) {
        let own = field.options.as_ref().and_then(|options| presence_in(&options.uninterpreted_option));
        field.proto3_optional = Some(own.unwrap_or(default));
    }
    message.nested_type.iter_mut().for_each(|nested| mark_fields(nested, default));
}

fn presence_in(options: &[UninterpretedOption]) -> Option<bool> {
    let is_presence = |option: &&UninterpretedOption| {
        option.name.iter().map(|part| part.name_part.as_str()).eq(["features", "field_presence"])
    };
    options.iter().find(is_presence).map(|option| option.identifier_value() != "IMPLICIT")
}
