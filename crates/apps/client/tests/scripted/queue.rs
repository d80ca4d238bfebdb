//! The queue service: the test plays the streams of workers, and sets the partitions of a queue. Other calls are
//! answered with fixed data, and with data from the call.

use bytes::Bytes;
use highwater_client::ErrorCode;
use highwater_proto::v1;
use highwater_proto::v1::queue_service_server::QueueService;
use highwater_proto::v1::work_request::Kind as Request;
use highwater_proto::v1::work_response::Kind as Response;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::stream::{ServerStream, next_stream};
use super::{Answer, Call, Server, Service, error, eventually, status};

/// The server's end of a worker's stream. The stream ends when this is dropped.
pub struct Work {
    pub open: v1::WorkOpen,
    /// The total credit so far.
    pub credit: u32,
    pub is_draining: bool,
    stream: ServerStream<v1::WorkRequest, v1::WorkResponse>,
}

impl Server {
    /// Waits for the next stream that a worker opens, and confirms it.
    pub async fn next_work(&mut self) -> Work {
        let work = next_stream(&mut self.works).await;
        let worker = if work.open.worker.is_empty() { "w-7".to_owned() } else { work.open.worker.clone() };
        work.send(Response::Opened(v1::WorkOpened { worker, partitions: 1, lease_ms: 30_000 })).await;
        work
    }

    /// Sets the partitions of the queue group; without any, it does not exist.
    pub fn set_queue(&self, partitions: impl IntoIterator<Item = v1::QueuePartition>) {
        self.state.lock().unwrap().queue = partitions.into_iter().collect();
    }
}

/// Creates a message of partition 0 with the offset as its token and value.
pub fn message(offset: i64, lease_ms: u64) -> v1::QueueMessage {
    let text = Bytes::from(offset.to_string());
    let record = v1::Record { offset, timestamp_ms: Some(5), value: Some(text.clone()), ..Default::default() };
    v1::QueueMessage { topic: "t".to_owned(), partition: 0, record: Some(record), attempt: 1, token: text, lease_ms }
}

/// Returns an outcome in short form: `ack 5`, `fail 5: no`.
pub fn outcome_text(outcome: &v1::Outcome) -> String {
    use v1::outcome::Kind;
    let token = String::from_utf8_lossy(&outcome.token);
    match outcome.kind.as_ref().unwrap() {
        Kind::Ack(_) | Kind::AckAndPublish(_) => format!("ack {token}"),
        Kind::Release(_) => format!("release {token}"),
        Kind::Fail(fail) => match fail.retry_after_ms {
            Some(ms) => format!("fail {token}: {} ({ms})", fail.reason),
            None => format!("fail {token}: {}", fail.reason),
        },
        Kind::Reject(reject) => format!("reject {token}: {}", reject.reason),
        Kind::Extend(extend) => format!("extend {token}: {}", extend.lease_ms),
    }
}

pub fn settled(state: v1::SettledState) -> v1::Settled {
    v1::Settled { state: state.into(), lease_ms: 30_000, ..Default::default() }
}

pub fn refused(code: ErrorCode) -> v1::Settled {
    v1::Settled { error: Some(error(code, "as requested")), ..Default::default() }
}

impl Work {
    pub async fn send(&self, kind: Response) {
        self.stream.send(v1::WorkResponse { kind: Some(kind) }).await;
    }

    /// Sends messages with these offsets.
    pub async fn messages(&self, offsets: std::ops::Range<i64>) {
        let messages = offsets.map(|offset| message(offset, 30_000)).collect();
        self.send(Response::Messages(v1::WorkMessages { messages })).await;
    }

    /// Sends a message with this record, and its offset as the token.
    pub async fn record(&self, record: v1::Record) {
        let message = v1::QueueMessage { record: Some(record), ..message(0, 30_000) };
        self.send(Response::Messages(v1::WorkMessages { messages: vec![message] })).await;
    }

    /// Returns the worker's next message of any kind; `None` if the worker ended the stream.
    pub async fn next(&mut self) -> Option<Request> {
        let next = self.stream.next().await?.kind;
        match &next {
            Some(Request::Credit(credit)) => self.credit += credit.messages,
            Some(Request::Drain(_)) => self.is_draining = true,
            _ => {}
        }
        next
    }

    /// Returns the next batch of outcomes.
    pub async fn batch(&mut self) -> v1::SettleBatch {
        loop {
            match self.next().await.expect("the stream lives") {
                Request::Settle(batch) => return batch,
                Request::Credit(_) | Request::Drain(_) | Request::Keep(_) => {}
                Request::Open(_) => panic!("it is open"),
            }
        }
    }

