//! What an operator does with a queue of any front: finds it by its name, replays it, redrives its dead letters, and sees who
//! holds its messages.

use std::collections::BTreeMap;

use highwater_amqp_wire::Method;
use highwater_proto::v1::MoveDeadRequest;
use highwater_proto::v1::queue_service_client::QueueServiceClient;
use highwater_routing::table::{Table, Value as Field};
use highwater_tests::wait::until;
use serde_json::{Value, json};

use super::amqp_queues::{bind_to_fanout, declare_with, delaying};
use super::cluster::{Cluster, pass_seconds, simulate};
use super::conditions::fill_bucket;
use super::drivers::{Driver, Outcome, QUEUE, Scene, amqp, grpc, sqs};
use super::machine::Power;
use super::promises::LEASE_SECONDS;
use super::random::cause_faults;
use super::sqs_queues;
use crate::amqp::harness::get;

const DEAD: &str = "dead";

async fn state(cluster: &Cluster, name: &str) -> Value {
    cluster.ask(&format!("GET /v1/queues/{name}"), Value::Null).await
}

async fn keep_history(cluster: &Cluster) {
    cluster.ask(&format!("PUT /v1/queues/{QUEUE}/-/history"), json!({"keep": "30d"})).await;
}

async fn replay(cluster: &Cluster, request: Value) -> Value {
    cluster.ask(&format!("POST /v1/queues/{QUEUE}/-/replay"), request).await
}

/// Acks all messages, and returns how often each has come.
async fn drain(client: &mut Box<dyn Driver>) -> BTreeMap<String, usize> {
    let mut seen = BTreeMap::new();
    while let Some(taken) = client.take_within(5).await {
        assert_eq!(client.settle(&taken, true).await, Outcome::Done);
        *seen.entry(taken.body).or_default() += 1;
    }
    seen
}

pub(super) async fn a_replay_delivers_finished_messages_once_more(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    keep_history(cluster).await;
    client.publish_all(&["a", "b", "c", "held"]).await;
    assert_eq!([client.ack_next().await, client.ack_next().await, client.ack_next().await], ["a", "b", "c"]);
    let held = client.next().await;
    let counted = replay(cluster, json!({"from": "start", "dry_run": true})).await;
    assert_eq!([&counted["messages"], &counted["unfinished"]], [3, 1]);
    assert_eq!(client.settle(&held, true).await, Outcome::Done);
    assert_eq!(client.take_within(1).await, None);

    assert_eq!(replay(cluster, json!({"from": "1", "until": "3"})).await["messages"], 2);
    assert_eq!(replay(cluster, json!({"from": "1", "until": "3"})).await["messages"], 0, "they are not finished");
    (0..cluster.size()).for_each(|node| cluster.set(node, Power::Off));
    pass_seconds(1).await;
    cluster.mend().await;
    assert_eq!([client.ack_next().await, client.ack_next().await], ["b", "c"]);
    assert_eq!(replay(cluster, json!({"from": "start", "where": ["value~el"]})).await["unmatched"], 3);
    assert_eq!(client.ack_next().await, "held");
    assert_eq!(client.take_within(3).await, None);
}

pub(super) async fn a_replay_reads_the_bucket_and_leaves_other_groups_alone(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    keep_history(cluster).await;
    fill_bucket(scene).await;
    cluster.set_queue(QUEUE, "archive", Default::default()).await.unwrap();
    cluster.ask(&format!("POST /v1/queues/{QUEUE}/archive/purge"), Value::Null).await;
    assert_eq!([client.ack_next().await, client.ack_next().await], ["a", "b"]);
    let path = format!("POST /v1/queues/{QUEUE}/{}/replay", client.group());
    assert_eq!(cluster.ask(&path, json!({"from": "start"})).await["messages"], 2);
    assert_eq!([client.ack_next().await, client.ack_next().await], ["a", "b"]);
    assert_eq!(cluster.ask(&format!("GET /v1/queues/{QUEUE}/archive"), Value::Null).await["waiting"], 0);
}

