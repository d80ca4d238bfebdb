//! A client of the HTTP API, and a receiver for webhooks.

use std::convert::Infallible;
use std::fmt::Display;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, Request, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A client of one node. It panics if the node does not answer.
#[derive(Clone, Debug)]
pub struct Http {
    address: String,
    headers: HeaderMap,
}

/// A whole answer.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    /// The body.
    pub text: String,
}

impl Answer {
    /// Returns the JSON of an answer that has to have this status; null if it has none.
    #[track_caller]
    pub fn is(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{}", self.text);
        serde_json::from_str(&self.text).unwrap_or_default()
    }
}

impl Http {
    /// Returns a client that sends JSON.
    pub fn new(address: impl Display) -> Self {
        Self { address: address.to_string(), headers: HeaderMap::new() }
            .with("host", address)
            .with("content-type", "application/json")
    }

    /// Returns a client that also sends this header.
    #[must_use]
    pub fn with(&self, name: &'static str, value: impl Display) -> Self {
        let mut client = self.clone();
        client.headers.insert(name, value.to_string().parse().expect("a valid header"));
        client
    }

    /// Returns a client that logs in as a user whose password is its name.
    #[must_use]
    pub fn as_user(&self, user: &str) -> Self {
        self.with("authorization", format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{user}"))))
    }

    /// Sends a request, and returns the answer as soon as its head is there.
    pub async fn open(&self, method: &str, path: &str, body: Body) -> Response<Incoming> {
        let stream = TcpStream::connect(&self.address).await.expect("the node listens");
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.expect("HTTP");
        tokio::spawn(connection);
        let mut request = Request::builder().method(method).uri(path).body(body).expect("a valid request");
        *request.headers_mut() = self.headers.clone();
        timeout(TIMEOUT, sender.send_request(request)).await.expect("an answer in time").expect("an answer")
    }

    /// Sends a request, and returns the whole answer.
    pub async fn send(&self, method: &str, path: &str, body: impl Into<Body>) -> Answer {
        Self::finish(self.open(method, path, body.into()).await).await
    }

    /// Reads an answer to its end.
    pub async fn finish(answer: Response<Incoming>) -> Answer {
        let (head, body) = answer.into_parts();
        let body = timeout(TIMEOUT, body.collect()).await.expect("an end in time").expect("a whole body").to_bytes();
        Answer {
            status: head.status.as_u16(),
            headers: head.headers,
            text: String::from_utf8_lossy(&body).into_owned(),
        }
    }

    /// Sends `GET`.
    pub async fn get(&self, path: &str) -> Answer {
        self.send("GET", path, ()).await
    }

    /// Sends `POST`.
    pub async fn post(&self, path: &str, body: impl Display) -> Answer {
        self.send("POST", path, body.to_string()).await
    }

    /// Sends `PUT`.
    pub async fn put(&self, path: &str, body: impl Display) -> Answer {
        self.send("PUT", path, body.to_string()).await
    }
}

/// A server on this machine whose answers a test chooses one by one.
#[derive(Debug)]
pub struct Receiver {
    /// Its port on 127.0.0.1.
    pub port: u16,
    calls: mpsc::Receiver<Call>,
    _task: JoinSet<()>,
}

/// A request that waits for its answer.
#[derive(Debug)]
pub struct Call {
    headers: HeaderMap,
    pub body: Bytes,
    status: oneshot::Sender<(u16, Option<String>)>,
}

impl Call {
    /// Returns a header; empty if it is missing.
    #[must_use]
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Answers with this status, and with a `Location` that leads here again.
    pub fn answer(self, status: u16) {
        let _caller_gone = self.status.send((status, None));
    }

    /// Answers with 429 and this `Retry-After`.
    pub fn defer(self, retry_after: &str) {
        let _caller_gone = self.status.send((429, Some(retry_after.to_owned())));
    }

    /// Returns all values of a header.
    #[must_use]
    pub fn all(&self, name: &str) -> Vec<&str> {
        self.headers.get_all(name).iter().filter_map(|value| value.to_str().ok()).collect()
    }

    /// Waits until the caller closes the connection.
    pub async fn cancelled(mut self) {
        timeout(TIMEOUT, self.status.closed()).await.expect("the call is cancelled in time");
    }
}

impl Receiver {
    /// Starts the server, which ends when it is dropped.
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let (port, (sender, calls), mut task) =
            (listener.local_addr().expect("an address").port(), mpsc::channel(64), JoinSet::new());
        task.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let sender = sender.clone();
                let service = service_fn(move |request| answer(request, sender.clone()));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service),
                );
            }
        });
        Self { port, calls, _task: task }
    }

    /// Waits for the next request.
    pub async fn call(&mut self) -> Call {
        timeout(TIMEOUT, self.calls.recv()).await.ok().flatten().expect("a call in time")
    }

    /// Returns whether no request waits.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.calls.is_empty()
    }
}

async fn answer(request: Request<Incoming>, calls: mpsc::Sender<Call>) -> Result<Response<Body>, Infallible> {
    let ((head, body), (status, chosen)) = (request.into_parts(), oneshot::channel());
    let body = body.collect().await.unwrap_or_default().to_bytes();
    let _test_over = calls.send(Call { headers: head.headers, body, status }).await;
    let (status, retry_after) = chosen.await.unwrap_or((500, None));
    let answer = Response::builder().status(status).header("location", "/elsewhere");
    let answer = retry_after.into_iter().fold(answer, |answer, value| answer.header("retry-after", value));
    Ok(answer.body("said the receiver".into()).expect("a valid answer"))
}
