//! A client that sends arbitrary bytes, as a broken or hostile client would.

use std::pin::Pin;
use std::task::{Context, Poll};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use highwater_tests::wait::until;
use http_body::Frame;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::transport::Channel;

use crate::grpc::harness::Fixture;

/// The sending end of a request body, which stays open until this is dropped.
pub(crate) type Sender = mpsc::Sender<Bytes>;

struct Channelled(mpsc::Receiver<Bytes>);

impl http_body::Body for Channelled {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.0.poll_recv(context).map(|bytes| bytes.map(|bytes| Ok(Frame::data(bytes))))
    }
}

/// Starts a call with a body that the test writes; resolves when the server answers.
pub(crate) fn call(
    channel: &Channel,
    path: &str,
) -> (Sender, impl Future<Output = http::Response<Body>> + Send + use<>) {
    call_as(channel, path, None)
}

/// Starts a call by a user whose password is its name.
pub(crate) fn call_as(
    channel: &Channel,
    path: &str,
    user: Option<&str>,
) -> (Sender, impl Future<Output = http::Response<Body>> + Send + use<>) {
    let (sender, receiver) = mpsc::channel(4);
    let mut request = http::Request::post(path).header("content-type", "application/grpc").header("te", "trailers");
    if let Some(user) = user {
        let login = BASE64_STANDARD.encode(format!("{user}:{user}"));
        request = request.header("authorization", format!("Basic {login}"));
    }
    let request = request.body(Body::new(Channelled(receiver))).unwrap();
    let mut channel = channel.clone();
    (sender, async move {
        std::future::poll_fn(|context| channel.poll_ready(context)).await.unwrap();
        channel.call(request).await.unwrap()
    })
}

/// Sends two incomplete messages of almost 16 MiB, which occupy the whole budget of a server with little memory. Returns
/// their calls.
pub(crate) async fn exhaust_budget(fixture: &Fixture) -> Vec<(Sender, JoinHandle<http::Response<Body>>)> {
    let mut held = Vec::new();
    for _ in 0..2 {
        let (sender, response) = call(&fixture.channel, "/highwater.v1.ProduceService/ProduceStream");
        sender.send([&[0][..], &((16_u32 << 20) - 2_048).to_be_bytes()[..], &[0; 100]].concat().into()).await.unwrap();
        held.push((sender, tokio::spawn(response)));
    }
    let budget = fixture.server.produce_budget();
    until("the budget is exhausted", async || budget.available() <= 4_096).await;
    held
}

/// Prepends the gRPC frame header to a message.
pub(crate) fn framed(message: &[u8]) -> Bytes {
    let mut bytes = vec![0];
    bytes.extend_from_slice(&u32::try_from(message.len()).unwrap().to_be_bytes());
    bytes.extend_from_slice(message);
    bytes.into()
}

/// Returns the first bytes of an answer.
pub(crate) async fn first_bytes(response: http::Response<Body>) -> Bytes {
    let mut body = response.into_body();
    let frame = std::future::poll_fn(|context| http_body::Body::poll_frame(Pin::new(&mut body), context)).await;
    frame.unwrap().unwrap().into_data().unwrap()
}

/// Reads the answer to its end, and returns the status of the call.
pub(crate) async fn ended(response: http::Response<Body>) -> Status {
    if let Some(status) = Status::from_header_map(response.headers()) {
        return status;
    }
    let mut body = response.into_body();
    loop {
        let frame = std::future::poll_fn(|context| http_body::Body::poll_frame(Pin::new(&mut body), context)).await;
        match frame {
            Some(Ok(frame)) => {
                if let Ok(trailers) = frame.into_trailers() {
                    return Status::from_header_map(&trailers).expect("the trailers contain the status");
                }
            }
            Some(Err(status)) => return status,
            None => return Status::unknown("the answer ended without a status"),
        }
    }
}