pub(super) async fn a_replay_that_is_repeated_under_faults_misses_nothing(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    keep_history(cluster).await;
    for number in 0..20 {
        client.publish_all(&[&number.to_string()]).await;
    }
    let once = drain(&mut client).await;
    drop(client);
    let (path, request) = (format!("POST /v1/queues/{QUEUE}/-/replay"), json!({"from": "start", "rate": 1}));
    tokio::join!(cause_faults(cluster), async {
        for node in (0..3).cycle() {
            match cluster.http(node, &path, "", &request).await {
                Some((200, answer)) if answer["next"].is_null() => break,
                _ => pass_seconds(1).await,
            }
        }
    });
    pass_seconds(LEASE_SECONDS).await;
    assert_eq!((once.len(), drain(&mut scene.client("other")).await), (20, once));
}

pub(super) async fn the_age_of_the_oldest_message_is_known(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages"), json!("a")).await;
    pass_seconds(20).await;
    let age = state(cluster, QUEUE).await["oldest_age_ms"].as_u64().unwrap();
    assert!((19_000..25_000).contains(&age), "{age}");
    let (_, page) = cluster.http_text(0, "GET /metrics", "", &Value::Null).await.unwrap();
    let line = page.lines().find(|line| line.starts_with("highwater_queue_oldest_message_age_seconds{")).unwrap();
    assert!(line.rsplit(' ').next().unwrap().parse::<f64>().unwrap() >= 19.0, "{line}");
    client.ack_next().await;
    assert_eq!(state(cluster, QUEUE).await["oldest_age_ms"], Value::Null);
}

#[test]
fn a_replay_needs_history_and_its_messages_do_not_expire_on_arrival() {
    simulate(3, async |cluster| {
        declare_with(cluster, QUEUE, Table::from([("x-message-ttl", Field::I32(5_000))])).await;
        let path = format!("POST /v1/queues/{QUEUE}/-/replay");
        let (status, problem) = cluster.http(2, &path, "", &json!({"from": "start"})).await.unwrap();
        assert!(status == 400 && problem.to_string().contains("--keep-history"), "{problem}");
        keep_history(cluster).await;
        let mut client = amqp::new(cluster.clone(), 2, "one");
        client.publish_all(&["a"]).await;
        client.ack_next().await;
        pass_seconds(20).await;
        replay(cluster, json!({"from": "start"})).await;
        pass_seconds(3).await;
        assert_eq!(client.ack_next().await, "a");
    });
}

#[test]
fn a_consumer_that_settles_nothing_needs_attention_until_its_connection_is_closed() {
    simulate(3, async |cluster| {
        let (mut hung, mut other) =
            (declare_with(cluster, QUEUE, Table::default()).await, amqp::new(cluster.clone(), 1, ""));
        cluster.lead(QUEUE, 0).await;
        other.publish_all(&["a"]).await;
        hung.consume(QUEUE).await;
        hung.message().await;
        assert_eq!(state(cluster, QUEUE).await["state"], "working");
        pass_seconds(2 * LEASE_SECONDS).await;
        let found = state(cluster, QUEUE).await;
        let consumer = &found["consumers"][0];
        assert!(found["state"] == "stuck" && consumer["stuck"] == true && consumer["unacked"] == 1, "{found}");
        assert_eq!(cluster.ask("GET /v1/queues", Value::Null).await["queues"][0]["attention"], found["attention"]);
        let close = format!("DELETE /v1/connections/{}", consumer["connections"][0]["id"].as_str().unwrap());
        assert_eq!(cluster.http(1, &close, "", &Value::Null).await.unwrap().0, 204);
        assert_eq!(other.ack_next().await, "a");
        assert_eq!(state(cluster, QUEUE).await["attention"], Value::Null);
    });
}