    /// Returns this many outcomes, sorted by their texts, however they are batched. Answers each with the result of
    /// `answer`.
    pub async fn outcomes(&mut self, count: usize, answer: impl Fn(&v1::Outcome) -> v1::Settled) -> Vec<String> {
        let mut all = Vec::new();
        while all.len() < count {
            let batch = self.batch().await;
            all.extend(batch.outcomes.iter().map(outcome_text));
            let results = batch.outcomes.iter().map(&answer).collect();
            self.send(Response::Settled(v1::SettledBatch { request: batch.request, results })).await;
        }
        all.sort();
        all
    }

    /// Returns this many outcomes, and confirms each.
    pub async fn settle(&mut self, count: usize) -> Vec<String> {
        self.outcomes(count, default_answer).await
    }

    /// Waits until the total credit, including the initial credit, reaches this number.
    pub async fn credit_until(&mut self, credit: u32) {
        while self.open.credit + self.credit < credit {
            assert!(matches!(self.next().await, Some(Request::Credit(_))), "only credit comes");
        }
        assert_eq!(self.open.credit + self.credit, credit);
    }

    /// Waits until the worker reports that it is stopping.
    pub async fn draining(&mut self) {
        while !self.is_draining {
            assert!(self.next().await.is_some(), "the worker says so before it ends the stream");
        }
    }

    /// Ends the stream with an error.
    pub async fn refuse(self, code: ErrorCode) {
        self.stream.refuse(code).await;
    }
}

/// Returns the server's normal answer to an outcome.
pub fn default_answer(outcome: &v1::Outcome) -> v1::Settled {
    use v1::outcome::Kind;
    settled(match outcome.kind.as_ref().unwrap() {
        Kind::Ack(_) | Kind::AckAndPublish(_) => v1::SettledState::Acked,
        Kind::Release(_) => v1::SettledState::Released,
        Kind::Fail(_) => v1::SettledState::WillRetry,
        Kind::Reject(_) => v1::SettledState::Dead,
        Kind::Extend(_) => v1::SettledState::Extended,
    })
}

fn dead(partition: u32, offset: i64) -> v1::DeadMessage {
    let attempt = v1::QueueAttempt { number: 1, reason: "no".to_owned(), ..Default::default() };
    let status = v1::MessageStatus {
        state: v1::MessageState::Dead.into(),
        death: Some(v1::Death { cause: v1::DeathCause::Attempts.into(), at_ms: 1 }),
        journal: vec![attempt],
        ..Default::default()
    };
    v1::DeadMessage { partition, offset, status: Some(status), record: None, ..Default::default() }
}

#[tonic::async_trait]
impl QueueService for Service {
    type WorkStream = ReceiverStream<Result<v1::WorkResponse, Status>>;

    async fn work(&self, call: Call<Streaming<v1::WorkRequest>>) -> Answer<Self::WorkStream> {
        let mut messages = call.into_inner();
        let Some(v1::WorkRequest { kind: Some(Request::Open(open)) }) = messages.message().await? else {
            return Err(status(&error(ErrorCode::InvalidRequest, "open comes first")));
        };
        if open.topic != "t" {
            return Err(status(&error(ErrorCode::UnknownTopic, "there is no such topic")));
        }
        let works = self.state.lock().unwrap().works.clone().expect("a server has one");
        let (stream, answer) = ServerStream::new(messages);
        let work = Work { open, credit: 0, is_draining: false, stream };
        assert!(works.try_send(work).is_ok(), "the test looks after its workers");
        eventually("the answers go on", || !self.state.lock().unwrap().is_paused).await;
        answer
    }

    async fn describe_queue(&self, call: Call<v1::DescribeQueueRequest>) -> Answer<v1::DescribeQueueResponse> {
        let partitions = self.state.lock().unwrap().queue.clone();
        if partitions.is_empty() {
            return Err(status(&error(ErrorCode::UnknownGroup, "there is no such group")));
        }
        self.answer(&call, v1::DescribeQueueResponse { partitions, ..Default::default() })
    }

    async fn receive(&self, call: Call<v1::ReceiveRequest>) -> Answer<v1::ReceiveResponse> {
        self.answer(&call, v1::ReceiveResponse { messages: vec![message(0, 9_000), message(1, 9_000)] })
    }

    async fn settle(&self, call: Call<v1::SettleRequest>) -> Answer<v1::SettleResponse> {
        assert_eq!(call.get_ref().worker, "me");
        let lost = |outcome: &v1::Outcome| outcome_text(outcome).starts_with("release");
        let result =
            |outcome: &v1::Outcome| if lost(outcome) { refused(ErrorCode::LeaseLost) } else { default_answer(outcome) };
        let results = call.get_ref().outcomes.iter().map(result).collect();
        self.answer(&call, v1::SettleResponse { results })
    }

