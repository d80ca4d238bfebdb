//! The calls of the public API, as the generators need them.

use prost_types::{FileDescriptorProto, FileDescriptorSet};

/// Their messages have batches, which are framed by hand to avoid copies.
const WITH_BATCHES: [&str; 2] = ["Produce", "Read"];

/// The numbers of the fields `FileDescriptorProto.service` and `ServiceDescriptorProto.method`.
const SERVICE_FIELD: i32 = 6;
const METHOD_FIELD: i32 = 2;

pub(crate) struct Call {
    /// The name of the file that declares it, without its extension.
    pub(crate) file: String,
    pub(crate) service: String,
    /// Such as `DeleteGroup`.
    pub(crate) name: String,
    pub(crate) request: Message,
    pub(crate) answer: Message,
    /// Its comment as one line; empty if it has none.
    pub(crate) comment: String,
    has_stream: bool,
}

pub(crate) struct Message {
    pub(crate) file: String,
    pub(crate) name: String,
}

impl Call {
    pub(crate) fn path(&self) -> String {
        format!("/highwater.v1.{}/{}", self.service, self.name)
    }

    /// Returns `delete_group` for `DeleteGroup`.
    pub(crate) fn snake_name(&self) -> String {
        let mut name = String::new();
        for letter in self.name.chars() {
            if letter.is_ascii_uppercase() && !name.is_empty() {
                name.push('_');
            }
            name.push(letter.to_ascii_lowercase());
        }
        name
    }

    pub(crate) fn is_read_only(&self) -> bool {
        highwater_proto::is_read_only(&self.path())
    }

    /// Returns whether it has one request and one answer, and no batches.
    pub(crate) fn is_simple(&self) -> bool {
        !self.has_stream && !WITH_BATCHES.contains(&self.name.as_str())
    }
}

pub(crate) fn all(files: &FileDescriptorSet) -> Vec<Call> {
    let mut calls = Vec::new();
    for file in &files.file {
        for (service_index, service) in (0..).zip(&file.service) {
            for (method_index, method) in (0..).zip(&service.method) {
                calls.push(Call {
                    file: stem_of(file),
                    service: service.name().to_owned(),
                    name: method.name().to_owned(),
                    request: message(files, method.input_type()),
                    answer: message(files, method.output_type()),
                    comment: comment_at(file, [SERVICE_FIELD, service_index, METHOD_FIELD, method_index]),
                    has_stream: method.client_streaming() || method.server_streaming(),
                });
            }
        }
    }
    calls
}

fn message(files: &FileDescriptorSet, full_name: &str) -> Message {
    let name = full_name.trim_start_matches(".highwater.v1.");
    let file = files.file.iter().find(|file| file.message_type.iter().any(|message| message.name() == name));
    Message { file: file.map(stem_of).unwrap_or_default(), name: name.to_owned() }
}

fn stem_of(file: &FileDescriptorProto) -> String {
    file.name().trim_start_matches("highwater/v1/").trim_end_matches(".proto").to_owned()
}

fn comment_at(file: &FileDescriptorProto, path: [i32; 4]) -> String {
    let mut locations = file.source_code_info.iter().flat_map(|info| &info.location);
    let Some(location) = locations.find(|location| location.path == path) else { return String::new() };
    location.leading_comments().split_whitespace().collect::<Vec<_>>().join(" ")
}
