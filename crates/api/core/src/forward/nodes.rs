//! Calls other nodes as a client of their gRPC API.
//!
//! Invariants:
//! - The number of forwarded calls in flight is bounded; beyond it a call is rejected as overloaded.
//! - A change that may have reached the other node and got no answer has an unknown outcome.

use std::future::poll_fn;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};
use highwater_broker::node::Node;
use highwater_broker::router::Router;
use highwater_net::Port;
use highwater_proto::untyped::{self, AnyRequest, UntypedCodec};
use highwater_proto::{ERROR_METADATA_KEY, Method, PROXIED_METADATA_KEY, USER_METADATA_KEY, methods, v1};
use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use highwater_types::{ErrorCode, NodeId, UserName, limits};
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{Codec, EncodeBody};
use tonic::codegen::http::{self, HeaderValue, header};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::transport::Channel;
use tower_service::Service as _;

use super::answers::{AnswerReader, decoded};
use super::connections::{Connections, Traffic};
use super::effect::Effect;
use crate::error::{ApiError, Result};
use crate::login::node_authorization;
use crate::{Answer, Budget, Budgets, ReaderMemory};

/// The time limit for a node to accept a stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// The calls that a user may have on the common connections.
const COMMON_CALLS_MAX: usize = 32;
/// The text before the key of a stream, in the header that marks a forwarded request. Older nodes ignore its value.
const STREAM_MARK: &str = "stream=";

/// The node that leads a partition.
#[derive(Clone, Debug)]
pub struct Leader {
    pub node: NodeId,
    /// Its address for clients, HOST:PORT.
    pub address: String,
}

/// The connections to other nodes. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Nodes {
    connections: Arc<Connections>,
    /// Has the secret by which other nodes recognize this one.
    router: Router,
    calls: ByteBudget,
    /// For the answers with records that users get.
    memory: ReaderMemory,
    holder: Option<Holder>,
    /// True if the user's request has come through another node.
    is_relaying: bool,
}

/// A stream that another node serves.
pub struct RemoteStream<Q, A> {
    pub requests: mpsc::Sender<Q>,
    pub answers: RemoteAnswers<A>,
}

/// The answers of another node on a stream.
pub struct RemoteAnswers<A> {
    leader: Leader,
    stream: AnswerReader,
    answer: PhantomData<fn() -> A>,
    _slot: BytePermit,
}

impl Nodes {
    /// Creates the connections, none of which is open yet.
    pub(crate) fn new(node: &Node, budgets: &Budgets, reader_memory: &ReaderMemory) -> Self {
        Self {
            connections: Arc::new(Connections::new(node.tls().connector(Port::GRPC), node.peers().clone())),
            router: node.router().clone(),
            calls: budgets.whole(Budget::ForwardedCalls).clone(),
            memory: reader_memory.beside(budgets.whole(Budget::ForwardedAnswers).clone()),
            holder: None,
            is_relaying: false,
        }
    }

    /// Returns the connections as a holder uses them.
    pub(crate) fn share_of(&self, holder: Option<&Holder>, is_relaying: bool) -> Self {
        Self { calls: self.calls.share_of(holder), holder: holder.cloned(), is_relaying, ..self.clone() }
    }

    /// Counts a stream of batches among the calls of its user. It is not refused, because memory bounds these streams.
    pub fn count_stream(&self) -> Option<BytePermit> {
        self.holder.as_ref().and_then(|_| self.calls.try_acquire(1))
    }

