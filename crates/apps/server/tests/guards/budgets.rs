//! One user fills each budget in each way, and another one goes on working on all fronts.

use std::process::Command;
use std::time::Duration;

use highwater_amqp_wire::Method;
use highwater_client::AccessKeyCredentials;
use highwater_routing::table::{Table, Value};
use highwater_runtime::admission::Holder;
use highwater_service::Budget;
use highwater_tests::wait::until;
use highwater_types::batch::Compression;
use serde_json::json;
use tokio::time::timeout;

use super::fills::{Fill, Held, MIB, ack_and_publish, compressed, consume_stream};
use super::harness::{ELSEWHERE, GREEDY, JOBS, Node, OTHER, STREAM, TOPIC, declare_exclusive, sqs};
use crate::amqp::harness::{TIMEOUT, encoded, get};
use crate::batches::batch_with;
use crate::kafka::requests::fetch_request;
use crate::kafka::share_records::consumer::Consumer;

const PUBLISH: &str = "/v1/topics/team.orders/messages";
const SMALL_NODE: [(&str, &str); 4] = [
    ("limits.memory_bytes", "96MiB"),
    ("limits.connections", "200"),
    ("limits.message_timeout", "10m"),
    ("auth.audit_topic", "audit"),
];
/// By how much the peak of memory may grow, including that of the clients.
const GROWTH_MAX: usize = 256 * MIB;
/// How long a fill may take to show in its budget, and how many may fail to.
const GROWTH_WAIT: Duration = Duration::from_secs(2);
const STALLS_MAX: usize = 30;

/// How a budget is filled.
struct Case {
    fills: &'static [Fill],
    /// The part of the share that is left to the fills. The test takes the rest itself, where that would be slow.
    left: usize,
    holder: Holder,
    place: Place,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    OneNode,
    /// One holder may use the whole budget, so others work as soon as its turn is over.
    OneNodeInTurns,
    ThreeNodes,
}

/// Has no default, so that a new budget does not compile without a case.
fn case_of(budget: Budget, keys: &[String]) -> Case {
    use Fill::*;
    const ALL: usize = usize::MAX;
    let (user, address) = (Holder::User(GREEDY.into()), Holder::at(ELSEWHERE));
    let (fills, left, holder): (&[Fill], _, _) = match budget {
        Budget::ProduceRequests => {
            const STREAM: &str = "/highwater.v1.ProduceService/ProduceStream";
            (&[HttpBody(PUBLISH, 4 * MIB), GrpcMessage(STREAM, 4 * MIB), KafkaRequest(0, 4 * MIB)], ALL, user)
        }
        // `tests/guards/test_stored_fanout.py` fills it.
        Budget::MessageCopies => (&[], 0, user),
        Budget::Answers => (&[UnreadAnswers], 5 * MIB / 2, user),
        Budget::FetchedAnswers => (&[WaitingWorker, LongPoll], 0, user),
        Budget::ForwardedAnswers => (&[RemoteRead, RemoteReadStream], 0, user),
        Budget::QueueWindows | Budget::UnsentMessages => (&[DeafConsumer], 6 * MIB, user),
        Budget::StreamRecords => (&[CompressedStreamConsumer], 0, user),
        Budget::StreamBatches => (&[StreamConsumer], 0, user),
        Budget::GrpcRequests => (&[GrpcMessage("/highwater.v1.ReadService/Read", MIB / 4)], 2 * MIB, user),
        Budget::HttpRequests => (&[HttpBody("/v1/topics", MIB / 5)], ALL, user),
        Budget::KafkaRequests => (&[KafkaRequest(3, 2 * MIB)], ALL, user),
        Budget::DecodedRequests => (&[DenseJson], 0, user),
        // `waiting` fills it.
        Budget::WaitingRequests => (&[], 0, user),
        Budget::SignedBodies => (&[SqsBody(Some(2))], ALL, address),
        Budget::BodiesOfKey => (&[SqsBody(Some(1))], ALL, address.part(&keys[0])),
        Budget::StrangersBodies => (&[SqsBody(None)], ALL, address),
        Budget::WaitingCommands => (&[Channel], 0, user),
        Budget::PartialMessages => (&[PartialMessage], ALL, user),
        Budget::LargeMessages | Budget::Overdrafts => (&[LargeMessage], ALL, user),
        Budget::MessagesInMemory => (&[QueuedMessage(4 * MIB), UncommittedMessage(4 * MIB)], 20 * MIB, user),
        // It has no shares, because its slowest subscribers give way. `tests/redis_clients/test_limits.py` fills it.
        Budget::BroadcastMessages => (&[], 0, user),
        Budget::Channels => (&[Channel], 2_000, user),
        Budget::FrontConnections => (&[HttpConnection], ALL, user.part("http")),
        Budget::NodeConnections => (&[AmqpConnection, HttpConnection], 5, user),
        // It needs a full disk, so `conformance::blocked_publishers` fills it.
        Budget::AbandonedConnections => (&[], 0, user),
        Budget::ReceiveWindows => (&[IdleGrpcConnection], ALL, address),
        Budget::PasswordChecks => (&[WrongPassword], 0, address),
        Budget::Decompressions => (&[CompressedBatch], 0, user),
        Budget::Searches => (&[Search], 0, user),
        // `matching` fills it.
        Budget::Matching => (&[], 0, user),
        Budget::WatchedPartitions => (&[WaitingWorker, LongPoll], 0, user),
        Budget::ForwardedCalls => (&[RemoteReadStream], 3, user),
        Budget::FetchSessions | Budget::FetchPartitions => (&[FetchSession], 0, user),
        Budget::ShareSessions | Budget::SharePartitions => (&[ShareSession], 0, user),
        Budget::AckTransactions => (&[AckAndPublish], 0, user),
        Budget::AuditEvents => (&[DeniedRequest], 0, user),
    };
    let place = match budget {
        Budget::PasswordChecks | Budget::Decompressions | Budget::Searches => Place::OneNodeInTurns,
        Budget::FetchedAnswers
        | Budget::ForwardedAnswers
        | Budget::StreamBatches
        | Budget::ForwardedCalls
        | Budget::WatchedPartitions => Place::ThreeNodes,
        _ => Place::OneNode,
    };
    Case { fills, left, holder, place }
}

