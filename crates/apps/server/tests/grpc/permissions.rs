//! Every call of `highwater.v1` by every kind of user. The calls are those of the compiled schema, so a new one is tested
//! as soon as it exists.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_client::{
    AccessRule, Client, ErrorCode, MessageOutcome, NewTopic, Operation, Record, ResourceKind, Settled, TransactionError,
};
use highwater_proto::v1;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_types::field_descriptor_proto::Type;
use prost_types::{DescriptorProto, FileDescriptorSet};
use tonic::Code;

use super::harness::Fixture;
use super::raw::{call_as, ended, first_bytes, framed};
use crate::users::{self, GROUP, TOPIC, USERS};

/// The calls for every user: what they list is only what the user may see.
const FOR_EVERYBODY: [&str; 12] = [
    "AdminService/ListTransactions",
    "AdminService/DescribeCluster",
    "AdminService/ListTopics",
    "GroupService/ListGroups",
    "OperatorService/LookupQueue",
    "OperatorService/LocateAnywhere",
    "RoutingService/ListVirtualHosts",
    "RoutingService/ListPolicies",
    "RoutingService/ListExchanges",
    "RoutingService/ListBindings",
    "RoutingService/ListNamedQueues",
    "RoutingService/ListConnections",
];
/// The calls that no rule allows.
const FOR_ADMINISTRATORS: [&str; 3] =
    ["MirrorService/CreateMirror", "MirrorService/UpdateMirror", "MirrorService/DeleteMirror"];
/// It answers each batch, and goes on.
const PRODUCE_STREAM: &str = "ProduceService/ProduceStream";
/// A stream that was allowed does not end.
const ALLOWED_WAIT: Duration = Duration::from_millis(300);
/// A refusal has to come, also on a busy machine.
const REFUSAL_WAIT: Duration = Duration::from_secs(30);

/// Returns a message that names the topic and the group wherever it can.
fn filled(schema: &BTreeMap<String, DescriptorProto>, message: &str, depth: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    for field in &schema[message].field {
        let content = match (field.r#type(), field.name()) {
            (Type::String, "topic" | "topics" | "name" | "exchange" | "source" | "destination") => {
                TOPIC.as_bytes().to_vec()
            }
            (Type::String, "vhost") => b"/".to_vec(),
            (Type::String, "kind" | "destination_kind") => b"topic".to_vec(),
            (Type::String, "group" | "transactional_id") => GROUP.as_bytes().to_vec(),
            // Of the kinds of a stream's requests, the first opens the stream.
            (Type::Message, _) if depth < 3 && (field.oneof_index.is_none() || field.number() == 1) => {
                filled(schema, field.type_name(), depth + 1)
            }
            _ => continue,
        };
        encode_key(u32::try_from(field.number()).unwrap(), WireType::LengthDelimited, &mut bytes);
        encode_varint(content.len() as u64, &mut bytes);
        bytes.extend(content);
    }
    bytes
}

/// Returns the name and a request of every call.
fn calls() -> Vec<(String, Vec<u8>)> {
    let files = FileDescriptorSet::decode(highwater_proto::FILE_DESCRIPTOR_SET).unwrap().file;
    let files: Vec<_> = files.into_iter().filter(|file| file.package() == "highwater.v1").collect();
    let messages = files.iter().flat_map(|file| &file.message_type);
    // Maps are messages inside of others; no request needs a value in one.
    let nested = messages.clone().flat_map(|outer| {
        outer.nested_type.iter().map(move |inner| (format!(".highwater.v1.{}.{}", outer.name(), inner.name()), inner))
    });
    let outer = messages.clone().map(|message| (format!(".highwater.v1.{}", message.name()), message));
    let schema: BTreeMap<String, DescriptorProto> =
        outer.chain(nested).map(|(name, message)| (name, message.clone())).collect();
    let services = files.iter().flat_map(|file| &file.service);
    let methods = services.flat_map(|service| service.method.iter().map(move |method| (service, method)));
    let call = |(service, method): (&prost_types::ServiceDescriptorProto, &prost_types::MethodDescriptorProto)| {
        (format!("{}/{}", service.name(), method.name()), filled(&schema, method.input_type(), 0))
    };
    methods.map(call).collect()
}