    /// Sends a request to a node and returns its answer.
    pub async fn call<Q, A>(
        &self,
        leader: &Leader,
        traffic: Traffic,
        method: Method<Q, A>,
        request: Q,
        limit: Duration,
    ) -> Result<A>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let answer = self.call_untyped(leader, traffic, method.path(), Arc::new(request), limit, None).await?;
        leader.answer(Ok(untyped::decode(answer.message)), Effect::of(method.path()))
    }

    /// Reads at a node. A large answer to a user comes with the permit for its memory.
    pub async fn read(
        &self,
        leader: &Leader,
        request: v1::ReadRequest,
        limit: Duration,
    ) -> Result<Answer<v1::ReadResponse>> {
        let call =
            self.call_untyped(leader, Traffic::Other, methods::READ.path(), Arc::new(request), limit, self.memory());
        leader.answer(Ok(decoded(call.await?)), Effect::None)
    }

    /// Returns the user's share of the memory for answers. Those that go on to another node have a share of their own, because
    /// two nodes could otherwise wait for each other's memory.
    fn memory(&self) -> Option<ReaderMemory> {
        let holder = self.holder.as_ref()?;
        Some(self.memory.share_of(Some(&if self.is_relaying { holder.part("relayed") } else { holder.clone() })))
    }

    /// Not generic, and boxed, so that it is compiled once, and requests that are answered on this node have no room for a
    /// client.
    fn call_untyped<'a>(
        &'a self,
        leader: &'a Leader,
        traffic: Traffic,
        path: &'static str,
        request: AnyRequest,
        limit: Duration,
        memory: Option<ReaderMemory>,
    ) -> BoxFuture<'a, Result<Answer<Bytes>>> {
        Box::pin(async move {
            let _slot = self.slot()?;
            let channel = self.channel(leader, traffic)?;
            let body = EncodeBody::new_client(
                UntypedCodec,
                stream::iter([Ok(request)]),
                None,
                Some(limits::MESSAGE_BYTES_MAX),
            );
            let request = self.forwarded(path, Body::new(body), None);
            let call = async { send(channel, request, memory).await?.only().await };
            leader.answer(timeout(limit, call).await, Effect::of(path))
        })
    }

    /// Opens a stream at a node, with its first request. Up to `waiting_max` further requests may wait for the node.
    pub async fn open<Q, A>(
        &self,
        leader: Leader,
        method: Method<Q, A>,
        first: Q,
        waiting_max: usize,
    ) -> Result<RemoteStream<Q, A>>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let slot = self.slot()?;
        let (requests, outgoing) = mpsc::channel(waiting_max);
        // Queued before the call, because the server may wait for it before it answers.
        requests.try_send(first).map_err(|_| leader.unavailable("accepts no request"))?;
        let stream = self.open_with(&leader, None, method, outgoing, OPEN_TIMEOUT).await?;
        Ok(RemoteStream { requests, answers: RemoteAnswers { leader, stream, answer: PhantomData, _slot: slot } })
    }

    /// Opens a stream that sends the requests of a channel. The opening itself changes nothing. A stream of batches has a
    /// key, and ends an earlier one with that key.
    pub async fn open_with<Q, A>(
        &self,
        leader: &Leader,
        key: Option<StreamKey>,
        method: Method<Q, A>,
        requests: mpsc::Receiver<Q>,
        limit: Duration,
    ) -> Result<AnswerReader>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let channel = self.channel(leader, Traffic::of_stream(method.path()))?;
        let requests = ReceiverStream::new(requests).map(Ok);
        let body = EncodeBody::new_client(method.codec().encoder(), requests, None, Some(limits::MESSAGE_BYTES_MAX));
        let call = Box::pin(send(channel, self.forwarded(method.path(), Body::new(body), key), self.memory()));
        match timeout(limit, call).await {
            Err(_) => Err(leader.unavailable("did not answer")),
            opened => leader.answer(opened, Effect::None),
        }
    }

    /// Returns a request that is marked as forwarded. This node has checked the client.
    fn forwarded(&self, path: &'static str, body: Body, key: Option<StreamKey>) -> http::Request<Body> {
        let mut metadata = MetadataMap::new();
        let mark = key.and_then(|key| format!("{STREAM_MARK}{key:x}").parse().ok());
        metadata.insert(PROXIED_METADATA_KEY, mark.unwrap_or(MetadataValue::from_static("1")));
        if let Some(Holder::User(name)) = &self.holder {
            metadata.insert_bin(USER_METADATA_KEY, MetadataValue::from_bytes(name.as_bytes()));
        }
        let image = self.router.image();
        if !image.node_secret().is_empty()
            && let Ok(value) = node_authorization(image.node_secret()).parse()
        {
            metadata.insert("authorization", value);
        }
        let (mut head, body) = http::Request::new(body).into_parts();
        (head.method, head.uri, head.version) =
            (http::Method::POST, http::Uri::from_static(path), http::Version::HTTP_2);
        head.headers = metadata.into_headers();
        head.headers.insert(header::TE, HeaderValue::from_static("trailers"));
        head.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        http::Request::from_parts(head, body)
    }

    /// Reserves a slot for one call.
    fn slot(&self) -> Result<BytePermit> {
        self.calls.try_acquire(1).ok_or_else(|| {
            let max = self.calls.total();
            let message = format!("too many forwarded calls are in flight (at most {max}); call the leader directly");
            ApiError::new(ErrorCode::Overloaded, message)
        })
    }

    fn channel(&self, leader: &Leader, traffic: Traffic) -> Result<Arc<Channel>> {
        let owner = self.holder.clone().filter(|_| self.calls.held() > COMMON_CALLS_MAX);
        self.connections.for_call(leader, traffic, owner)
    }
}

