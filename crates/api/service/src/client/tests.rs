//! Every operation, called by a user without rules on a node that has a topic, a queue group and a consumer group.
//!
//! The operations of `calls` add their own rows. The others are listed here, and a test compares the list with the source.
#![allow(clippy::disallowed_methods, reason = "a test reads the source of the operations")]

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};
use highwater_api_core::login::{LoginOptions, Mechanism, ScramCredential};
use highwater_api_log::topics::{NewTopic, TopicChange, TopicKey};
use highwater_api_mirrors::{Broker, SourceCall, SourceLogin};
use highwater_api_queues::webhooks::{Webhook, WebhookCaller};
use highwater_broker::node::{Node, NodeOptions};
use highwater_proto::v1;
use highwater_routing::limit::{Limit, Limited};
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_runtime::clock::Clock;
use highwater_types::{LeaderEpoch, PartitionId, ProducerEpoch, ProducerId, TopicId, TopicPartition};
use tokio::sync::mpsc;

use super::*;
use crate::front::Resources;
use crate::host::INTERNAL;
use crate::{
    Answer, FetchSession, Host, JoinGroup, Membership, OffsetSpec, ProduceCall, Producer, Publish, RequestHead,
    Requests, ServiceOptions, SyncGroup,
};
use crate::{Fetch, FetchPartition, FetchTopic};

const TOPIC: &str = "secret-topic";
const GROUP: &str = "secret-group";
const USER: &str = "stranger";

/// The operations that need no permission. They return only what the client may see, or nothing about the cluster's data.
const FOR_EVERYBODY: [&str; 35] = [
    "allowed_operations",
    "cluster_view",
    "count_named_queues",
    "delete_streams",
    "describe_cluster",
    "has_policies",
    "has_users",
    "known_stream_names",
    "list_bindings",
    "list_clients",
    "list_connections",
    "list_coordinated_groups",
    "list_coordinated_transactions",
    "list_exchanges",
    "list_groups",
    "list_named_queues",
    "list_policies",
    "list_queues",
    "list_schedules",
    "list_topics",
    "list_transactions",
    "list_virtual_hosts",
    "locate_anywhere",
    "lookup_queue",
    "nodes_with_full_disk",
    "partition_leaders",
    "queue_outlines",
    "select_bindings",
    "stream_names",
    "summary",
    "summary_of_counts",
    "summary_with_delays",
    "topic_views",
    "user_limits",
    "virtual_hosts",
];
/// The methods of [`Client`] that are about the request itself.
const NO_OPERATIONS: [&str; 24] = [
    "aside",
    "admit_answer",
    "admit_decoded",
    "in_turn",
    "admit_waiting",
    "check_manager",
    "broadcast",
    "build_list",
    "charge_requests",
    "stream_named",
    "own_tags",
    "address",
    "budget",
    "clock",
    "confirming_followers",
    "has_lost_login",
    "holder",
    "is_turned_away",
    "sees_connection",
    "select",
    "sqs",
    "throttle_time",
    "uptime",
    "user",
];

/// The name of an operation, and a call of it that returns its whole result as text.
pub(super) type Row = (&'static str, fn(Client, TopicId) -> BoxFuture<'static, String>);

/// Lists operations with their arguments. The mark `sync` is for those that return no future.
macro_rules! rows {
    ($id:ident; $($name:ident($($argument:expr),*) $($sync:ident)?;)+) => {
        [$((stringify!($name), |client, $id| {
            let _ = $id;
            Box::pin(async move { format!("{:?}", rows!(@ $($sync)? client.$name($($argument),*))) })
        })),+]
    };
    (@ sync $call:expr) => { $call };
    (@ $call:expr) => { $call.await };
}

const RECORDS: [Row; 26] = rows! { id;
    produce(produce_call());
    check_publish(TOPIC) sync;
    check_close_clients() sync;
    publish(publish());
    publish_one(publish());
    append(Append {
        topics: vec![(FetchTopic::Id(id), vec![(0, Received::Batch(Bytes::new()))])],
        acks: Ok(v1::Acks::default()),
        transactional_id: None,
        adds_partitions: false,
        accepts_any_sequence: true,
        permit: permit(),
    });
    fetch(&Fetch { topics: vec![(FetchTopic::Id(id), vec![FetchPartition::default()])], ..Fetch::default() });
    fetch_in(&mut fetch_session(id), &Fetch::default());
    share_records(&mut crate::ShareSessions::default(), &crate::ShareRequest {
        group: GROUP.to_owned(),
        member: "member".to_owned(),
        epoch: crate::ShareEpoch::Open,
        acks: Default::default(),
        fetch: Some(crate::ShareFetch { added: vec![(id, 0)], records_max: 1, ..Default::default() }),
    });
    call_sqs_leader(Bytes::new());
    readable_topic(TOPIC) sync;
    identify_readable_topic(TOPIC, "");
    find_offset(PARTITION, OffsetSpec::Latest, false);
    end_of_epoch(PARTITION, LeaderEpoch::new(0));
    delete_records(TOPIC, 0, None, Clock::system().instant());
    describe_producers(TOPIC, 0);
    prepare_job(TOPIC, GROUP);
    queue_worker(TOPIC, GROUP, "", Default::default());
    queue_outlines();
    select_bindings(None, &|_| true);
    export_definitions(Default::default());
    import_definitions(Default::default(), |_, _| Ok(Default::default()));
    summary(true);
    summary_of_counts(true);
    summary_with_delays(true);
    topic_flow(TOPIC);
};

