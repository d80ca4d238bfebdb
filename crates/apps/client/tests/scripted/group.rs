//! The group service: the test plays its streams, one after the other. Other calls are answered with fixed data, and
//! with data from the call.

use std::ops::Range;
use std::sync::Arc;

use highwater_client::ErrorCode;
use highwater_proto::v1;
use highwater_proto::v1::group_service_server::GroupService;
use highwater_proto::v1::session_request::Kind as Request;
use highwater_proto::v1::session_response::Kind as Response;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::stream::{ServerStream, next_stream};
use super::{Answer, Call, Server, Service, Shared, TIMEOUT, error, status, wants_redirect};

/// The server's end of a member's stream. The stream ends when this is dropped.
pub struct Session {
    pub open: v1::SessionOpen,
    state: Shared,
    stream: ServerStream<v1::SessionRequest, v1::SessionResponse>,
}

impl Server {
    /// Waits for the next stream that a member opens.
    pub async fn next_session(&mut self) -> Session {
        next_stream(&mut self.sessions).await
    }
}

impl Session {
    pub async fn send(&self, kind: Response) {
        self.stream.send(v1::SessionResponse { kind: Some(kind) }).await;
    }

    pub async fn joined(&self, member_id: &str, generation: i32) {
        let (member_id, assignor) = (member_id.to_owned(), "cooperative-sticky".to_owned());
        self.send(Response::Joined(v1::SessionJoined { member_id, generation, assignor })).await;
    }

    /// Assigns partitions of `t`, with their first offsets.
    pub async fn assigned(&self, partitions: &[(u32, i64)]) {
        let assigned = |&(partition, offset): &(u32, i64)| {
            let topic = "t".to_owned();
            v1::AssignedPartition { topic, partition, offset }
        };
        let partitions = partitions.iter().map(assigned).collect();
        self.send(Response::Assigned(v1::SessionAssigned { partitions })).await;
    }

    pub async fn revoke(&self, partitions: &[u32]) {
        self.send(Response::Revoke(names(partitions))).await;
    }

    /// Sends the batches of a partition with these offsets, one per message.
    pub async fn records(&self, partition: u32, offsets: Range<u64>) {
        let mut next = offsets.start;
        while next < offsets.end {
            let read = {
                let state = self.state.lock().unwrap();
                let log = &state.logs[partition as usize];
                let (header, batch) = log.batch_from(next).expect("the log holds it");
                next = header.next_offset().get();
                log.response(&header, batch)
            };
            let records = v1::SessionRecords { topic: "t".to_owned(), partition, read: Some(read) };
            self.send(Response::Records(records)).await;
        }
    }

    /// Returns the member's next message, except for heartbeats and credit.
    pub async fn request(&mut self) -> Request {
        let request = async {
            loop {
                match self.next().await.expect("the stream is open") {
                    Request::Heartbeat(_) | Request::Credit(_) => {}
                    other => return other,
                }
            }
        };
        tokio::time::timeout(TIMEOUT, request).await.expect("the member sends a request")
    }

    /// Returns the member's next message of any kind; `None` if the member ended the stream.
    pub async fn next(&mut self) -> Option<Request> {
        self.stream.next().await?.kind
    }

    /// Returns the next commit, with its offsets as partition and offset.
    pub async fn commit(&mut self) -> (u64, Vec<(u32, i64)>) {
        let Request::Commit(commit) = self.request().await else { panic!("a commit comes next") };
        (commit.request, commit.offsets.iter().map(|offset| (offset.partition, offset.offset)).collect())
    }

    pub async fn committed(&self, request: u64) {
        self.send(Response::Committed(v1::SessionCommitted { request, refused: Vec::new(), error: None })).await;
    }

    /// Confirms the next commit, and checks its offsets.
    pub async fn confirm(&mut self, expected: &[(u32, i64)]) {
        let (request, offsets) = self.commit().await;
        assert_eq!(offsets, expected);
        self.committed(request).await;
    }

    /// Answers commits until one contains these offsets.
    pub async fn commits_until(&mut self, offsets: &[(u32, i64)]) {
        loop {
            let (request, committed) = self.commit().await;
            self.committed(request).await;
            if committed == offsets {
                return;
            }
        }
    }

