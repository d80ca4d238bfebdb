//! The calls of `highwater.v1` that stream in both directions.

use std::fmt::Debug;

use futures_util::future::BoxFuture;
use highwater_proto::internal::LINK_QUEUES;
use highwater_service::{Answer, ApiError, Client, Requests, Result};
use prost::Message;
use tokio::sync::mpsc;
use tonic::body::Body;
use tonic::codegen::http;

use crate::Grpc;
use crate::calls::produce_call;
use crate::wire::{self, Encoded, MessageLimits, encode_acks, encode_read, encode_session, encode_work};

/// The maximum size of a request on a read stream, which either opens the stream or grants credit.
const READ_STREAM_REQUEST_BYTES_MAX: usize = 4 * 1024;
/// The number of answers of a stream that may wait for the connection: one is sent while the next is made.
const ANSWERS_WAITING_MAX: usize = 1;

/// Begins to serve a stream.
pub(crate) type Stream = fn(&Grpc, Client, Body) -> http::Response<Body>;

/// Returns the function that serves the stream with this path.
pub(crate) fn stream_of(path: &str) -> Option<Stream> {
    Some(match path {
        "/highwater.v1.ProduceService/ProduceStream" => |grpc, client, body| {
            let requests = wire::requests(body, grpc.data_messages(&client), produce_call);
            grpc.stream(encode_acks, |answers| client.produce_stream(requests, answers))
        },
        "/highwater.v1.ReadService/ReadStream" => |grpc, client, body| {
            let limits = MessageLimits { bytes_max: READ_STREAM_REQUEST_BYTES_MAX, ..grpc.control_messages(&client) };
            grpc.stream(encode_read, |answers| client.read_stream(requests(body, limits, "read stream"), answers))
        },
        "/highwater.v1.GroupService/Session" => |grpc, client, body| {
            let requests = requests(body, grpc.control_messages(&client), "session");
            grpc.stream(encode_session, |answers| client.group_session(requests, answers))
        },
        "/highwater.v1.QueueService/Work" => |grpc, client, body| {
            let requests = requests(body, grpc.control_messages(&client), "worker");
            grpc.stream(encode_work, |answers| client.work(requests, answers))
        },
        _ if path == LINK_QUEUES.path() => |grpc, client, body| {
            let requests = requests(body, grpc.control_messages(&client), "link");
            grpc.stream(wire::encode, |answers| client.link_queues(requests, answers))
        },
        _ => return None,
    })
}

impl Grpc {
    /// Answers with the messages that an operation sends. Each is encoded when the connection takes it.
    fn stream<M: Debug + Send + 'static>(
        &self,
        encode: fn(Answer<M>) -> Encoded,
        operation: impl FnOnce(mpsc::Sender<Answer<M>>) -> BoxFuture<'static, Result<()>>,
    ) -> http::Response<Body> {
        let (sender, answers) = mpsc::channel(ANSWERS_WAITING_MAX);
        wire::answered_by(&self.resources, operation(sender), wire::encoding(answers, encode))
    }
}

/// Reads the requests of a stream that carry no records.
fn requests<Q: Message + Default + 'static>(body: Body, limits: MessageLimits, name: &'static str) -> Requests<Q> {
    wire::requests(body, limits, move |message| {
        Q::decode(message.bytes).map_err(|error| ApiError::invalid(format!("invalid {name} request: {error}")))
    })
}
