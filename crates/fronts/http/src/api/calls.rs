//! Every simple call of `highwater.v1`, with its request and its answer in JSON. The reasons are in `docs/adr/187`.

mod answer;
mod repeats;

use std::sync::LazyLock;

use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_definitions::Definitions as _;
use highwater_proto::FILE_DESCRIPTOR_SET;
use highwater_web::client::Client;
use highwater_web::problem::{Problem, Result};
use highwater_web::{body, value};
use prost::Message;
use prost_reflect::{DescriptorError, DescriptorPool, MessageDescriptor};
use serde::Serialize;
use utoipa::ToSchema;

use super::extract::{Json, NoOptions, Path, Query, invalid_body, json_of};

/// An object with one field has eight bytes in JSON, and almost a KiB as a message with a descriptor.
const DECODED_GROWTH: usize = 128;

/// Decoded at the first call, because most nodes never need it.
static DESCRIPTORS: LazyLock<Result<DescriptorPool, DescriptorError>> =
    LazyLock::new(|| DescriptorPool::decode(FILE_DESCRIPTOR_SET));

struct Call {
    /// Its path in gRPC.
    path: &'static str,
    comment: &'static str,
    /// The names of its messages.
    request: &'static str,
    answer: &'static str,
    /// Takes the encoded request, and returns the encoded answer.
    run: for<'a> fn(&'a highwater_service::Client, Bytes) -> BoxFuture<'a, Result<Vec<u8>>>,
}

macro_rules! calls {
    ($($path:literal $name:ident($Request:ident) -> $Answer:ident = $operation:ident, $comment:literal;)+) => {
        const CALLS: &[Call] = &[$(Call {
            path: $path,
            comment: $comment,
            request: stringify!($Request),
            answer: stringify!($Answer),
            run: |client, request| Box::pin(async move {
                let request = Message::decode(request).map_err(Problem::internal)?;
                Ok(client.$operation(request).await?.encode_to_vec())
            }),
        },)+];
    };
}

highwater_proto::with_simple_calls!(calls);

impl Call {
    fn find(name: &str) -> Result<&'static Self> {
        CALLS.iter().find(|call| call.name() == name).ok_or_else(|| {
            let text = format!("there is no call {name:?}; GET /v1/calls lists their names, such as ListTopics");
            Problem::new(StatusCode::NOT_FOUND, "unknown-call", text)
        })
    }

    fn name(&self) -> &'static str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    fn encode_request(&self, json: &[u8]) -> Result<Bytes> {
        let kind = descriptor_of(self.request)?;
        let request = repeats::refuse(&kind, json).and_then(|()| highwater_json::read_as(kind, json));
        Ok(request.map_err(|error| invalid_body(json, &error))?.encode_to_vec().into())
    }

    fn describe(&self) -> Result<ListedCall> {
        let fields = descriptor_of(self.request)?.fields().map(|field| field.name().to_owned()).collect();
        Ok(ListedCall {
            name: self.name(),
            description: self.comment,
            request: self.request,
            fields,
            answer: self.answer,
        })
    }
}

fn descriptor_of(name: &str) -> Result<MessageDescriptor> {
    let descriptors = DESCRIPTORS.as_ref().map_err(Problem::internal)?;
    let found = descriptors.get_message_by_name(&format!("highwater.v1.{name}"));
    found.ok_or_else(|| Problem::internal(format!("the message {name} has no descriptor")))
}

#[derive(Serialize, ToSchema)]
pub(super) struct ListedCalls {
    calls: Vec<ListedCall>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct ListedCall {
    name: &'static str,
    description: &'static str,
    /// The name of its request in the `.proto` files.
    request: &'static str,
    /// The fields of its request.
    fields: Vec<String>,
    /// The name of its answer in the `.proto` files.
    answer: &'static str,
}

/// Lists the calls of the gRPC API that can be made with JSON.
#[utoipa::path(get, path = "/v1/calls", tag = "calls", responses((status = 200, description = "The calls.", body = ListedCalls)))]
pub(super) async fn list_calls(client: Client, _: Query<NoOptions>) -> Result<Json<ListedCalls>> {
    let calls = client.aside(|| CALLS.iter().map(Call::describe).collect::<Result<_>>()).await??;
    Ok(Json(ListedCalls { calls }))
}

/// Makes a call of the gRPC API. Its `.proto` files describe the fields of the request and of the answer.
#[utoipa::path(
    post, path = "/v1/calls/{call}", tag = "calls", params(("call" = String, Path, example = "ListTopics")),
    request_body(content = Object), responses((status = 200, description = "The answer of the call.", body = Object)),
)]
pub(super) async fn make_call(client: Client, Path(name): Path<String>, request: Request) -> Result<Response> {
    let call = Call::find(&name)?;
    let (head, body) = request.into_parts();
    if head.headers.contains_key("idempotency-key") {
        let text = "this path does not recognize a repeated request; remove the header Idempotency-Key";
        return Err(Problem::invalid(text));
    }
    let bytes = body::small_with_growth(&client, body, DECODED_GROWTH).await?;
    let request = client.aside(move || call.encode_request(json_of(&head, &bytes)?)).await??;
    let answer = (call.run)(&client, request).await?;
    let write = move || answer::to_json(&descriptor_of(call.answer)?, &answer).map_err(Problem::internal);
    let json = client.aside(write).await??;
    Ok(([(header::CONTENT_TYPE, value::JSON)], json + "\n").into_response())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_call_has_a_name_of_its_own_and_takes_an_empty_object() {
        assert_eq!(CALLS.iter().map(Call::name).collect::<BTreeSet<_>>().len(), CALLS.len());
        for call in CALLS {
            assert_eq!(call.encode_request(b"{}").unwrap(), "");
        }
    }
}