#[test]
fn a_stuck_client_of_sqs_keeps_its_address_when_its_connection_ends() {
    simulate(3, async |cluster| {
        Scene::new(cluster, sqs::new).await.client("one").publish_all(&["a"]).await;
        sqs::Sqs(cluster.clone(), 1).call("ReceiveMessage", json!({"QueueUrl": QUEUE, "VisibilityTimeout": 600})).await;
        pass_seconds(2 * LEASE_SECONDS).await;
        let found = state(cluster, QUEUE).await;
        assert!(found["attention"].as_str().unwrap().starts_with("a client of SQS at 127.0.0.1:1 holds 1 "), "{found}");
    });
}

/// Expects one dead letter of each of two queues in one dead-letter queue, and returns them one after the other.
async fn redrive_both(cluster: &Cluster, mut worker: Box<dyn Driver>) {
    until("both have moved", async || state(cluster, DEAD).await["dead"] == 2).await;
    assert_eq!(state(cluster, DEAD).await["state"], "dead-letters");
    assert_eq!(state(cluster, QUEUE).await["dead_letter_queues"], json!([DEAD]));
    let listed = cluster.ask(&format!("GET /v1/queues/{QUEUE}/-/dead"), Value::Null).await["dead"].clone();
    assert!(listed[0]["died_in"] == QUEUE && listed[0]["topic"] == DEAD && listed[1].is_null(), "{listed}");
    for selection in [json!({"partition": 0}), json!({"where": ["offset>=0"]})] {
        let request = format!("POST /v1/queues/{QUEUE}/-/dead/drop");
        let (status, problem) = cluster.http(1, &request, "", &selection).await.unwrap();
        assert!(status == 400 && problem.to_string().contains(&format!("moved to '{DEAD}'")), "{problem}");
    }

    let redrive = async |name| cluster.ask(&format!("POST /v1/queues/{name}/-/dead/redrive"), json!({})).await;
    let redrive_from = async |origin: &str| {
        let request = format!("POST /v1/queues/{DEAD}/-/dead/redrive");
        cluster.http(1, &request, "", &json!({"died_in": origin})).await.unwrap()
    };
    let (status, problem) = redrive_from("mistyped").await;
    assert!(status == 400 && problem.to_string().contains("no queue 'mistyped'"), "{problem}");
    assert_eq!(redrive(QUEUE).await["messages"], 1);
    assert_eq!(redrive_from(QUEUE).await.1["messages"], 0);
    assert_eq!(worker.ack_next().await, QUEUE);
    assert_eq!(redrive(DEAD).await["messages"], 1);
    assert_eq!([&state(cluster, "other").await["due"], &state(cluster, DEAD).await["dead"]], [1, 0]);
    assert_eq!(worker.take_within(3).await, None);
}

#[test]
fn a_redrive_returns_what_lies_behind_a_dead_letter_exchange() {
    simulate(3, async |cluster| {
        declare_with(cluster, DEAD, Table::default()).await;
        for name in ["other", QUEUE] {
            declare_with(cluster, name, dead_lettering("", &[])).await;
            publish_and_reject(cluster, name).await;
        }
        redrive_both(cluster, amqp::new(cluster.clone(), 2, "")).await;
    });
}

#[test]
fn a_drop_reaches_into_a_dead_letter_queue_only_if_its_client_asks_for_that() {
    simulate(3, async |cluster| {
        declare_with(cluster, DEAD, Table::default()).await;
        declare_with(cluster, QUEUE, dead_lettering("", &[])).await;
        publish_and_reject(cluster, QUEUE).await;
        until("it has moved", async || state(cluster, DEAD).await["dead"] == 1).await;
        pass_seconds(2).await;
        let request = MoveDeadRequest { topic: QUEUE.into(), group: "amqp".into(), ..Default::default() };
        let dropped = QueueServiceClient::new(grpc::channel(cluster, 0)).drop_dead(request).await;
        assert_eq!(dropped.unwrap().into_inner().messages, 0);
        assert_eq!(dead_call(cluster, QUEUE, "drop").await.1["messages"], 1);
    });
}

