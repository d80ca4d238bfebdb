//! A minimal member of a consumer group: sends the requests that a test gives it, and waits for the expected answers.

use std::time::Duration;

use highwater_proto::v1::group_service_client::GroupServiceClient;
use highwater_proto::v1::session_request::Kind as Ask;
use highwater_proto::v1::session_response::Kind as Said;
use highwater_proto::v1::{self};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use crate::batches::batch;
use crate::grpc::harness::{Fixture, TOPIC, values};

const SOON: Duration = Duration::from_secs(20);

/// The stream of a member.
pub(super) struct Session {
    pub(super) requests: mpsc::Sender<v1::SessionRequest>,
    responses: Streaming<v1::SessionResponse>,
    /// The answers that arrived while the test waited for another one.
    early: Vec<Said>,
    pub(super) member: String,
    pub(super) generation: i32,
}

/// Returns a server whose partition 0 has ten records of one byte, whose values are their offsets.
pub(super) async fn filled() -> Fixture {
    let fixture = Fixture::new().await;
    for number in 0..10_u8 {
        fixture.produce(batch(&[&[number]])).await.unwrap();
    }
    fixture
}

/// Returns the request to open a session of a consumer group on the topic, with plenty of credit.
pub(super) fn open(group: &str) -> v1::SessionOpen {
    v1::SessionOpen {
        group: group.to_owned(),
        subscription: Some(topics(&[TOPIC])),
        credit_bytes: 1 << 20,
        session_timeout_ms: 6_000,
        rebalance_timeout_ms: 10_000,
        client_id: "test".to_owned(),
        ..Default::default()
    }
}

pub(super) fn topics(names: &[&str]) -> v1::Subscription {
    v1::Subscription { topics: names.iter().map(|name| (*name).to_owned()).collect(), patterns: Vec::new() }
}

pub(super) fn commit(partition: u32, offset: i64) -> v1::OffsetCommit {
    v1::OffsetCommit { topic: TOPIC.to_owned(), partition, offset, ..Default::default() }
}

pub(super) fn name(partition: u32) -> v1::PartitionName {
    v1::PartitionName { topic: TOPIC.to_owned(), partition }
}

impl Fixture {
    pub(super) fn groups(&self) -> GroupServiceClient<Channel> {
        GroupServiceClient::new(self.channel.clone()).max_decoding_message_size(32 << 20)
    }

    pub(super) async fn session(&self, open: v1::SessionOpen) -> Session {
        let (requests, outgoing) = mpsc::channel(64);
        requests.send(v1::SessionRequest { kind: Some(Ask::Open(open)) }).await.unwrap();
        let responses = self.groups().session(ReceiverStream::new(outgoing)).await.unwrap().into_inner();
        Session { requests, responses, early: Vec::new(), member: String::new(), generation: 0 }
    }

    /// Opens a session and waits for its assignment; returns the partitions with their start offsets.
    pub(super) async fn placed(&self, open: v1::SessionOpen) -> (Session, Vec<(u32, i64)>) {
        let mut session = self.session(open).await;
        let assigned = session.assigned().await;
        (session, assigned)
    }

    pub(super) async fn describe(&self, group: &str) -> Result<v1::GroupDescription, Status> {
        let request = v1::DescribeGroupRequest { group: group.to_owned() };
        Ok(self.groups().describe_group(request).await?.into_inner().group.unwrap())
    }

    /// Returns the committed offset of each partition that has one.
    pub(super) async fn committed(&self, group: &str) -> Vec<(u32, i64)> {
        let offsets = self.describe(group).await.unwrap().offsets;
        offsets.iter().filter_map(|offset| Some((offset.partition, offset.offset?))).collect()
    }
}

impl Session {
    pub(super) async fn ask(&self, kind: Ask) {
        // If the stream has ended, its answers contain the reason.
        let _ended = self.requests.send(v1::SessionRequest { kind: Some(kind) }).await;
    }

    async fn receive(&mut self) -> Result<Option<Said>, Status> {
        let response = timeout(SOON, self.responses.message()).await.expect("the server answers")?;
        let said = response.map(|response| response.kind.unwrap());
        if let Some(Said::Joined(joined)) = &said {
            self.member.clone_from(&joined.member_id);
            self.generation = joined.generation;
        }
        Ok(said)
    }

    /// Returns the next answer that `wanted` accepts, and keeps the others for later.
    pub(super) async fn next<T>(&mut self, mut wanted: impl FnMut(&Said) -> Option<T>) -> T {
        if let Some(at) = self.early.iter().position(|said| wanted(said).is_some()) {
            return wanted(&self.early.remove(at)).unwrap();
        }
        loop {
            let said = self.receive().await.unwrap().expect("the session continues");
            match wanted(&said) {
                Some(found) => return found,
                None => self.early.push(said),
            }
        }
    }

    pub(super) async fn assigned(&mut self) -> Vec<(u32, i64)> {
        let partitions = |assigned: &v1::SessionAssigned| {
            assigned.partitions.iter().map(|one| (one.partition, one.offset)).collect::<Vec<_>>()
        };
        self.next(|said| match said {
            Said::Assigned(assigned) => Some(partitions(assigned)),
            _ => None,
        })
        .await
    }

    pub(super) async fn revoked(&mut self) -> Vec<u32> {
        self.next(|said| match said {
            Said::Revoke(revoke) => Some(revoke.partitions.iter().map(|name| name.partition).collect::<Vec<_>>()),
            _ => None,
        })
        .await
    }

    /// Returns the next records of a partition, and the offset after them.
    pub(super) async fn records(&mut self, partition: u32) -> (Vec<bytes::Bytes>, i64) {
        let read = self
            .next(|said| match said {
                Said::Records(records) if records.partition == partition => records.read.clone(),
                _ => None,
            })
            .await;
        (values(&read.batches), read.next_offset)
    }

    /// Returns the next records of another topic.
    pub(super) async fn records_of(&mut self, topic: &str) -> Vec<bytes::Bytes> {
        let read = self
            .next(|said| match said {
                Said::Records(records) if records.topic == topic => records.read.clone(),
                _ => None,
            })
            .await;
        values(&read.batches)
    }

    pub(super) async fn sought(&mut self) -> v1::SessionSought {
        self.next(|said| match said {
            Said::Sought(sought) => Some(sought.clone()),
            _ => None,
        })
        .await
    }

    /// Drops the records of a partition that arrived while the test waited for another answer, and so were sent before
    /// it. Returns the offset after the last of them.
    pub(super) fn forget_records(&mut self, partition: u32) -> Option<i64> {
        let mut end = None;
        self.early.retain(|said| match said {
            Said::Records(records) if records.partition == partition => {
                end = records.read.as_ref().map(|read| read.next_offset);
                false
            }
            _ => true,
        });
        end
    }

    /// Commits offsets, and waits for the answer.
    pub(super) async fn commit(&mut self, request: u64, offsets: Vec<v1::OffsetCommit>) -> v1::SessionCommitted {
        self.ask(Ask::Commit(v1::SessionCommit { request, offsets })).await;
        self.next(|said| match said {
            Said::Committed(committed) if committed.request == request => Some(committed.clone()),
            _ => None,
        })
        .await
    }

    /// Returns the status that the stream ends with; `None` for success.
    pub(super) async fn end(&mut self) -> Option<Status> {
        loop {
            match self.receive().await {
                Ok(Some(_)) => {}
                Ok(None) => return None,
                Err(status) => return Some(status),
            }
        }
    }

    pub(super) async fn leave(mut self) {
        self.ask(Ask::Leave(v1::SessionLeave {})).await;
        assert!(self.end().await.is_none());
    }
}