/// Fills the budgets of some places, one after the other.
async fn fill_budgets(node: &Node, places: &[Place], work: impl AsyncFn()) {
    let mut keys = Vec::new();
    for name in ["first", "second"] {
        keys.push(node.admin.create_access_key(name, GREEDY, None).await.unwrap().id);
    }
    work().await;
    for (budget, case) in Budget::ALL.map(|budget| (budget, case_of(budget, &keys))) {
        let share = node.fixture.server.budgets().share(budget, Some(&case.holder));
        for fill in case.fills.iter().filter(|_| places.contains(&case.place)) {
            let what = format!("{} by {fill:?}", budget.name());
            // Only a connection that finds the large messages full needs an overdraft.
            let large = node.fixture.server.budgets().whole(Budget::LargeMessages);
            until(&format!("nothing is held before {what}"), async || share.held() + large.held() == 0).await;
            let mut taken = share.acquire(share.total().saturating_sub(case.left)).await.ok();
            let (mut held, held_back) = (Held { keys: keys.clone(), ..Held::default() }, share.held_back());
            let is_full = || share.held_back() > held_back;
            let mut stalls = 0;
            while !is_full() {
                let before = share.held();
                let large_before = large.held();
                fill.take(node, &mut held).await;
                let has_more = || share.held() > before || large.held() > large_before;
                // This only paces the fills. An earlier call may end meanwhile, so that the sum does not grow.
                let grown = timeout(GROWTH_WAIT, until(&what, async || is_full() || has_more())).await;
                stalls += usize::from(grown.is_err());
                assert!(stalls < STALLS_MAX, "the user gets no more than {} of {what}", share.held());
            }
            taken.take_if(|_| case.place == Place::OneNodeInTurns);
            let worked = timeout(TIMEOUT, work()).await;
            assert!(worked.is_ok(), "the other user is held up by {what}");
        }
    }
}