fn dead_lettering(exchange: &str, more: &[(&str, i32)]) -> Table {
    let mut arguments =
        Table::from([("x-dead-letter-exchange", exchange.into()), ("x-dead-letter-routing-key", DEAD.into())]);
    more.iter().for_each(|&(name, value)| arguments.insert(name, Field::I32(value)));
    arguments
}

async fn publish(cluster: &Cluster, queue: &'static str, body: &str) {
    amqp::publishing_to(queue, cluster.clone(), 1).publish_all(&[body]).await;
}

async fn publish_and_reject(cluster: &Cluster, queue: &'static str) {
    let mut client = amqp::connect(cluster, cluster.size() - 1).await.unwrap();
    publish(cluster, queue, queue).await;
    let Method::BasicGetOk { tag, .. } = client.call(get(queue)).await else { panic!("no message") };
    client.body().await;
    client.send(Method::BasicNack { tag, is_multiple: false, requeue: false }).await;
    pass_seconds(2).await;
}

async fn dead_call(cluster: &Cluster, queue: &str, action: &str) -> (u16, Value) {
    cluster.http(2, &format!("POST /v1/queues/{queue}/-/dead/{action}"), "", &json!({})).await.unwrap()
}

#[test]
fn a_job_is_no_dead_letter_after_a_delay_or_beside_dead_letters() {
    simulate(3, async |cluster| {
        declare_with(cluster, QUEUE, Table::default()).await;
        declare_with(cluster, "delay", delaying("")).await;
        publish(cluster, "delay", "delayed").await;
        until("it is due", async || state(cluster, QUEUE).await["due"] == 1).await;
        assert_eq!(state(cluster, QUEUE).await["state"], "no-workers");
        for queue in [QUEUE, "delay"] {
            assert_eq!(dead_call(cluster, queue, "drop").await.1["messages"], 0);
        }

        declare_with(cluster, DEAD, Table::default()).await;
        declare_with(cluster, "other", dead_lettering("", &[])).await;
        publish(cluster, DEAD, "job").await;
        publish_and_reject(cluster, "other").await;
        assert_eq!(state(cluster, DEAD).await["state"], "dead-letters");
        assert_eq!(dead_call(cluster, DEAD, "drop").await.1["messages"], 1);
        assert_eq!(state(cluster, DEAD).await["due"], 1);
    });
}

#[test]
fn what_expires_into_a_queue_with_the_name_of_a_dead_letter_queue_may_still_be_a_job() {
    simulate(3, async |cluster| {
        let mut worker = declare_with(cluster, DEAD, Table::default()).await;
        declare_with(cluster, "delay", dead_lettering("", &[("x-message-ttl", 100)])).await;
        for body in ["a", "b"] {
            publish(cluster, "delay", body).await;
        }
        until("both have expired", async || state(cluster, DEAD).await["dead"] == 2).await;
        let (status, problem) = dead_call(cluster, "delay", "drop").await;
        assert!(status == 400 && problem.to_string().contains("may be delayed jobs"), "{problem}");
        let chosen = json!({"reason": "expired", "max": 1});
        assert_eq!(cluster.ask("POST /v1/queues/delay/-/dead/drop", chosen).await["messages"], 1);

        worker.consume(DEAD).await;
        worker.message().await;
        publish(cluster, "delay", "c").await;
        pass_seconds(3).await;
        assert_eq!(state(cluster, DEAD).await["state"], "working");
    });
}

