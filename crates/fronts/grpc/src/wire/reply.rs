//! The answer to a call: pieces of encoded messages, then the trailers with the status.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_service::front::Resources;
use highwater_service::{ApiError, Result};
use highwater_types::ErrorCode;
use http_body::Frame;
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http;

use super::Encoded;
use super::unsent::{Answers, Next, Unsent};
use crate::error::status_of;

/// Resolves to the result of a call.
type End = oneshot::Receiver<Result<()>>;

/// A response body: the answers, followed by the result of the call. It is polled only when the connection takes more,
/// so a client that does not read slows the call down without a queue in between.
struct Reply {
    unsent: Arc<Unsent>,
    end: Option<End>,
    is_ended: bool,
}

impl http_body::Body for Reply {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.is_ended {
            return Poll::Ready(None);
        }
        let ended = match ready!(self.unsent.poll_next(context)) {
            Next::Piece(piece) => return Poll::Ready(Some(Ok(Frame::data(piece)))),
            Next::End => match self.end.as_mut() {
                Some(end) => ready!(Pin::new(end).poll(context)).unwrap_or_else(|_| Err(broken())),
                None => Ok(()),
            },
            Next::TakenAway => Err(stood_still()),
        };
        self.is_ended = true;
        let status = ended.map_or_else(status_of, |()| Status::ok(""));
        let mut trailers = http::HeaderMap::new();
        Poll::Ready(Some(status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.is_ended
    }
}

fn broken() -> ApiError {
    ApiError::new(ErrorCode::Internal, "the server ended the stream because of a bug")
}

fn stood_still() -> ApiError {
    let message = "the client did not read its responses while others waited for memory; resume from the last response";
    ApiError::new(ErrorCode::LeaderUnavailable, message)
}

/// Answers with pieces that make up whole messages.
fn streamed(unsent: Arc<Unsent>, end: Option<End>) -> http::Response<Body> {
    let mut response = http::Response::new(Body::new(Reply { unsent, end, is_ended: false }));
    let content_type = http::HeaderValue::from_static("application/grpc");
    response.headers_mut().insert(http::header::CONTENT_TYPE, content_type);
    response
}

/// Answers with the messages that a session sends. The session's result is the result of the call.
///
/// The session runs as its own task, because the connection polls an answer only while the client reads. A session
/// polled by it could never give up on a client that does not read, and would hold its memory for ever. If such a
/// client's answers hold memory that other readers need, the answers are dropped and the session sees a disconnected
/// client.
pub(crate) fn answered_by(
    resources: &Resources,
    mut session: BoxFuture<'static, Result<()>>,
    answers: Box<dyn Answers>,
) -> http::Response<Body> {
    let (ends, end) = oneshot::channel();
    let (unsent, mut watch) = Unsent::new(Encoded::default(), Some(answers));
    let (memory, stopped) = (resources.reader_memory.clone(), resources.shutdown.requested());
    resources.shutdown.spawn(async move {
        let ended = tokio::select! {
            ended = &mut session => ended,
            () = watch.run(&memory) => session.await,
        };
        // If the client has disconnected, the result is dropped.
        let _gone = ends.send(ended);
        tokio::select! {
            () = watch.run(&memory) => {}
            () = stopped => {}
        }
    });
    streamed(unsent, Some(end))
}

/// Answers with one message.
pub(crate) fn single(resources: &Resources, answer: Encoded) -> http::Response<Body> {
    let holds_memory = answer.holds_memory;
    let (unsent, mut watch) = Unsent::new(answer, None);
    if holds_memory {
        let (memory, stopped) = (resources.reader_memory.clone(), resources.shutdown.requested());
        resources.shutdown.spawn(async move {
            tokio::select! {
                () = watch.run(&memory) => {}
                () = stopped => {}
            }
        });
    }
    streamed(unsent, None)
}

/// Answers with an error only.
pub(crate) fn failed(error: ApiError) -> http::Response<Body> {
    status_of(error).into_http()
}

/// Returns the error response if the request is not a gRPC call with protobuf messages.
pub(crate) fn not_a_call<B>(request: &http::Request<B>) -> Option<http::Response<Body>> {
    let content_type = request.headers().get(http::header::CONTENT_TYPE).map_or(&[][..], http::HeaderValue::as_bytes);
    let parameters = content_type.iter().position(|byte| *byte == b';').unwrap_or(content_type.len());
    let (content_type, _parameters) = content_type.split_at(parameters);
    let status = match content_type.trim_ascii_end() {
        b"application/grpc" | b"application/grpc+proto" if request.method() == http::Method::POST => return None,
        b"application/grpc" | b"application/grpc+proto" => http::StatusCode::METHOD_NOT_ALLOWED,
        _ => http::StatusCode::UNSUPPORTED_MEDIA_TYPE,
    };
    let mut response = http::Response::new(Body::empty());
    *response.status_mut() = status;
    Some(response)
}

/// Answers a call of an unknown method.
pub(crate) fn unknown_method(path: &str) -> http::Response<Body> {
    Status::unimplemented(format!("no method {path}")).into_http()
}