/// Returns the code of a call; `None` if it is a stream that goes on.
async fn code(fixture: &Fixture, call: &str, request: &[u8], user: Option<&str>, wait: Duration) -> Option<Code> {
    let (sender, response) = call_as(&fixture.channel, &format!("/highwater.v1.{call}"), user);
    let answered = async {
        sender.send(framed(request)).await.unwrap();
        let response = response.await;
        if call != PRODUCE_STREAM || user.is_none() {
            return ended(response).await.code();
        }
        let answer = v1::ProduceResponse::decode(first_bytes(response).await.slice(5..)).unwrap();
        match answer.result {
            Some(v1::produce_response::Result::Error(error)) if error.code() == v1::ErrorCode::PermissionDenied => {
                Code::PermissionDenied
            }
            _ => Code::Ok,
        }
    };
    tokio::time::timeout(wait, answered).await.ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_call_needs_a_permission_unless_it_is_for_everybody() {
    let fixture = Fixture::new().await;
    let of_exchange = AccessRule::allow("allowed", Operation::All, ResourceKind::Topic, &format!("{TOPIC}:exchange"));
    // A policy can concern every name of its virtual host.
    let of_policies =
        ["allowed", "prefix"].map(|user| AccessRule::allow(user, Operation::AlterConfigs, ResourceKind::Topic, "/*"));
    let rules = [of_exchange].into_iter().chain(of_policies).collect();
    users::create(fixture.server.address()).await.add_rules(rules).await.unwrap();
    let calls = calls();
    assert!(calls.len() > 40 && FOR_EVERYBODY.iter().all(|name| calls.iter().any(|(call, _)| call == name)));
    for (call, request) in &calls {
        assert_eq!(
            code(&fixture, call, request, None, REFUSAL_WAIT).await,
            Some(Code::Unauthenticated),
            "{call} by nobody"
        );
        for (user, is_allowed) in USERS {
            let is_allowed = is_allowed && (user == "admin" || !FOR_ADMINISTRATORS.contains(&call.as_str()));
            let may_call = is_allowed || FOR_EVERYBODY.contains(&call.as_str());
            let wait = if may_call { ALLOWED_WAIT } else { REFUSAL_WAIT };
            let found = code(&fixture, call, request, Some(user), wait).await;
            assert_eq!(found == Some(Code::PermissionDenied), !may_call, "{call} by '{user}': {found:?}");
            assert_ne!(found, Some(Code::Unauthenticated), "{call} by '{user}'");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_user_may_not_see_does_not_show_that_it_exists() {
    let fixture = Fixture::new().await;
    users::create(fixture.server.address()).await;
    let describe = |name: &str| v1::DescribeTopicRequest { name: name.to_owned() }.encode_to_vec();
    let mut answers = Vec::new();
    for topic in [TOPIC, "absent"] {
        let (sender, response) = call_as(&fixture.channel, "/highwater.v1.AdminService/DescribeTopic", Some("no-rule"));
        sender.send(framed(&describe(topic))).await.unwrap();
        answers.push(ended(response.await).await.message().replace(topic, "…"));
    }
    assert_eq!(answers[0], answers[1]);
    assert_eq!(answers[0], "user 'no-rule' has no permission 'describe' for topic '…'");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ack_publishes_only_where_its_worker_may_write() {
    let fixture = Fixture::new().await;
    let admin = users::create(fixture.server.address()).await;
    admin.create_topic(NewTopic::new("secret")).await.unwrap();
    let client =
        Client::builder().server(fixture.server.address().to_string()).login("allowed", "allowed").build().unwrap();
    client.producer().build().send_and_wait(TOPIC, Record::new("tea")).await.unwrap();
    let queue = client.queue(TOPIC, GROUP);
    let message = queue.receive(1, Duration::from_secs(20)).await.unwrap().remove(0);
    for (topic, due) in [("secret", Err(ErrorCode::PermissionDenied)), (TOPIC, Ok(Settled::Acked))] {
        let outcome = message.settle(MessageOutcome::ack_and_publish(topic, [Record::new("result")]));
        assert_eq!(queue.settle([outcome]).await.unwrap().remove(0).map_err(|error| error.code), due);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_ends_with_the_refusal_of_a_later_request() {
    use v1::session_request::Kind;

    let fixture = Fixture::new().await;
    users::create(fixture.server.address()).await;
    let subscription = |topic: &str| v1::Subscription { topics: vec![topic.to_owned()], patterns: Vec::new() };
    let open =
        v1::SessionOpen { group: GROUP.to_owned(), subscription: Some(subscription(TOPIC)), ..Default::default() };
    let session = [Kind::Open(open), Kind::Subscribe(subscription("payroll"))];
    let session = session.map(|kind| v1::SessionRequest { kind: Some(kind) }.encode_to_vec());
    let open = v1::WorkOpen { topic: TOPIC.to_owned(), group: GROUP.to_owned(), ..Default::default() };
    let work = [Some(v1::work_request::Kind::Open(open)), None].map(|kind| v1::WorkRequest { kind }.encode_to_vec());
    let streams =
        [("GroupService/Session", session, Code::PermissionDenied), ("QueueService/Work", work, Code::InvalidArgument)];
    for (name, requests, code) in streams {
        let (sender, response) = call_as(&fixture.channel, &format!("/highwater.v1.{name}"), Some("allowed"));
        for request in requests {
            sender.send(framed(&request)).await.unwrap();
        }
        let status = ended(response.await).await;
        assert_eq!(status.code(), code, "{name}: {status:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_does_not_fail_for_a_topic_that_the_user_may_not_see() {
    let fixture = Fixture::new().await;
    users::create(fixture.server.address()).await;
    let (sender, response) = call_as(&fixture.channel, "/highwater.v1.QueueService/ListQueues", Some("no-rule"));
    let request = v1::ListQueuesRequest { topic: String::new(), partition: Some(99), ..Default::default() };
    sender.send(framed(&request.encode_to_vec())).await.unwrap();
    let status = ended(response.await).await;
    assert_eq!(status.code(), Code::Ok, "{status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_without_rules_cannot_fence_a_transactional_producer() {
    let fixture = Fixture::new().await;
    users::create(fixture.server.address()).await;
    let start = async |user: &str| {
        let client = Client::builder().server(fixture.server.address().to_string()).login(user, user).build().unwrap();
        client.producer().transactional(GROUP).build().await
    };
    let mut producer = start("allowed").await.unwrap();
    let mut transaction = producer.begin().await.unwrap();
    transaction.send(TOPIC, Record::new("tea")).await.unwrap();
    let Err(TransactionError::Request(refusal)) = start("no-rule").await else { panic!("the user was not refused") };
    assert_eq!(refusal.code(), Some(ErrorCode::PermissionDenied));
    transaction.commit().await.unwrap();
}