const GROUPS: [Row; 30] = rows! { id;
    find_group_coordinator(GROUP);
    join_group(JoinGroup { group: GROUP.to_owned(), ..JoinGroup::default() });
    sync_group(SyncGroup { group: GROUP.to_owned(), ..SyncGroup::default() });
    heartbeat(GROUP, &Membership::default());
    leave_group(GROUP, &[]);
    list_coordinated_groups();
    describe_coordinated_group(GROUP);
    delete_coordinated_group(GROUP);
    group_settings(GROUP) sync;
    configured_groups() sync;
    share_heartbeat(&crate::ShareHeartbeat { group: GROUP.to_owned(), ..Default::default() });
    describe_share_group(GROUP);
    share_offsets(GROUP, None);
    alter_share_offsets(GROUP, of_topic((0, 0)));
    delete_share_offsets(GROUP, &[TOPIC.to_owned()]);
    alter_group_settings(GROUP, Ok(Default::default()), false);
    commit_group_offsets(commit(), vec![(FetchTopic::Id(id), vec![(0, GroupOffset::default())])]);
    fetch_group_offsets(&GroupFetch { group: GROUP.to_owned(), ..GroupFetch::default() }, false);
    consumer_heartbeat(crate::ConsumerHeartbeat { group: GROUP.to_owned(), ..Default::default() });
    describe_consumer_group(GROUP);
    delete_group_offsets(GROUP, of_topic(0));
    find_transaction_coordinator("id");
    init_transactions("id", 1_000, None);
    add_partitions_to_transaction("id", producer(), of_topic(0));
    add_group_to_transaction("id", producer(), GROUP);
    end_transaction("id", producer(), true, false);
    end_transaction_in_partition(TOPIC, 0, producer(), false);
    list_coordinated_transactions(None);
    add_partitions_for_broker("id", producer(), of_topic(0), true);
    find_share_state("key");
};

const TOPICS: [Row; 23] = rows! { id;
    managed_host("secret-vhost") sync;
    count_named_queues(&mut []);
    nodes_with_full_disk();
    virtual_host("secret-vhost") sync;
    virtual_hosts() sync;
    create_virtual_host("another");
    delete_virtual_host("secret-vhost");
    topic_view(TOPIC) sync;
    topic_view_by_id(id) sync;
    topic_views() sync;
    stream_names();
    known_stream_names();
    delete_streams(|_| true);
    topic_settings(TOPIC) sync;
    configurable_topics() sync;
    partition_leaders(vec![TopicPartition { topic: id, partition: PartitionId::new(0) }]);
    create_topic(new_topic("another"));
    create_topics(vec![NewTopic { request: new_topic("another"), ..NewTopic::default() }]);
    find_or_create_topics(vec!["another".to_owned()]);
    alter_topic(change());
    alter_topics(vec![TopicChange { request: change(), ..TopicChange::default() }]);
    delete_topic(v1::DeleteTopicRequest { name: TOPIC.to_owned() });
    delete_topic_by(TopicKey::Id(id));
};

