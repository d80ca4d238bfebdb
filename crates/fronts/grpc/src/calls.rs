//! The calls of `highwater.v1`. Each is answered by one operation of the service.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_definitions::Definitions as _;
use highwater_proto::internal::SQS_STORE;
use highwater_proto::{PROXIED_METADATA_KEY, REDIRECT_METADATA_KEY, USER_METADATA_KEY, methods, v1};
use highwater_service::{ApiError, Client, Guest, Origin, ProduceCall, RequestHead, Result, TRACEPARENT};
use prost::Message as _;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{self, HeaderMap, HeaderValue};

use crate::streams::stream_of;
use crate::wire::{self, Encoded, Message, encode, encode_read, one_message, unknown_method};
use crate::{Grpc, deadline, plain_records};

const PRODUCE: &str = "/highwater.v1.ProduceService/Produce";
/// An empty message in a list has two bytes, and up to 128 when it is decoded.
const DECODED_GROWTH: usize = 64;

/// Decodes the one request of a call, and returns its encoded answer.
type Call = for<'a> fn(&'a Client, Bytes) -> Result<BoxFuture<'a, Result<Encoded>>>;

/// Answers a call within its time limit.
pub(crate) async fn answer(grpc: Arc<Grpc>, guest: Guest, request: http::Request<Body>) -> http::Response<Body> {
    let limit = deadline::timeout_of(request.headers());
    let answer: BoxFuture<'_, _> = match request.uri().path().starts_with("/highwater.") {
        true => Box::pin(async { call(&grpc, &guest, request).await.unwrap_or_else(wire::failed) }),
        false => Box::pin(grpc.standard.answer(request)),
    };
    let Some(limit) = limit else { return answer.await };
    tokio::time::timeout(limit, answer).await.unwrap_or_else(|_| Status::cancelled("Timeout expired").into_http())
}

async fn call(grpc: &Grpc, guest: &Guest, request: http::Request<Body>) -> Result<http::Response<Body>> {
    if let Some(refusal) = wire::not_a_call(&request) {
        return Ok(refusal);
    }
    let (head, body) = request.into_parts();
    let (client, path) = (log_in(guest, &head.headers).await?, head.uri.path());
    let answer = if path == PRODUCE {
        let call = produce_call(one_message(body, grpc.data_messages(&client)).await?)?;
        encode(client.produce(call).await?.into())
    } else if path == SQS_STORE.path() {
        // Holds the permit for the records until they are stored.
        let message = one_message(body, grpc.data_messages(&client)).await?;
        encode(client.call_sqs_leader(decode(message.bytes.clone())?).await?.into())
    } else if let Some(stream) = stream_of(path) {
        return Ok(stream(grpc, client, body));
    } else {
        let Some(call) = call_of(path) else { return Ok(unknown_method(path)) };
        // A file of definitions may have megabytes.
        let limits = if path == methods::IMPORT_DEFINITIONS.path() {
            grpc.data_messages(&client)
        } else {
            grpc.control_messages(&client)
        };
        let Message { bytes, permit } = one_message(body, limits).await?;
        let _decoded = client.admit_decoded(bytes.len() * DECODED_GROWTH).await?;
        drop(permit);
        let answer = call(&client, bytes)?;
        let answer = client.in_turn(pin!(answer)).await?;
        // The service has counted the answer of a read.
        if path != methods::READ.path()
            && let Some(permit) = grpc.resources.reader_memory.admit_answer(client.holder(), &answer.pieces).await?
        {
            answer.holding(permit)
        } else {
            answer
        }
    };
    Ok(wire::single(&grpc.resources, answer))
}

/// Each call logs in by itself, before its body is read.
async fn log_in(guest: &Guest, headers: &HeaderMap) -> Result<Client> {
    let header = |name: &str| headers.get(name).map(HeaderValue::as_bytes);
    let forwarded = header(PROXIED_METADATA_KEY);
    let (guest, proxied) = guest.of_request(headers);
    let origin = match (forwarded, header(REDIRECT_METADATA_KEY)) {
        (Some(_), _) => Origin::Node,
        // A proxy chooses the node itself, so its clients cannot follow a redirect to the leader.
        (None, Some(_)) if proxied.is_none() => Origin::LeaderAwareClient,
        (None, _) => Origin::Client,
    };
    let session = guest.login_by_header(header("authorization")).await?;
    let (forwarded_user, traceparent) = (header(USER_METADATA_KEY), header(TRACEPARENT));
    let user_agent = headers.get(http::header::USER_AGENT).and_then(|name| name.to_str().ok()).unwrap_or_default();
    session.request(RequestHead { origin, client_id: "", user_agent, forwarded, forwarded_user, traceparent }).await
}

fn decode<Q: prost::Message + Default>(bytes: Bytes) -> Result<Q> {
    Q::decode(bytes).map_err(|error| ApiError::invalid(format!("invalid request: {error}")))
}

/// Makes the [`Call`] that an operation of the service answers.
macro_rules! answered_by {
    ($operation:ident) => {
        |client, bytes| {
            let answer = client.$operation(decode(bytes)?);
            Ok(Box::pin(async { Ok(encode(answer.await?.into())) }))
        }
    };
}

macro_rules! calls {
    ($($path:literal $name:ident($Request:ident) -> $Answer:ident = $operation:ident, $comment:literal;)+) => {
        fn call_of(path: &str) -> Option<Call> {
            Some(match path {
                "/highwater.v1.ReadService/Read" => |client, bytes| {
                    let answer = client.read(decode(bytes)?);
                    Ok(Box::pin(async { answer.await.map(encode_read) }))
                },
                "/highwater.internal.v1.Sqs/Receive" => answered_by!(call_sqs_leader),
                $($path => answered_by!($operation),)+
                _ => return None,
            })
        }
    };
}

highwater_proto::with_simple_calls!(calls);

pub(crate) fn produce_call(message: Message) -> Result<ProduceCall> {
    plain_records::check(&message.bytes)?;
    let request = v1::ProduceRequest::decode(message.bytes)
        .map_err(|error| ApiError::invalid(format!("invalid produce request: {error}")))?;
    Ok(ProduceCall { request, permit: message.permit })
}
