//! The calls between nodes, each with the type of its reply, and the table of their handlers.
//!
//! On the wire, a call is the byte of its format and a message. That has the fields of the head, and the call itself in
//! nested fields, whose numbers tell which call it is.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Result, Service};
use highwater_types::wire::{self, DecodeError, Fields, Raw, Value};

/// A request that one node makes of another. Its handler has to be [registered](Handlers::register) on every node.
pub trait NodeCall: Value + Send + Sync + 'static {
    /// The first byte of the call and of its reply.
    const FORMAT: u8;
    /// The numbers of the nested fields that hold the call, from the outermost one.
    const PATH: &'static [u32];

    /// What all calls of this format have beside their own fields.
    type Head: Value + Send + Sync;
    type Reply: Value;

    /// Answers the call on the node that has received it.
    fn answer<'a>(&'a self, service: &'a Service, head: &'a Self::Head) -> BoxFuture<'a, Result<Self::Reply>>;
}

/// Returns the bytes that another node gets for a call.
pub fn encode_call<C: NodeCall>(head: &C::Head, call: &C) -> Bytes {
    let mut out = vec![C::FORMAT];
    head.encode(&mut out);
    put_nested(C::PATH, &|out| call.encode(out), &mut out);
    out.into()
}

fn put_nested(path: &[u32], encode: &dyn Fn(&mut Vec<u8>), out: &mut Vec<u8>) {
    match path.split_first() {
        Some((number, inner)) => wire::put_bytes(*number, out, |out| put_nested(inner, encode, out)),
        None => encode(out),
    }
}

pub fn decode_reply<C: NodeCall>(reply: &[u8]) -> Result<C::Reply> {
    wire::decode(C::FORMAT, reply).map_err(undecodable)
}

fn undecodable(error: DecodeError) -> ApiError {
    ApiError::invalid(format!("cannot decode the message of another node: {error}"))
}

/// Takes the encoded head and the encoded call, and returns the encoded reply.
type Handler = for<'a> fn(&'a Service, Raw<'a>, Raw<'a>) -> BoxFuture<'a, Result<Bytes>>;

fn handle<'a, C: NodeCall>(service: &'a Service, head: Raw<'a>, call: Raw<'a>) -> BoxFuture<'a, Result<Bytes>> {
    Box::pin(async move {
        let head = C::Head::decode(head).map_err(undecodable)?;
        let call = C::decode(call).map_err(undecodable)?;
        let reply = call.answer(service, &head).await?;
        Ok(wire::encode(C::FORMAT, &reply))
    })
}

/// The calls that this node answers, by their formats.
#[derive(Debug, Default)]
pub struct Handlers(BTreeMap<u8, Branch>);

/// The calls whose paths begin alike. A branch has either a handler or further branches.
#[derive(Debug, Default)]
struct Branch {
    handler: Option<Handler>,
    /// The number of the field that leads to each of the further branches.
    numbers: Vec<u32>,
    branches: BTreeMap<u32, Branch>,
}

impl Handlers {
    /// # Panics
    /// If another call has the same format and path, or if the path of one continues that of the other.
    pub fn register<C: NodeCall>(&mut self) {
        self.insert(C::FORMAT, C::PATH, handle::<C>);
    }

    fn insert(&mut self, format: u8, path: &[u32], handler: Handler) {
        let mut branch = self.0.entry(format).or_default();
        for number in path {
            assert!(branch.handler.is_none(), "the path {path:?} of format {format} continues that of another call");
            if !branch.numbers.contains(number) {
                branch.numbers.push(*number);
            }
            branch = branch.branches.entry(*number).or_default();
        }
        assert!(branch.handler.is_none() && branch.numbers.is_empty(), "the path {path:?} of format {format} is taken");
        branch.handler = Some(handler);
    }

    /// Answers the encoded call of another node.
    pub(crate) async fn answer(&self, service: &Service, call: &[u8]) -> Result<Bytes> {
        let (handler, head, call) = self.find(call).map_err(undecodable)?;
        handler(service, head, call).await
    }

    /// Returns the handler of a call, with its head and its own fields.
    fn find<'a>(&self, call: &'a [u8]) -> Result<(Handler, Raw<'a>, Raw<'a>), DecodeError> {
        let (format, message) = call.split_first().ok_or(DecodeError::Empty)?;
        let mut branch = self.0.get(format).ok_or(DecodeError::UnknownRecord)?;
        let mut inner = Raw::Bytes(message);
        loop {
            if let Some(handler) = branch.handler {
                return Ok((handler, Raw::Bytes(message), inner));
            }
            let (number, field) = Fields::of(inner)?.last_of(&branch.numbers).ok_or(DecodeError::UnknownRecord)?;
            branch = branch.branches.get(&number).ok_or(DecodeError::UnknownRecord)?;
            inner = field;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_paths(paths: &[&[u32]]) -> Handlers {
        let mut handlers = Handlers::default();
        for path in paths {
            handlers.insert(1, path, |_, _, _| Box::pin(async { Ok(Bytes::new()) }));
        }
        handlers
    }

    #[test]
    fn a_call_is_found_beside_the_fields_of_its_head_and_an_unknown_one_is_refused() {
        let handlers = with_paths(&[&[2, 1], &[2, 11, 4]]);
        let encoded = |format: u8, path: &[u32]| {
            let mut out = vec![format, 0x08, 7];
            put_nested(path, &|out| out.extend([0x10, 9]), &mut out);
            out
        };
        for path in [&[2, 1][..], &[2, 11, 4]] {
            let call = encoded(1, path);
            let (_, head, own) = handlers.find(&call).unwrap();
            assert_eq!(head.bytes().unwrap(), &call[1..]);
            assert_eq!(own.bytes().unwrap(), [0x10, 9]);
        }
        for call in [encoded(1, &[2, 3]), encoded(1, &[2, 11, 5]), encoded(2, &[2, 1]), Vec::new()] {
            assert!(handlers.find(&call).is_err(), "{call:?}");
        }
    }

    #[test]
    #[should_panic = "is taken"]
    fn two_calls_cannot_have_one_path() {
        with_paths(&[&[2, 1], &[2, 1]]);
    }

    #[test]
    #[should_panic = "continues that of another call"]
    fn no_call_can_be_nested_in_another() {
        with_paths(&[&[2], &[2, 1]]);
    }
}
