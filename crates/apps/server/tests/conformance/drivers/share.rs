//! A producer and a share consumer of Kafka. As its clients do, it calls the leader.

use async_trait::async_trait;
use bytes::Bytes;
use highwater_types::batch::records;
use kafka_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use kafka_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    RequestHeader, ResponseHeader, SaslAuthenticateRequest, SaslHandshakeRequest, ShareAcknowledgeRequest,
    ShareFetchRequest,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use uuid::Uuid;

use super::http::{GROUP, create_queue};
use super::{Cluster, Driver, Outcome, QUEUE, Taken};
use crate::batches::batch;
use crate::conformance::machine::Power;
use crate::kafka::harness::text;
use crate::kafka::requests::produce_request;
use crate::kafka::share_records::consumer::{ACCEPT, RELEASE};

/// `NOT_LEADER_OR_FOLLOWER` and `INVALID_RECORD_STATE`.
const REFUSALS: [i16; 2] = [6, 121];

struct Kafka {
    cluster: Cluster,
    member: String,
    partition: i32,
    session: Option<ShareSession>,
}

struct ShareSession {
    node: usize,
    stream: DuplexStream,
    topic: Uuid,
    epoch: i32,
    needs_login: bool,
}

pub(in crate::conformance) fn new(cluster: Cluster, _node: usize, name: &str) -> Box<dyn Driver> {
    of_partition(cluster, name, 0)
}

pub(in crate::conformance) fn of_partition(cluster: Cluster, name: &str, partition: u32) -> Box<dyn Driver> {
    Box::new(Kafka { cluster, member: name.to_owned(), partition: partition.cast_signed(), session: None })
}

impl Kafka {
    /// Takes the session with the leader, or a new one. It does not call a frozen node, which stands for a short timeout.
    fn session(&mut self) -> Option<ShareSession> {
        let leader = self.cluster.leader_of(QUEUE, self.partition.cast_unsigned());
        let node = leader.filter(|node| self.cluster.machine(*node).power == Power::On)?;
        let topic = self.cluster.machine(node).serving()?.router.topic(&QUEUE.parse().unwrap()).ok()?.id.to_bytes();
        let new = || {
            Some(ShareSession {
                node,
                stream: self.cluster.connect(node, "kafka")?,
                topic: Uuid::from_bytes(topic),
                epoch: 0,
                needs_login: self.cluster.user.is_some(),
            })
        };
        self.session.take().filter(|session| session.node == node).or_else(new)
    }

    async fn call<Q: Request>(&mut self, mut session: ShareSession, version: i16, request: Q) -> Option<Q::Response> {
        if std::mem::take(&mut session.needs_login) {
            exchange(&mut session.stream, 1, SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))).await?;
            exchange(
                &mut session.stream,
                1,
                SaslAuthenticateRequest::default().with_auth_bytes(self.cluster.plain_login().into()),
            )
            .await?;
        }
        exchange(&mut session.stream, version, request).await.inspect(|_| self.session = Some(session))
    }

    async fn acknowledge(&mut self, offset: i64, kind: i8) -> Option<i16> {
        let mut session = self.session.take()?;
        let batch = AcknowledgementBatch::default().with_first_offset(offset).with_last_offset(offset);
        let partition = AcknowledgePartition::default()
            .with_partition_index(self.partition)
            .with_acknowledgement_batches(vec![batch.with_acknowledge_types(vec![kind])]);
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(text(GROUP).into()))
            .with_member_id(Some(text(&self.member)))
            .with_share_session_epoch(session.epoch)
            .with_topics(vec![
                AcknowledgeTopic::default().with_topic_id(session.topic).with_partitions(vec![partition]),
            ]);
        session.epoch += 1;
        Some(self.call(session, 1, request).await?.responses.first()?.partitions[0].error_code)
    }
}

pub(in crate::conformance) async fn exchange<Q: Request>(
    stream: &mut DuplexStream,
    version: i16,
    request: Q,
) -> Option<Q::Response> {
    let (head, mut bytes) = (RequestHeader::default().with_request_api_key(Q::KEY), Vec::new());
    head.with_request_api_version(version).encode(&mut bytes, Q::header_version(version)).unwrap();
    request.encode(&mut bytes, version).unwrap();
    stream.write_all(&[&(bytes.len() as u32).to_be_bytes()[..], &bytes].concat()).await.ok()?;
    bytes.resize(stream.read_u32().await.ok()? as usize, 0);
    stream.read_exact(&mut bytes).await.ok()?;
    let mut answer = Bytes::from(bytes);
    ResponseHeader::decode(&mut answer, Q::Response::header_version(version)).unwrap();
    Some(Q::Response::decode(&mut answer, version).unwrap())
}

fn outcome_of(code: Option<i16>) -> Outcome {
    match code {
        Some(0) => Outcome::Done,
        Some(code) if REFUSALS.contains(&code) => Outcome::Refused,
        _ => Outcome::Unknown,
    }
}

#[async_trait(?Send)]
impl Driver for Kafka {
    fn group(&self) -> &'static str {
        GROUP
    }

    /// A lock belongs to a session with the leader.
    fn hands_leases_over(&self) -> bool {
        false
    }

    fn needs_memory(&self) -> bool {
        false
    }

    async fn declare(&mut self) {
        create_queue(&self.cluster).await;
    }

    async fn publish(&mut self, body: &str) -> Outcome {
        let Some(session) = self.session() else { return Outcome::Refused };
        let answer =
            self.call(session, 9, produce_request(QUEUE, -1, &[(self.partition, batch(&[body.as_bytes()]))])).await;
        outcome_of(answer.map(|answer| answer.responses[0].partition_responses[0].error_code))
    }

    async fn take(&mut self) -> Option<Taken> {
        let mut session = self.session()?;
        let partition = FetchPartition::default().with_partition_index(self.partition);
        let request = ShareFetchRequest::default()
            .with_group_id(Some(text(GROUP).into()))
            .with_member_id(Some(text(&self.member)))
            .with_share_session_epoch(session.epoch)
            .with_topics(vec![FetchTopic::default().with_topic_id(session.topic).with_partitions(vec![partition])])
            .with_max_records(1);
        session.epoch += 1;
        let answer = self.call(session, 1, request).await?;
        self.session.take_if(|_| answer.error_code != 0);
        let partition = answer.responses.first()?.partitions.first()?;
        let receipt = partition.acquired_records.first()?.first_offset.to_string();
        let record = records(partition.records.clone()?)
            .unwrap()
            .map(Result::unwrap)
            .find(|it| it.offset.to_string() == receipt)?;
        Some(Taken { body: String::from_utf8(record.value?.to_vec()).unwrap(), receipt })
    }

    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome {
        outcome_of(self.acknowledge(taken.receipt.parse().unwrap(), if is_ack { ACCEPT } else { RELEASE }).await)
    }
}