#[test]
fn a_dead_letter_queue_may_expire_into_an_archive_and_a_redrive_pushes_nothing_out() {
    simulate(3, async |cluster| {
        let mut expiring = dead_lettering("", &[("x-message-ttl", 86_400_000)]);
        expiring.insert("x-dead-letter-routing-key", "archive".into());
        declare_with(cluster, DEAD, expiring).await;
        declare_with(cluster, QUEUE, dead_lettering("", &[("x-max-length", 2)])).await;
        for _ in 0..2 {
            publish_and_reject(cluster, QUEUE).await;
        }
        assert_eq!(state(cluster, DEAD).await["dead"], 2);
        publish(cluster, QUEUE, "live").await;
        let moved = dead_call(cluster, QUEUE, "redrive").await.1;
        assert!(moved["messages"] == 1 && moved["left"] == 1 && moved.to_string().contains("length limit"), "{moved}");
        assert_eq!(amqp::new(cluster.clone(), 2, "").ack_next().await, "live");
    });
}

#[test]
fn a_redrive_does_not_return_two_copies_of_a_message() {
    simulate(3, async |cluster| {
        for name in [DEAD, "audit"] {
            bind_to_fanout(&mut declare_with(cluster, name, Table::default()).await, name).await;
        }
        declare_with(cluster, QUEUE, dead_lettering("amq.fanout", &[])).await;
        publish_and_reject(cluster, QUEUE).await;
        let (status, problem) = dead_call(cluster, QUEUE, "redrive").await;
        assert!(status == 400 && problem.to_string().contains("'audit' and 'dead'"), "{problem}");
        assert_eq!(dead_call(cluster, DEAD, "redrive").await.1["messages"], 1);
        assert_eq!([&state(cluster, QUEUE).await["due"], &state(cluster, "audit").await["dead"]], [1, 1]);
    });
}

#[test]
fn a_redrive_returns_what_lies_in_a_dead_letter_queue_of_sqs() {
    simulate(3, async |cluster| {
        let mut id = Value::Null;
        for name in ["other", QUEUE] {
            let client = sqs_queues::create(cluster, name, DEAD).await;
            id = client.call("SendMessage", json!({"QueueUrl": name, "MessageBody": name})).await.1["MessageId"].take();
            sqs_queues::fail_all(&client, name).await;
            sqs_queues::fail_all(&client, name).await;
        }
        redrive_both(cluster, sqs::new(cluster.clone(), 2, "")).await;
        let found = cluster.ask(&format!("GET /v1/messages/{}", id.as_str().unwrap()), Value::Null).await;
        assert!(found.to_string().contains(r#""ending":"acked""#), "{found}");
    });
}

#[test]
fn a_retry_queue_has_no_dead_letters_and_needs_no_workers() {
    simulate(3, async |cluster| {
        let mut arguments = delaying("");
        arguments.insert("x-message-ttl", Field::I32(60_000));
        declare_with(cluster, "wait", arguments).await;
        amqp::publishing_to("wait", cluster.clone(), 1).publish_all(&["a"]).await;
        let found = state(cluster, "wait").await;
        assert!(found["state"] == "retry" && found["dead"] == 0, "{found}");
    });
}

#[test]
fn an_id_of_sqs_is_found_with_its_state_and_a_list_names_a_node_that_is_away() {
    simulate(3, async |cluster| {
        let (mut worker, client) = (Scene::new(cluster, sqs::new).await.client("one"), sqs::Sqs(cluster.clone(), 2));
        let sent = client.call("SendMessage", json!({"QueueUrl": QUEUE, "MessageBody": "a"})).await.1;
        worker.next().await;
        let found =
            cluster.ask(&format!("GET /v1/messages/{}", sent["MessageId"].as_str().unwrap()), Value::Null).await;
        let place = &found["messages"][0]["queues"][0];
        assert!(place["name"] == QUEUE && place["state"] == "leased" && found["records_searched"] == 1, "{found}");
        cluster.set(1, Power::Frozen);
        let listed = cluster.ask("GET /v1/connections", Value::Null).await;
        assert_eq!(listed["silent_nodes"].as_array().unwrap().len(), 1, "{listed}");
    });
}