    async fn set_queue(&self, call: Call<v1::SetQueueRequest>) -> Answer<v1::SetQueueResponse> {
        let settings = call.get_ref().settings.clone();
        self.answer(&call, v1::SetQueueResponse { settings, is_new: true })
    }

    async fn delete_queue(&self, call: Call<v1::DeleteQueueRequest>) -> Answer<v1::DeleteQueueResponse> {
        self.answer(&call, v1::DeleteQueueResponse {})
    }

    async fn list_queues(&self, call: Call<v1::ListQueuesRequest>) -> Answer<v1::ListQueuesResponse> {
        let queues = vec![v1::QueueListing { topic: "t".to_owned(), group: "g".to_owned(), ..Default::default() }];
        self.answer(&call, v1::ListQueuesResponse { queues, ..Default::default() })
    }

    async fn peek_queue(&self, call: Call<v1::PeekQueueRequest>) -> Answer<v1::PeekQueueResponse> {
        let offset = call.get_ref().from.unwrap_or(7);
        let status =
            v1::MessageStatus { state: v1::MessageState::Leased.into(), worker: "w".to_owned(), ..Default::default() };
        let record = message(offset, 0).record;
        let peeked = v1::PeekedMessage { partition: 2, offset, priority: 4, status: Some(status), record };
        self.answer(&call, v1::PeekQueueResponse { messages: vec![peeked], has_more: false })
    }

    async fn pause_queue(&self, call: Call<v1::PauseQueueRequest>) -> Answer<v1::PauseQueueResponse> {
        assert_eq!(call.get_ref().reason, "lunch");
        self.answer(&call, v1::PauseQueueResponse {})
    }

    async fn purge_queue(&self, call: Call<v1::PurgeQueueRequest>) -> Answer<v1::PurgeQueueResponse> {
        self.answer(&call, v1::PurgeQueueResponse::default())
    }

    async fn set_tenant_limits(&self, call: Call<v1::SetTenantLimitsRequest>) -> Answer<v1::SetTenantLimitsResponse> {
        self.answer(&call, v1::SetTenantLimitsResponse {})
    }

    async fn resume_queue(&self, call: Call<v1::ResumeQueueRequest>) -> Answer<v1::ResumeQueueResponse> {
        self.answer(&call, v1::ResumeQueueResponse {})
    }

    async fn reschedule(&self, call: Call<v1::RescheduleRequest>) -> Answer<v1::RescheduleResponse> {
        self.answer(&call, v1::RescheduleResponse {})
    }

    async fn cancel(&self, call: Call<v1::CancelRequest>) -> Answer<v1::CancelResponse> {
        self.answer(&call, v1::CancelResponse {})
    }

    async fn list_dead(&self, call: Call<v1::ListDeadRequest>) -> Answer<v1::ListDeadResponse> {
        let filter = call.get_ref().filter.clone().unwrap();
        let partition = filter.partition.unwrap_or_default();
        let all = filter.start.unwrap_or_default()..5;
        let max = call.get_ref().messages_max.max(1);
        let messages: Vec<_> = all.clone().take(max as usize).map(|offset| dead(partition, offset)).collect();
        let has_more = all.count() > messages.len();
        self.answer(&call, v1::ListDeadResponse { messages, has_more, ..Default::default() })
    }

    async fn redrive(&self, call: Call<v1::MoveDeadRequest>) -> Answer<v1::MoveDeadResponse> {
        let messages = call.get_ref().messages_max.into();
        self.answer(&call, v1::MoveDeadResponse { messages, has_more: true, next: None, ..Default::default() })
    }

    async fn drop_dead(&self, call: Call<v1::MoveDeadRequest>) -> Answer<v1::MoveDeadResponse> {
        let messages = call.get_ref().messages_max.into();
        self.answer(&call, v1::MoveDeadResponse { messages, has_more: false, next: None, ..Default::default() })
    }

    super::unimplemented::unimplemented_methods! {
        describe_message(DescribeMessageRequest) -> DescribeMessageResponse;
    }

    async fn locate(&self, call: Call<v1::LocateRequest>) -> Answer<v1::LocateResponse> {
        let status = v1::MessageStatus { state: v1::MessageState::Ready.into(), ..Default::default() };
        let groups = vec![v1::LocatedStatus { group: "g".to_owned(), status: Some(status), ..Default::default() }];
        let found = v1::LocatedMessage { partition: 2, record: message(7, 0).record, groups, ..Default::default() };
        self.answer(&call, v1::LocateResponse { messages: vec![found], has_more: false, ..Default::default() })
    }
}