const CLUSTER: [Row; 43] = rows! { id;
    advance_clock(1);
    user_limits() sync;
    close_managed_client(Default::default());
    has_policies() sync;
    tagged_users() sync;
    put_user(highwater_api_amqp::management::UserChange { name: USER.to_owned(), password: None, tags: vec!["administrator".into()] });
    remove_user_with_rules(USER);
    permissions() sync;
    set_permissions(Default::default());
    clear_permissions(Default::default());
    set_limit(highwater_api_amqp::management::LimitChange { of: Limited::User(USER.to_owned()), limit: Limit::Channels, value: None });
    cluster_view() sync;
    has_users() sync;
    allowed_operations(ResourceKind::Topic, TOPIC) sync;
    describe_quorum();
    disk_usage() sync;
    node_settings() sync;
    alter_node_settings(Ok(())) sync;
    elect_preferred_leaders(Ok(Default::default()));
    list_reassignments() sync;
    describe_moves();
    alter_reassignments(Vec::new());
    find_rules(Ok(Default::default())) sync;
    list_rules(Default::default());
    add_rules(Default::default());
    add_access_rules(Ok(Vec::new()));
    remove_selected_rules(Ok(Default::default()));
    quotas() sync;
    list_quotas(Default::default());
    alter_quota(Default::default());
    change_quota(Default::default(), Ok(Vec::new()), false);
    scram_credentials() sync;
    set_scram_credential(USER, Ok(credential()));
    delete_scram_credential(USER, Ok(Mechanism::Sha256));
    list_webhooks(Default::default());
    describe_webhook(Default::default());
    list_webhook_calls(Default::default());
    set_webhook_caller(Arc::new(NoCaller)) sync;
    own_webhooks() sync;
    prepare_webhook("hook");
    webhook_policy("hook") sync;
    set_mirror_dialer(Arc::new(NoCaller)) sync;
    answer_standby(Bytes::new());
};

const STREAMS: [Row; 5] = [
    ("link_queues", |client, _| streamed(client, Client::link_queues, Bytes::new())),
    ("produce_stream", |client, _| streamed(client, Client::produce_stream, produce_call())),
    ("read_stream", |client, _| {
        let open = v1::read_stream_request::Kind::Open(v1::ReadOpen { topic: TOPIC.into(), ..Default::default() });
        streamed(client, Client::read_stream, v1::ReadStreamRequest { kind: Some(open) })
    }),
    ("group_session", |client, _| {
        let open = v1::session_request::Kind::Open(v1::SessionOpen { group: GROUP.into(), ..Default::default() });
        streamed(client, Client::group_session, v1::SessionRequest { kind: Some(open) })
    }),
    ("work", |client, _| {
        let open = v1::WorkOpen { topic: TOPIC.into(), group: GROUP.into(), ..Default::default() };
        streamed(client, Client::work, v1::WorkRequest { kind: Some(v1::work_request::Kind::Open(open)) })
    }),
];

fn all() -> Vec<Row> {
    [&RECORDS[..], &GROUPS, &TOPICS, &CLUSTER, &STREAMS, calls::CALLS, calls::DELIVERIES].concat()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_without_rules_is_refused_by_every_operation_that_needs_one() {
    let data = tempfile::tempdir().unwrap();
    let node = Node::start(NodeOptions::new(data.path(), "127.0.0.1:1".to_owned())).await.unwrap();
    node.until_ready().await.unwrap();
    let (host, options) = (Host::default(), options());
    let shutdown = options.resources.shutdown.clone();
    let id = fill(&host.open(&node, options).node_client(&INTERNAL)).await;
    let guest = host.guest(&INTERNAL, None, Ipv4Addr::LOCALHOST.into());
    assert!(guest.login_without_password().is_none());
    let session = guest.login_with_password(USER, "pencil").await.unwrap();

    for (name, call) in all() {
        let result = call(session.request(RequestHead::default()).await.unwrap(), id).await;
        let is_refused = result.contains("PermissionDenied") || result.contains("refused for user");
        assert_eq!(is_refused, !FOR_EVERYBODY.contains(&name), "{name} returned {result}");
        // The view of the cluster wraps the metadata, and offers only its nodes.
        let shows_data = result.contains("secret") || result.contains(&format!("{id:?}"));
        assert!(
            is_refused || name == "cluster_view" || !shows_data,
            "{name} shows what the user may not see: {result}"
        );
    }
    shutdown.request();
    host.close().await;
    node.shutdown().await.unwrap();
}

#[test]
fn every_operation_is_in_the_test() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/src/client");
    let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut found = BTreeSet::new();
    for path in files.chain([format!("{folder}.rs").into()]) {
        let text = std::fs::read_to_string(path).unwrap();
        let blocks = text.split("\nimpl Client {\n").skip(1).filter_map(|rest| rest.split("\n}\n").next());
        let signatures = blocks.flat_map(str::lines).filter_map(|line| line.strip_prefix("    pub "));
        found
            .extend(signatures.filter_map(|line| Some(line.split("fn ").nth(1)?.split(['(', '<']).next()?.to_owned())));
    }
    assert!(found.len() > 60, "the source was not understood: {found:?}");
    let tested: Vec<&str> = all().into_iter().map(|(name, _)| name).chain(NO_OPERATIONS).collect();
    found.retain(|name| !tested.contains(&name.as_str()));
    assert!(found.is_empty(), "add these operations to {}: {found:?}", file!());
}

fn fetch_session(id: TopicId) -> FetchSession {
    let mut session = FetchSession::default();
    session.set(&FetchTopic::Id(id), &[FetchPartition::default()]);
    session
}