    /// Answers a seek with an offset or an error.
    pub async fn sought(&self, seek: v1::SessionSeek, result: Result<i64, v1::Error>) {
        let v1::SessionSeek { request, topic, partition, .. } = seek;
        let (offset, error) = (result.clone().ok(), result.err());
        self.send(Response::Sought(v1::SessionSought { request, topic, partition, offset, error })).await;
    }

    /// Ends the stream with an error.
    pub async fn refuse(self, code: ErrorCode) {
        self.stream.refuse(code).await;
    }
}

pub fn names(partitions: &[u32]) -> v1::PartitionNames {
    let name = |partition: &u32| v1::PartitionName { topic: "t".to_owned(), partition: *partition };
    v1::PartitionNames { partitions: partitions.iter().map(name).collect() }
}

#[tonic::async_trait]
impl GroupService for Service {
    type SessionStream = ReceiverStream<Result<v1::SessionResponse, Status>>;

    async fn session(&self, call: Call<Streaming<v1::SessionRequest>>) -> Answer<Self::SessionStream> {
        assert!(wants_redirect(call.metadata()), "the client finds coordinators itself");
        let mut messages = call.into_inner();
        let Some(v1::SessionRequest { kind: Some(Request::Open(open)) }) = messages.message().await? else {
            return Err(status(&error(ErrorCode::InvalidRequest, "open comes first")));
        };
        let sessions = {
            let state = self.state.lock().unwrap();
            if let Some(refusal) = state.not_leader(self.number) {
                return Err(status(&refusal));
            }
            state.sessions.clone().expect("a server has one")
        };
        let (stream, answer) = ServerStream::new(messages);
        let session = Session { open, state: Arc::clone(&self.state), stream };
        assert!(sessions.try_send(session).is_ok(), "the test looks after its sessions");
        answer
    }

    async fn commit_offsets(&self, call: Call<v1::CommitOffsetsRequest>) -> Answer<v1::CommitOffsetsResponse> {
        let offsets = &call.get_ref().offsets;
        assert!(offsets.iter().all(|commit| commit.metadata == "run 7"));
        let refused = offsets.iter().filter(|commit| commit.partition == 9).map(|commit| v1::RefusedOffset {
            topic: commit.topic.clone(),
            partition: commit.partition,
            error: Some(error(ErrorCode::UnknownPartition, "there is no such partition")),
        });
        self.answer(&call, v1::CommitOffsetsResponse { refused: refused.collect() })
    }

    async fn list_groups(&self, call: Call<v1::ListGroupsRequest>) -> Answer<v1::ListGroupsResponse> {
        let states = call.get_ref().states.iter();
        let groups = states.map(|state| v1::GroupListing { state: *state, ..Default::default() }).collect();
        self.answer(&call, v1::ListGroupsResponse { groups })
    }

    async fn describe_group(&self, call: Call<v1::DescribeGroupRequest>) -> Answer<v1::DescribeGroupResponse> {
        let partitions = vec![v1::PartitionName { topic: "t".into(), partition: 3 }];
        let offset = v1::GroupOffset { lag_records: Some(4), lag_ms: Some(1_500), ..Default::default() };
        let group = v1::GroupDescription {
            group: call.get_ref().group.clone(),
            generation: 7,
            members: vec![v1::GroupMember { partitions, ..Default::default() }],
            offsets: vec![offset],
            ..Default::default()
        };
        self.answer(&call, v1::DescribeGroupResponse { group: Some(group) })
    }

    async fn seek_group(&self, call: Call<v1::SeekGroupRequest>) -> Answer<v1::SeekGroupResponse> {
        let changes = vec![v1::SeekChange { to: 7, ..Default::default() }];
        self.answer(&call, v1::SeekGroupResponse { changes })
    }

    async fn delete_group(&self, call: Call<v1::DeleteGroupRequest>) -> Answer<v1::DeleteGroupResponse> {
        self.answer(&call, v1::DeleteGroupResponse {})
    }

    async fn delete_offsets(&self, call: Call<v1::DeleteOffsetsRequest>) -> Answer<v1::DeleteOffsetsResponse> {
        self.answer(&call, v1::DeleteOffsetsResponse::default())
    }

    async fn fence_member(&self, call: Call<v1::FenceMemberRequest>) -> Answer<v1::FenceMemberResponse> {
        self.answer(&call, v1::FenceMemberResponse {})
    }
}