/// Uses every budget of a single node as the other user, on new connections.
async fn work_on_all_fronts(node: &Node, key: &AccessKeyCredentials) {
    let (http, large) = (node.http(OTHER), "x".repeat(40_000));
    http.post(PUBLISH, json!(large)).await.is(201);
    http.post("/v1/topics", json!({"name": TOPIC})).await.is(409);
    http.get(&format!("/v1/topics/{TOPIC}/0/messages?from=0&max=1")).await.is(200);
    assert_eq!(http.get(&format!("/console/messages?topic={JOBS}")).await.status, 200);
    sqs(&http, "SendMessage", &json!({"QueueUrl": JOBS, "MessageBody": large})).await.is(200);
    node.send_signed(key, &large).await.is(200);
    sqs(&http, "PurgeQueue", &json!({"QueueUrl": JOBS})).await.is(200);
    ack_and_publish(node.grpc(OTHER).await, OTHER).await;

    let mut amqp = node.amqp(OTHER).await;
    let queue = declare_exclusive(&mut amqp).await;
    amqp.call(Method::TxSelect).await;
    amqp.begin_message(&queue, 2 * MIB as u64, 16).await;
    assert_eq!(amqp.call(Method::TxCommit).await, Method::TxCommitOk);
    amqp.send(get(&queue)).await;
    assert_eq!(amqp.message().await.len(), 2 * MIB);

    let mut redis = node.redis(OTHER).await;
    redis.call(&["XADD", "team.events", "*", "value", &large]).await.unwrap().text();
    assert_eq!(redis.call(&["XREVRANGE", "team.events", "+", "-", "COUNT", "1"]).await.unwrap().items().len(), 1);
    redis.call(&["PUBLISH", "team.news", &large]).await.unwrap().number();

    let topic = node.topic_id;
    let over_kafka = move |mut client: crate::kafka::harness::Client| {
        assert_eq!(client.produce(TOPIC, 0, compressed()).0, 0);
        assert_ne!(client.call(12, &fetch_request(TOPIC, 0, 1, &[(0, 0)]).with_session_epoch(0)).session_id, 0);
        assert_eq!(Consumer::new(client, "other", topic, 1).fetch().error_code, 0);
    };
    node.kafka(OTHER, over_kafka).await;
}

/// Runs a test in a process of its own, and checks by how much the peak of its memory grows after the start of the node.
fn with_little_memory(name: &str, test: impl AsyncFnOnce(&Node)) {
    const INSIDE: &str = "HIGHWATER_TEST_IS_ALONE";
    if std::env::var_os(INSIDE).is_none() {
        let (program, name) = (std::env::current_exe().unwrap(), format!("guards::budgets::{name}"));
        let output = Command::new(program).args(["--exact", &name]).env(INSIDE, "1").output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        return assert!(output.status.success() && text.contains("1 passed"), "{text}");
    }
    let peak = || {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        line.trim_end_matches("kB").trim().parse::<usize>().unwrap() << 10
    };
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap().block_on(async {
        let node = Node::start(&SMALL_NODE).await;
        let before = peak();
        test(&node).await;
        assert!(peak() - before < GROWTH_MAX, "the peak of memory has grown by {} MiB", (peak() - before) / MIB);
    });
}