impl<A: Message + Default> RemoteAnswers<A> {
    /// Returns the next answer; `None` at the end. An error says that the stream has ended, and nothing about the requests
    /// that it has not answered.
    pub async fn next(&mut self) -> Result<Option<Answer<A>>> {
        self.stream.next_decoded().await.map_err(|status| repeatable(self.leader.error_of(&status)))
    }
}

impl Leader {
    /// Converts the result of a call.
    fn answer<T>(&self, result: Result<Result<T, Status>, tokio::time::error::Elapsed>, effect: Effect) -> Result<T> {
        let error = match result {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(status)) => self.error_of(&status),
            Err(_) => {
                let Self { node, address } = self;
                let message = format!("node {node} ({address}) did not answer in time; the call may have succeeded");
                ApiError::new(ErrorCode::OutcomeUnknown, message)
            }
        };
        Err(if effect == Effect::None { repeatable(error) } else { error })
    }

    pub fn unavailable(&self, what: &str) -> ApiError {
        ApiError::new(ErrorCode::LeaderUnavailable, format!("node {} ({}) {what}", self.node, self.address))
    }

    /// Converts the status of the node's answer to an error.
    fn error_of(&self, status: &Status) -> ApiError {
        let details = status.metadata().get_bin(ERROR_METADATA_KEY).and_then(|details| details.to_bytes().ok());
        if let Some(error) = details.and_then(|details| v1::Error::decode(details).ok()) {
            return ApiError::from_message(error);
        }
        if untyped::is_unsent(status) {
            return self.unavailable(&format!("could not be called: {}", status.message()));
        }
        let Self { node, address } = self;
        let message = format!("the call to node {node} ({address}) broke before its answer: {}", status.message());
        ApiError::new(ErrorCode::OutcomeUnknown, message)
    }
}

/// Returns the key of a stream from the header that marks a forwarded request.
pub(crate) fn stream_key(mark: &[u8]) -> Option<StreamKey> {
    StreamKey::from_str_radix(str::from_utf8(mark).ok()?.strip_prefix(STREAM_MARK)?, 16).ok()
}

/// Returns the user that a forwarded request names.
pub(crate) fn forwarded_user(value: &[u8]) -> Option<UserName> {
    Some(str::from_utf8(&BASE64_STANDARD_NO_PAD.decode(value).ok()?).ok()?.into())
}

async fn send(
    connection: Arc<Channel>,
    request: http::Request<Body>,
    memory: Option<ReaderMemory>,
) -> Result<AnswerReader, Status> {
    let status = |error: tonic::transport::Error| Status::from_error(Box::new(error));
    let mut channel = Channel::clone(&connection);
    poll_fn(|context| channel.poll_ready(context)).await.map_err(status)?;
    Ok(AnswerReader::new(channel.call(request).await.map_err(status)?, memory)?.on(connection))
}

/// Turns the error of a broken call that changes nothing into a refusal, so that the search for a leader goes on.
pub fn repeatable(error: ApiError) -> ApiError {
    match error.code {
        ErrorCode::OutcomeUnknown => ApiError { code: ErrorCode::LeaderUnavailable, ..error },
        _ => error,
    }
}

/// The number that a forwarding node gives to all streams that it opens for one stream of a client.
pub type StreamKey = u128;
