//! The operations that stream: they take the client's requests, and send typed answers into a channel that the front reads
//! as fast as the connection takes them. A stream ends when a permission that one of its requests needed is withdrawn.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt};
use highwater_api_core::answers::Answers;
use highwater_api_core::permissions::Needs;
use highwater_proto::v1;
use prost::Message;
use tokio::sync::mpsc::Sender;

use super::Client;
use crate::{Answer, ApiError, ProduceCall, Requests, Result};
use highwater_api_core::Service;

impl Client {
    /// Stores the batches of a stream, and answers each with an acknowledgement or an error. Each batch is checked by
    /// itself, so a refusal does not end the stream.
    pub fn produce_stream(
        self,
        requests: Requests<ProduceCall>,
        answers: Sender<Answer<Vec<v1::ProduceResponse>>>,
    ) -> BoxFuture<'static, Result<()>> {
        let served = self.0.log().produce_stream(requests, Answers::new(Service::clone(&self.0), answers, None));
        // Registered before the front answers, because the other node sends batches from then on.
        match self.0.request.stream_key.map(|key| self.0.forwarded_streams().open(key)) {
            Some(turn) => self.stream(Box::pin(async { turn.run(served).await.unwrap_or(Ok(())) })),
            None => self.stream(Box::pin(served)),
        }
    }

    /// Sends the records of a partition while the client grants credit.
    pub fn read_stream(
        self,
        requests: Requests<v1::ReadStreamRequest>,
        answers: Sender<Answer<v1::ReadResponse>>,
    ) -> BoxFuture<'static, Result<()>> {
        let unknown = "a read stream request must be `open` or `credit`";
        let requests = self.checked("read_stream", requests, |request| request.kind, unknown);
        let requests = self.limited(requests, |request| match request {
            v1::read_stream_request::Kind::Open(open) => Some(&mut open.bytes_max),
            v1::read_stream_request::Kind::Credit(_) => None,
        });
        let served = self.0.log().read_stream(requests, self.charged(answers));
        self.stream(Box::pin(served))
    }

    /// Serves a member of a consumer group until it leaves or disconnects.
    pub fn group_session(
        self,
        requests: Requests<v1::SessionRequest>,
        answers: Sender<Answer<v1::SessionResponse>>,
    ) -> BoxFuture<'static, Result<()>> {
        let unknown = "unknown session request; upgrade all nodes to the client's version";
        let requests = self.checked("group_session", requests, |request| request.kind, unknown);
        let requests = self.limited(requests, |request| match request {
            v1::session_request::Kind::Open(open) => Some(&mut open.bytes_max),
            _ => None,
        });
        let served = self.0.groups().group_session(requests, self.charged(answers));
        self.stream(Box::pin(served))
    }

    /// Delivers messages to a worker, and settles them, until it disconnects or is done.
    pub fn work(
        self,
        requests: Requests<v1::WorkRequest>,
        answers: Sender<Answer<v1::WorkResponse>>,
    ) -> BoxFuture<'static, Result<()>> {
        let unknown = "unknown worker request; upgrade all nodes to the client's version";
        let requests = self.checked("work", requests, |request| request.kind, unknown);
        let served = self.0.queues().work(requests, self.charged(answers));
        self.stream(Box::pin(served))
    }

    /// Serves the channels of another node, which has checked their clients. No user may do this.
    pub fn link_queues(
        self,
        requests: Requests<Bytes>,
        answers: Sender<Answer<Bytes>>,
    ) -> BoxFuture<'static, Result<()>> {
        if let Err(error) = self.check_node() {
            return Box::pin(async { Err(error) });
        }
        let served = self.0.relay().serve_links(requests, answers);
        self.stream(Box::pin(served))
    }

    fn stream(self, served: BoxFuture<'static, Result<()>>) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move { self.0.while_allowed(served).await })
    }

    /// Checks each request, and returns its content. `unknown` is the error for a request without any. The first answer of a
    /// stream does not wait for the quota, so a client that is far ahead of it gets no further stream.
    fn checked<Q: Needs + 'static, K: 'static>(
        &self,
        action: &'static str,
        requests: Requests<Q>,
        content: fn(Q) -> Option<K>,
        unknown: &'static str,
    ) -> Requests<K> {
        let service = self.0.clone();
        let mut is_first = true;
        Box::pin(requests.map(move |request| {
            let request = request?;
            service.hold(action, &request)?;
            if std::mem::take(&mut is_first) {
                service.check_consumer_quota()?;
            }
            content(request).ok_or_else(|| ApiError::invalid(unknown))
        }))
    }

    /// Limits the size of answers that requests ask for to the client's quota.
    fn limited<K: 'static>(&self, requests: Requests<K>, size: fn(&mut K) -> Option<&mut u32>) -> Requests<K> {
        let service = self.0.clone();
        Box::pin(requests.map_ok(move |mut request| {
            size(&mut request).into_iter().for_each(|bytes_max| service.limit_answers(bytes_max));
            request
        }))
    }

    fn charged<M: Message>(&self, answers: Sender<Answer<M>>) -> Answers<M> {
        Answers::new(Service::clone(&self.0), answers, Some(M::encoded_len))
    }
}