#[test]
fn one_user_fills_each_budget_of_a_node_while_another_works() {
    with_little_memory("one_user_fills_each_budget_of_a_node_while_another_works", async |node| {
        node.http(OTHER).post(PUBLISH, json!("x".repeat(1_000_000))).await.is(201);
        let key = node.admin.create_access_key(OTHER, OTHER, None).await.unwrap();
        fill_budgets(node, &[Place::OneNode, Place::OneNodeInTurns], async || work_on_all_fronts(node, &key).await)
            .await;
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_user_fills_each_budget_between_nodes_while_another_works() {
    let node = Node::of_three().await;
    node.create_remote_stream().await;
    let work = async || {
        let attributes = json!({"QueueUrl": JOBS, "AttributeNames": ["ApproximateNumberOfMessages"]});
        sqs(&node.http(OTHER), "GetQueueAttributes", &attributes).await.is(200);
        node.http(OTHER).post(&format!("/v1/queues/{JOBS}/idle/receive"), "").await.is(200);
    };
    fill_budgets(&node, &[Place::ThreeNodes], work).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forwarded_read_that_waits_for_memory_gets_the_same_records() {
    let node = Node::of_three().await;
    node.create_remote_stream().await;
    let (http, path) = (node.http(GREEDY), format!("/v1/topics/{STREAM}/0/messages?from=1&max=1"));
    let read = after_waiting(&node, Budget::ForwardedAnswers, http.get(&path)).await.is(200);
    assert_eq!(read["messages"][0]["offset"], 1);
    assert!(read == node.http(OTHER).get(&path).await.is(200));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_that_wait_for_memory_keep_their_order_and_return_all_of_it() {
    let node = Node::start(&[]).await;
    for budget in [Budget::QueueWindows, Budget::UnsentMessages] {
        let (mut client, queue) = (node.amqp(GREEDY).await, format!("team.{}", budget.name()));
        client.declare(&queue).await;
        let bodies: Vec<_> = (0..40).map(|number| vec![number; if number % 3 == 2 { 10 } else { 50_000 }]).collect();
        for body in &bodies {
            client.publish(&queue, body).await;
        }
        let fetch = async {
            client.send(get(&queue)).await;
            client.message().await
        };
        assert!(after_waiting(&node, budget, fetch).await == bodies[0]);
        let consume = async {
            client.consume(&queue).await;
            for body in &bodies[1..] {
                assert!(client.message().await == *body);
            }
        };
        after_waiting(&node, budget, consume).await;
        until("an idle consumer holds nothing", async || node.fixture.server.budgets().whole(budget).held() == 0).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_consumers_of_a_stream_take_turns_at_memory_that_is_enough_for_one() {
    let node = Node::of_three().await;
    node.create_remote_stream().await;
    let bodies: Vec<_> = (0..4).map(|number| vec![number; 200_000]).collect();
    let batch = batch_with(&bodies.iter().map(Vec::as_slice).collect::<Vec<_>>(), Compression::Lz4, None);
    node.produce_to_stream(batch).await;
    let budgets = node.fixture.server.budgets();
    let shares =
        [Budget::StreamBatches, Budget::StreamRecords].map(|it| budgets.share(it, Some(&Holder::User(GREEDY.into()))));
    let _rest = shares.each_ref().map(|share| share.try_acquire(share.total() - MIB).unwrap());
    let mut consumers = futures_util::future::join_all((0..4).map(|_| consume_stream(&node, STREAM))).await;
    for tag in 1..=8 {
        for consumer in &mut consumers {
            let body = consumer.message().await;
            assert!(if tag <= 4 { body.len() == 400_002 } else { body == bodies[tag as usize - 5] }, "message {tag}");
        }
        for consumer in &mut consumers {
            consumer.send(Method::BasicAck { tag, is_multiple: false }).await;
        }
    }
    assert!(shares.iter().any(|share| share.held_back() > 0));
    let metrics = node.http("admin").get("/metrics").await.text;
    assert!(metrics.contains("highwater_share_reached_total{"), "{metrics}");
}

/// Holds the greedy user's share of a budget until some work has found it used up.
pub(super) async fn after_waiting<T>(node: &Node, budget: Budget, work: impl Future<Output = T>) -> T {
    let share = node.fixture.server.budgets().share(budget, Some(&Holder::User(GREEDY.into())));
    let (taken, before) = (timeout(TIMEOUT, share.acquire(share.total())).await.unwrap(), share.held_back());
    let release = async move {
        until("the work waits for memory", async || share.held_back() > before).await;
        drop(taken);
    };
    tokio::join!(work, release).0
}

#[test]
fn strangers_take_neither_the_connections_nor_the_memory_of_users() {
    with_little_memory("strangers_take_neither_the_connections_nor_the_memory_of_users", async |node| {
        let (key, mut sockets) = (node.admin.create_access_key(OTHER, OTHER, None).await.unwrap(), Vec::new());
        node.http(OTHER).post(PUBLISH, json!("x")).await.is(201);
        work_on_all_fronts(node, &key).await;
        // Logins of this address wait, with whatever they have decoded.
        let passwords = node.fixture.server.budgets().share(Budget::PasswordChecks, Some(&Holder::at(ELSEWHERE)));
        let _turns = passwords.acquire(passwords.total()).await.unwrap();
        let voids = Value::Array(vec![Value::Void; 65_000]);
        let mut response = Vec::new();
        let table = Table::from([("LOGIN", "nobody".into()), ("PASSWORD", "x".into()), ("v", voids)]);
        highwater_types::wire::Value::encode(&table, &mut response);
        let (properties, mechanism, response) = (Table::default(), "AMQPLAIN".into(), response.into());
        let login = encoded(0, &Method::ConnectionStartOk { properties, mechanism, response, locale: String::new() });
        for count in 1..=150 {
            sockets.push(node.socket("amqp", &[&b"AMQP\0\0\x09\x01"[..], &login].concat()).await);
            until("the login waits", async || passwords.held_back() >= count).await;
        }
        // More than the front has places, each with the beginning of a request.
        for _ in 0..300 {
            sockets.push(node.socket("kafka", &[0, 1, 0, 0, 0, 18]).await);
            sockets.push(node.socket("http", b"GET").await);
            sockets.push(node.socket("redis", b"*1\r\n").await);
        }
        timeout(TIMEOUT, work_on_all_fronts(node, &key)).await.unwrap();
        assert_eq!(node.fixture.server.budgets().whole(Budget::KafkaRequests).held(), 0);
    });
}

#[test]
fn the_manual_lists_every_budget() {
    let rows =
        include_str!("../../../../../docs/reference/budgets.md").lines().filter_map(|line| line.strip_prefix("| `"));
    let names: Vec<_> = rows.filter_map(|row| Some(row.split_once("` |")?.0)).collect();
    assert_eq!(names, Budget::ALL.map(Budget::name));
}