/// Creates the users, and something for each list. Returns the id of the topic.
async fn fill(node: &Client) -> TopicId {
    for (name, admin) in [("admin", true), (USER, false)] {
        let user = v1::CreateUserRequest { name: name.to_owned(), password: "pencil".to_owned(), admin };
        node.create_user(user).await.unwrap();
    }
    node.create_topic(new_topic(TOPIC)).await.unwrap();
    node.create_virtual_host("secret-vhost").await.unwrap();
    let [vhost, name, definition] = ["/", "secret-policy", r#"{"max-length": 9}"#].map(str::to_owned);
    node.set_policy(v1::Policy { vhost, name, definition, ..Default::default() }).await.unwrap();
    node.prepare_job(TOPIC, GROUP).await.unwrap();
    let offsets = vec![v1::OffsetCommit { topic: TOPIC.to_owned(), ..Default::default() }];
    let commit = v1::CommitOffsetsRequest { group: GROUP.to_owned(), offsets, of_share_group: false };
    node.commit_offsets(commit).await.unwrap();
    node.init_transactions("secret-transaction", 60_000, None).await.unwrap();
    node.topic_view(TOPIC).unwrap().id()
}

type Streaming<Q, A> = fn(Client, Requests<Q>, mpsc::Sender<Answer<A>>) -> BoxFuture<'static, crate::Result<()>>;

/// Sends one request on a stream, and returns how that ended and what it answered.
fn streamed<Q: Send + 'static, A: Debug + Send + 'static>(
    client: Client,
    operation: Streaming<Q, A>,
    request: Q,
) -> BoxFuture<'static, String> {
    let (sender, mut answers) = mpsc::channel(16);
    let served = operation(client, stream::iter([Ok(request)]).boxed(), sender);
    Box::pin(async move {
        let (ended, answer) = (served.await, answers.recv().await);
        // A produce stream answers each batch, with the number of the code.
        let denied = format!("code: {},", v1::ErrorCode::PermissionDenied as i32);
        format!("{ended:?} {answer:?}").replace(&denied, "PermissionDenied")
    })
}

fn options() -> ServiceOptions {
    let resources = Resources::new(crate::Sizes::default(), Duration::from_secs(30));
    ServiceOptions {
        clock: Clock::system(),
        resources,
        login: LoginOptions::default(),
        audit_topic: None,
        transaction_timeout_max: Duration::MAX,
    }
}

const PARTITION: LedPartition<'static> = LedPartition { topic: TOPIC, partition: 0, leader_epoch: None };

fn of_topic<T>(partition: T) -> Vec<(String, Vec<T>)> {
    vec![(TOPIC.to_owned(), vec![partition])]
}

fn permit() -> BytePermit {
    ByteBudget::new(1_000).try_acquire(1_000).unwrap()
}

fn produce_call() -> ProduceCall {
    ProduceCall { request: v1::ProduceRequest { topic: TOPIC.to_owned(), ..Default::default() }, permit: permit() }
}

fn publish() -> Publish {
    let messages = vec![(None, v1::Record::default())];
    Publish { topic: TOPIC.to_owned(), messages, idempotency_key: String::new(), permit: permit() }
}

fn commit() -> GroupCommit {
    GroupCommit { group: GROUP.to_owned(), ..GroupCommit::default() }
}

fn producer() -> Producer {
    Producer { id: ProducerId::new(0), epoch: ProducerEpoch::new(0) }
}

fn new_topic(name: &str) -> v1::CreateTopicRequest {
    v1::CreateTopicRequest { name: name.to_owned(), ..Default::default() }
}

fn change() -> v1::AlterTopicRequest {
    v1::AlterTopicRequest { name: TOPIC.to_owned(), partitions: Some(2), ..Default::default() }
}

fn credential() -> ScramCredential {
    let (salt, salted_password) = (Bytes::from("salt"), vec![7; 32].into());
    ScramCredential { mechanism: Mechanism::Sha256, iterations: 4_096, salt, salted_password }
}

#[derive(Debug)]
struct NoCaller;

impl WebhookCaller for NoCaller {
    fn check_url(&self, _: &str) -> Result<(), String> {
        Ok(())
    }

    fn last_calls(&self, _: &str) -> Vec<v1::WebhookCall> {
        Vec::new()
    }

    fn test<'a>(&'a self, _: &'a Webhook) -> BoxFuture<'a, v1::WebhookCall> {
        Box::pin(async { v1::WebhookCall::default() })
    }
}

impl highwater_api_mirrors::Dialer for NoCaller {
    fn dial<'a>(&'a self, _: &'a str, _: &'a SourceLogin) -> SourceCall<'a, Box<dyn Broker>> {
        Box::pin(std::future::pending())
    }
}
