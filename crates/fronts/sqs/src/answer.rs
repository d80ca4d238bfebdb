//! Writes an answer as JSON or as XML, from the same calls.

use std::collections::BTreeMap;
use std::fmt::Display;

use highwater_runtime::admission::BytePermit;
use highwater_service::front::Reply;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use uuid::Uuid;

use crate::dialect::Dialect;
use crate::escape::{self, append};
use crate::names::Names;

/// Most answers without messages fit into this, so that their buffer need not grow several times.
const USUAL_BYTES: usize = 1_000;

/// An answer that is being written.
pub(crate) struct Answer {
    pub(crate) dialect: Dialect,
    bytes: Vec<u8>,
    permit: Option<BytePermit>,
}

impl Answer {
    /// Begins the answer to an action. It is only sent if the action exists, so the name needs no escaping.
    pub(crate) fn to(dialect: Dialect, action: &str) -> Self {
        let mut out = Self::document(dialect, action);
        out.markup("", &["<", action, "Result>"]);
        if dialect == Dialect::SqsQueryToJson {
            append(&mut out.bytes, &["\"", action, "Response\":{\"", action, "Result\":{"]);
        }
        out
    }

    /// Ends what [`Self::to`] has begun.
    pub(crate) fn finish(mut self, action: &str, request: Uuid) -> Reply {
        let id = request.to_string();
        let is_empty = !self.dialect.answers_json() && self.bytes.ends_with(format!("<{action}Result>").as_bytes());
        if is_empty {
            self.bytes.pop();
            self.markup("", &["/>"]);
        } else {
            self.markup("", &["</", action, "Result>"]);
        }
        self.markup("", &["<ResponseMetadata><RequestId>", &id, "</RequestId></ResponseMetadata>"]);
        if self.dialect == Dialect::SqsQueryToJson {
            append(&mut self.bytes, &["},\"ResponseMetadata\":{\"RequestId\":\"", &id, "\"}}"]);
        }
        self.end_document(action, &id)
    }

    /// Begins a document whose root in XML is this name with `Response` after it.
    pub(crate) fn document(dialect: Dialect, name: &str) -> Self {
        let mut out = Self { dialect, bytes: Vec::with_capacity(USUAL_BYTES), permit: None };
        out.markup("{", &["<?xml version=\"1.0\"?><", name, "Response xmlns=\"", dialect.xml_namespace(), "\">"]);
        out
    }

    pub(crate) fn end_document(mut self, name: &str, request_id: &str) -> Reply {
        self.markup("}", &["</", name, "Response>"]);
        let content_type = match self.dialect {
            Dialect::SqsJson => "application/x-amz-json-1.0",
            Dialect::SqsQueryToJson => "application/json",
            _ => "text/xml; charset=utf-8",
        };
        let mut response = Response::new(self.bytes.into());
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        headers.extend(HeaderValue::from_str(request_id).map(|id| (HeaderName::from_static("x-amzn-requestid"), id)));
        Reply { response, permit: self.permit }
    }

    /// Makes room for messages, and keeps their permit until they are sent.
    pub(crate) fn reserve(&mut self, messages: usize, permit: BytePermit) {
        self.bytes.reserve(permit.bytes() + messages * 512);
        self.permit = Some(permit);
    }

    pub(crate) fn text(&mut self, name: &str, text: &str) {
        self.member(name, |out| out.string(text));
    }

    pub(crate) fn optional(&mut self, name: &str, text: Option<&str>) {
        text.into_iter().for_each(|text| self.text(name, text));
    }

    /// Writes a number or a boolean.
    pub(crate) fn literal(&mut self, name: &str, value: &dyn Display) {
        self.member(name, |out| append(&mut out.bytes, &[&value.to_string()]));
    }

    /// Writes a member that has the members that `write` writes.
    pub(crate) fn structure(&mut self, name: &str, write: impl FnOnce(&mut Self)) {
        self.member(name, |out| out.object(write));
    }

    pub(crate) fn texts(&mut self, names: Names, texts: impl IntoIterator<Item = impl AsRef<str>>) {
        self.items(names, ["[", "]"], texts, |out, text| out.string(text.as_ref()));
    }

    /// Writes a list of structures.
    pub(crate) fn list<T>(
        &mut self,
        names: Names,
        items: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T),
    ) {
        self.items(names, ["[", "]"], items, |out, item| out.object(|out| write(out, item)));
    }

    pub(crate) fn map(&mut self, names: Names, map: &BTreeMap<String, String>) {
        self.pairs(names, map.iter().map(|(key, value)| (key.as_str(), value.as_str())), Self::text);
    }

    /// Writes a map. `write` writes a value as a member with the name that it is given.
    pub(crate) fn pairs<'a, T>(
        &mut self,
        names: Names,
        pairs: impl Iterator<Item = (&'a str, T)>,
        write: impl Fn(&mut Self, &str, T),
    ) {
        let (key_name, value_name) = names.of_pair();
        if self.dialect.is_json() {
            return self.items(names, ["{", "}"], pairs, |out, (key, value)| write(out, key, value));
        }
        self.list(names, pairs, |out, (key, value)| {
            out.text(key_name, key);
            write(out, value_name, value);
        });
    }

    fn items<T>(
        &mut self,
        names: Names,
        [open, close]: [&str; 2],
        items: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T),
    ) {
        let has_whole = self.dialect.answers_json() || !names.is_flat;
        if has_whole {
            self.name(match (self.dialect, names.whole) {
                (Dialect::SqsQueryToJson, "Messages") => "messages",
                (Dialect::SqsQueryToJson, "QueueUrls") => "queueUrls",
                (_, whole) => whole,
            });
            self.markup(open, &[]);
        }
        for item in items {
            self.markup(self.separator(), &["<", names.item, ">"]);
            write(self, item);
            self.markup("", &["</", names.item, ">"]);
        }
        if has_whole {
            self.markup(close, &["</", names.whole, ">"]);
        }
    }

    fn member(&mut self, name: &str, write: impl FnOnce(&mut Self)) {
        self.name(name);
        write(self);
        self.markup("", &["</", name, ">"]);
    }

    fn name(&mut self, name: &str) {
        self.markup(self.separator(), &["<"]);
        self.string(name);
        self.markup(":", &[">"]);
    }

    fn object(&mut self, write: impl FnOnce(&mut Self)) {
        self.markup("{", &[]);
        write(self);
        self.markup("}", &[]);
    }

    fn string(&mut self, text: &str) {
        if self.dialect.answers_json() {
            escape::json(&mut self.bytes, text)
        } else {
            escape::xml(&mut self.bytes, text)
        }
    }

    /// Returns what JSON needs before the next member or item.
    fn separator(&self) -> &'static str {
        if matches!(self.bytes.last(), Some(b'{' | b'[' | b',')) { "" } else { "," }
    }

    fn markup(&mut self, json: &str, xml: &[&str]) {
        if self.dialect.answers_json() { append(&mut self.bytes, &[json]) } else { append(&mut self.bytes, xml) }
    }
}

/// Returns an answer that is no document of the protocols.
pub(crate) fn plain(status: StatusCode, content_type: &'static str, text: String) -> Reply {
    let mut response = Response::new(text.into());
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    Reply { response, permit: None }
}
