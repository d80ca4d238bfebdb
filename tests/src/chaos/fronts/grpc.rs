//! Plain gRPC calls to one node.

use highwater_client::{Bytes, ErrorCode};
use highwater_proto::v1::outcome::Kind;
use highwater_proto::{ERROR_METADATA_KEY, Method, methods, v1};
use prost::Message;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::plain::{Attempt, Front, Job, MESSAGES_MAX, Results, decode_token};
use super::sticky::{Connection, Failure, in_time};
use super::{Addresses, JOBS, PERMANENT, RESULTS, Via};
use crate::chaos::thin;
use crate::history::queue::{Cause, Lease, Outcome, Settled};
use crate::history::{Fate, Partition, Seen, Value};

/// The name of the worker.
const WORKER: &str = "plain";

/// See the module's documentation.
pub(super) struct Grpc(tonic::client::Grpc<Channel>);

impl Connection for Grpc {
    async fn open(addresses: &Addresses) -> Result<Self, Failure> {
        let channel = thin::connect(&addresses.grpc).await.map_err(Failure::unknown)?;
        Ok(Self(tonic::client::Grpc::new(channel)))
    }
}

impl From<v1::Error> for Failure {
    fn from(error: v1::Error) -> Self {
        let code = ErrorCode::from_number(error.code);
        Self { is_refusal: Fate::of_error(code) == Fate::Refused, code, text: format!("{code:?}: {}", error.message) }
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        let details = status.metadata().get_bin(ERROR_METADATA_KEY).and_then(|details| details.to_bytes().ok());
        let error = details.and_then(|details| v1::Error::decode(details).ok());
        error.map_or_else(|| Self::unknown(status.message()), Self::from)
    }
}

impl Grpc {
    /// Makes a call with one answer.
    pub(super) async fn call<Q, A>(&mut self, method: Method<Q, A>, request: Q) -> Result<A, Failure>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        in_time(async {
            self.0.ready().await.map_err(Failure::unknown)?;
            let answer = self.0.unary(Request::new(request), PathAndQuery::from_static(method.path()), method.codec());
            Ok(answer.await?.into_inner())
        })
        .await
    }

    /// Leases the messages of one partition, for which it waits a moment, or the available ones of all.
    pub(super) async fn lease(
        &mut self,
        topic: &str,
        group: &str,
        partition: Option<u32>,
    ) -> Result<Vec<Job>, Failure> {
        let (topic, group, worker) = (topic.to_owned(), group.to_owned(), WORKER.to_owned());
        let wait_ms_max = partition.map_or(0, |_| 2_000);
        let request = v1::ReceiveRequest { topic, group, worker, messages_max: MESSAGES_MAX, wait_ms_max, partition };
        let job = |message: v1::QueueMessage| {
            let lease = Lease { token: decode_token(&message.token)?, attempt: message.attempt };
            Ok(Job { partition: message.partition, lease, token: message.token })
        };
        self.call(methods::RECEIVE, request).await?.messages.into_iter().map(job).collect()
    }

    /// Reports the outcomes of messages.
    pub(super) async fn report(
        &mut self,
        topic: &str,
        group: &str,
        outcomes: Vec<v1::Outcome>,
    ) -> Result<Results, Failure> {
        let (topic, group, worker) = (topic.to_owned(), group.to_owned(), WORKER.to_owned());
        let answer = self.call(methods::SETTLE, v1::SettleRequest { topic, group, worker, outcomes }).await?;
        Ok(answer.results.into_iter().map(settled).collect())
    }
}

fn settled(settled: v1::Settled) -> Result<Settled, Failure> {
    match settled.state() {
        v1::SettledState::Acked => Ok(Settled::Acked),
        v1::SettledState::AlreadyDone => Ok(Settled::AlreadyDone),
        v1::SettledState::Released => Ok(Settled::Released),
        v1::SettledState::WillRetry => Ok(Settled::WillRetry(settled.attempts)),
        v1::SettledState::Dead => Ok(Settled::Dead(Cause::Rejected)),
        v1::SettledState::Extended => Ok(Settled::Extended),
        v1::SettledState::Unspecified => Err(settled.error.unwrap_or_default().into()),
    }
}

fn record(value: Vec<u8>) -> v1::Record {
    v1::Record { value: Some(Bytes::from(value)), ..Default::default() }
}

fn outcome(Attempt { job, outcome, results }: &Attempt) -> v1::Outcome {
    let publication = |(partition, value): &(Partition, Value)| v1::Publication {
        topic: RESULTS.name.to_owned(),
        partition: Some(partition.number),
        record: Some(record(value.bytes(0))),
    };
    let kind = match *outcome {
        Outcome::Ack if results.is_empty() => Kind::Ack(v1::Ack::default()),
        Outcome::Ack => {
            Kind::AckAndPublish(v1::AckAndPublish { publications: results.iter().map(publication).collect() })
        }
        Outcome::Release => Kind::Release(v1::Release::default()),
        Outcome::Fail => Kind::Fail(v1::Fail::default()),
        Outcome::Reject => Kind::Reject(v1::Reject::default()),
        Outcome::Extend(lease_ms) => Kind::Extend(v1::Extend { lease_ms }),
    };
    v1::Outcome { token: job.token.clone(), kind: Some(kind) }
}

impl Front for Grpc {
    const VIA: Via = Via::Grpc;
    const CAN_PUBLISH: bool = true;

    async fn publish(&mut self, partition: u32, value: Vec<u8>) -> Result<u64, Failure> {
        let request = v1::ProduceRequest {
            topic: PERMANENT.name.to_owned(),
            partition: Some(partition),
            payload: Some(v1::produce_request::Payload::Records(v1::PlainRecords { records: vec![record(value)] })),
            ..Default::default()
        };
        match self.call(methods::PRODUCE, request).await?.result {
            Some(v1::produce_response::Result::Ack(ack)) => u64::try_from(ack.base_offset).map_err(Failure::unknown),
            Some(v1::produce_response::Result::Error(error)) => Err(error.into()),
            None => Err(Failure::unknown("an answer without a result")),
        }
    }

    async fn read(&mut self, partition: u32, from: u64) -> Result<Vec<(u64, Seen)>, Failure> {
        let at = v1::position::At::Offset(i64::try_from(from).map_err(Failure::unknown)?);
        let request = v1::ReadRequest {
            topic: PERMANENT.name.to_owned(),
            partition,
            from: Some(v1::Position { at: Some(at) }),
            form: v1::Form::Records.into(),
            ..Default::default()
        };
        Ok(self.call(methods::READ, request).await?.records.iter().map(thin::seen).collect())
    }

    async fn receive(&mut self) -> Result<Vec<Job>, Failure> {
        self.lease(JOBS.name, Self::VIA.name(), None).await
    }

    async fn settle(&mut self, attempts: &[Attempt]) -> Result<Results, Failure> {
        let outcomes = attempts.iter().map(outcome).collect();
        self.report(JOBS.name, Self::VIA.name(), outcomes).await
    }
}
