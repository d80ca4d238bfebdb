//! Requests that wait for long have a bounded memory, and hold up no others.

use highwater_proto::{methods, v1};
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_service::{Budget, Waiting};
use highwater_tests::wait::until;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{JoinGroupRequest, SyncGroupRequest};
use prost::Message;
use tonic::body::Body;
use tonic::codegen::http::Response;

use super::fills::compressed;
use super::harness::{GREEDY, Node, OTHER, TOPIC};
use crate::grpc::harness::endpoint;
use crate::grpc::raw::{Sender, call_as, ended, framed};
use crate::kafka::harness::{Client as Kafka, text, until_some};
use crate::kafka::requests::fetch_request;

fn share_of(node: &Node, kind: Waiting) -> ByteBudget {
    node.fixture.server.budgets().share(Budget::WaitingRequests, Some(&kind.holder(GREEDY)))
}

fn fill(share: &ByteBudget) -> BytePermit {
    share.try_acquire(share.available()).unwrap()
}

async fn stream(node: &Node, path: &str, requests: &[impl Message]) -> (Sender, Response<Body>) {
    let channel = endpoint(&node.fixture.server).connect().await.unwrap();
    let (sender, answer) = call_as(&channel, path, Some(GREEDY));
    for request in requests {
        sender.send(framed(&request.encode_to_vec())).await.unwrap();
    }
    (sender, answer.await)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetch_waits_in_its_own_share_or_only_briefly() {
    let node = Node::start(&[]).await;
    let share = share_of(&node, Waiting::Fetches);
    let fetch = || fetch_request(TOPIC, 60_000, 1, &[(0, 0); 100]);
    let taken = fill(&share);
    let answered = move |mut client: Kafka| {
        until_some("the partition has a leader", || {
            (client.call(12, &fetch()).responses[0].partitions[0].error_code == 0).then_some(())
        });
        client
    };
    let mut client = node.kafka(GREEDY, answered).await;
    drop(taken);
    client.send(12, 1, &fetch());
    let frames = node.fixture.server.budgets().whole(Budget::KafkaRequests);
    until("the fetch holds only its own share", async || share.held() > 0 && frames.held() == 0).await;
    assert_eq!(node.kafka(OTHER, |mut client| client.produce(TOPIC, 0, compressed())).await.0, 0);
    until("the memory is returned", async || share.held() == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_requests_of_members_are_refused_while_their_share_is_full() {
    let node = Node::start(&[]).await;
    let _taken = fill(&share_of(&node, Waiting::Members));
    // The group has no name, so a request that is admitted gets that error at once.
    let admitted = ResponseError::InvalidGroupId;
    for (user, items, error) in
        [(GREEDY, 100, ResponseError::CoordinatorNotAvailable), (GREEDY, 1, admitted), (OTHER, 100, admitted)]
    {
        let protocols = vec![JoinGroupRequestProtocol::default().with_name(text("range")); items];
        let join = JoinGroupRequest::default().with_protocols(protocols);
        let sync = SyncGroupRequest::default().with_assignments(vec![SyncGroupRequestAssignment::default(); items]);
        let ask = move |mut client: Kafka| [client.call(5, &join).error_code, client.call(3, &sync).error_code];
        assert_eq!(node.kafka(user, ask).await, [error.code(); 2]);
    }
    let subscription = Some(v1::Subscription { topics: vec![TOPIC.into(); 100], patterns: Vec::new() });
    let open = v1::SessionOpen { group: "readers".into(), subscription, ..Default::default() };
    let open = v1::SessionRequest { kind: Some(v1::session_request::Kind::Open(open)) };
    let (_sender, answer) = stream(&node, methods::SESSION.path(), &[open]).await;
    let status = ended(answer).await;
    assert!(status.message().contains("requests to groups"), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outcomes_wait_for_memory_in_their_encoded_form() {
    use v1::work_request::Kind;
    let node = Node::start(&[]).await;
    let decoded = share_of(&node, Waiting::Outcomes);
    let encoded = share_of(&node, Waiting::EncodedOutcomes);
    let taken = fill(&decoded);
    let open = v1::WorkOpen { topic: TOPIC.into(), group: "workers".into(), ..Default::default() };
    let outcomes = vec![v1::Outcome { token: vec![0; 20].into(), kind: None }; 500];
    let requests =
        [Kind::Open(open), Kind::Settle(v1::SettleBatch { request: 1, outcomes }), Kind::Drain(v1::WorkDrain {})];
    let requests = requests.map(|kind| v1::WorkRequest { kind: Some(kind) });
    let (_sender, answer) = stream(&node, "/highwater.v1.QueueService/Work", &requests).await;
    until("the outcomes wait", async || encoded.held() > 0).await;
    drop(taken);
    assert_eq!(ended(answer).await.code(), tonic::Code::Ok);
    until("the memory is returned", async || decoded.held() + encoded.held() == 0).await;
}
