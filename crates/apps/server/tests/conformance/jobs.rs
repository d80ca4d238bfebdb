//! Limits, fairness, cancelling and replacing, which reach the workers of every front without their knowledge.

use std::cell::Cell;

use highwater_proto::v1;
use highwater_tests::Dice;
use highwater_tests::wait::until;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, pass_seconds, seeds, simulate, simulate_seed};
use super::drivers::{self, Driver, Outcome, QUEUE, Scene};
use super::health::health;
use super::machine::Power;
use super::promises::LEASE_SECONDS;
use super::random::cause_faults;

/// Returns a worker of a queue with these settings.
async fn worker_with(scene: &Scene, settings: v1::QueueSettings) -> Box<dyn Driver> {
    let mut client = scene.client("one");
    // Some fronts create their group with its first delivery.
    client.publish_all(&["first"]).await;
    client.ack_next().await;
    scene.cluster.set_queue(QUEUE, client.group(), settings).await.unwrap();
    client
}

async fn publish_for(cluster: &Cluster, customer: &str, partition: u32) {
    let request = format!("POST /v1/topics/{QUEUE}/messages?partition={partition}&header=customer={customer}");
    cluster.ask(&request, json!(customer)).await;
}

fn one_for_each_customer() -> v1::QueueSettings {
    let tenant_header = Some("customer".to_owned());
    v1::QueueSettings { tenant_header, tenant_concurrency: Some(1), look_ahead: Some(4), ..Default::default() }
}

/// Takes messages without settling them until no further one comes, and returns their bodies, sorted.
async fn take_all(client: &mut (dyn Driver + 'static)) -> Vec<String> {
    let mut bodies = Vec::new();
    while let Some(taken) = client.take_within(2).await {
        bodies.push(taken.body.trim_matches('"').to_owned());
    }
    bodies.sort();
    bodies
}

pub(super) async fn a_running_job_is_cancelled_without_a_retry(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    client.publish_all(&["cancelled", "acked"]).await;
    let running = client.next().await;
    let mut other = scene.client("other");
    assert_eq!(other.ack_next().await, "acked");
    let job = format!("/v1/jobs/{QUEUE}/{}/0", client.group());
    let mut places = Vec::new();
    // The records of a Redis stream have offsets with gaps.
    for message in cluster.ask(&format!("GET /v1/topics/{QUEUE}/0/messages?from=start"), Value::Null).await["messages"]
        .as_array()
        .unwrap()
    {
        places.push(format!("{job}/{}", message["offset"]));
    }
    let cancel = async |place: &str, running: bool| {
        cluster
            .http(cluster.size() - 1, &format!("POST {place}/cancel"), "", &json!({"running": running}))
            .await
            .unwrap()
    };
    assert_eq!(cancel(&places[0], false).await.0, 409);
    assert_eq!(cancel(&places[0], true).await.0, 204);
    let (status, problem) = cancel(&places[1], true).await;
    assert!(status == 409 && problem.to_string().contains("acked it first"), "{problem}");
    client.settle(&running, false).await;
    pass_seconds(LEASE_SECONDS).await;
    assert_eq!(other.take_within(3).await, None);
    assert_eq!(cluster.ask(&format!("GET {}", places[0]), Value::Null).await["state"], "cancelled");
}

pub(super) async fn a_rate_holds_across_changes_of_leader(scene: &Scene) {
    let settings = v1::QueueSettings { rate: Some("1/4s:2".to_owned()), ..Default::default() };
    let mut client = worker_with(scene, settings).await;
    client.publish_all(&["a"; 10]).await;
    let mut times = Vec::new();
    for number in 0..10 {
        match number {
            3 => scene.lead(1).await,
            6 => scene.cluster.set(1, Power::Off),
            _ => {}
        }
        let taken = client.take_within(15).await.expect("a message arrives");
        times.push(Instant::now());
        assert_eq!(client.settle(&taken, true).await, Outcome::Done);
    }
    for (first, start) in times.iter().enumerate() {
        for (last, end) in times.iter().enumerate().skip(first) {
            // A client sees a message up to half a second after its delivery.
            let tokens = 2 + (end.duration_since(*start).as_millis() + 500) / 4_000;
            assert!((last - first + 1) as u128 <= tokens, "from {first} to {last}: {times:?}");
        }
    }
    assert!(times[9].duration_since(times[0]).as_secs() < 32 + 12, "{times:?}");
}

pub(super) async fn a_queue_at_its_concurrency_says_so_and_is_not_stuck(scene: &Scene) {
    let cluster = &scene.cluster;
    let settings = v1::QueueSettings { concurrency: Some(1), lease_ms: Some(600_000), ..Default::default() };
    let mut one = worker_with(scene, settings).await;
    let mut other = scene.client_at(0, "other");
    one.publish_all(&["a", "b"]).await;
    let held = one.next().await;
    assert_eq!(other.take_within(12).await, None);
    until("the queue says that it is limited", async || {
        cluster.ask("GET /v1/queues", Value::Null).await["queues"][0]["state"] == "limited"
    })
    .await;
    assert_eq!(health(cluster).await, "");
    let (_, metrics) =
        cluster.http_text(cluster.leader(QUEUE).unwrap(), "GET /metrics", "", &Value::Null).await.unwrap();
    assert!(
        metrics.lines().any(|line| line.starts_with("highwater_queue_limited{") && line.ends_with(" 1")),
        "{metrics}"
    );
    drop(other);
    assert_eq!(one.settle(&held, true).await, Outcome::Done);
    assert_eq!(one.ack_next().await, "b");
}

pub(super) async fn a_tenant_at_its_limit_holds_up_no_other(scene: &Scene) {
    let cluster = &scene.cluster;
    let group = worker_with(scene, one_for_each_customer()).await.group();
    cluster.ask(&format!("PUT /v1/queues/{QUEUE}/{group}/tenants/vip"), json!({"concurrency": 2})).await;
    for customer in [["busy"; 12].as_slice(), &["vip"; 3], &["small"]].concat() {
        publish_for(cluster, customer, 0).await;
    }
    let mut workers = ["a", "b", "c", "d", "e"].map(|name| scene.client(name));
    let mut bodies = Vec::new();
    for worker in &mut workers {
        bodies.extend(take_all(&mut **worker).await);
    }
    bodies.sort();
    assert_eq!(bodies, ["busy", "small", "vip", "vip"]);
}

pub(super) async fn a_newer_message_replaces_a_waiting_one_but_no_running_one(scene: &Scene) {
    let cluster = &scene.cluster;
    let settings =
        v1::QueueSettings { replace_within_ms: Some(600_000), lease_ms: Some(600_000), ..Default::default() };
    let mut one = worker_with(scene, settings).await;
    let publish = async |body: &str, query: &str| {
        let stored = cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages?{query}"), json!(body)).await;
        stored["offset"].as_u64().unwrap()
    };
    publish("running", "key=a").await;
    let running = one.next().await;
    let replaced = publish("old", "key=a&delay=8s").await;
    publish("other", "key=b&delay=8s").await;
    let newest = publish("new", "key=a&delay=8s").await;
    let job = format!("/v1/jobs/{QUEUE}/{}/0", one.group());
    let status = cluster.ask(&format!("GET {job}/{replaced}?wait=5s"), Value::Null).await;
    assert_eq!((&status["state"], &status["replaced_by"]), (&json!("cancelled"), &json!(format!("{job}/{newest}"))));
    assert_eq!(one.settle(&running, true).await, Outcome::Done);
    scene.lead(cluster.size() - 1).await;
    pass_seconds(8).await;
    for body in ["other", "new"] {
        assert_eq!(one.ack_next().await.trim_matches('"'), body);
    }
    assert_eq!(one.take_within(3).await, None);
}

#[test]
fn under_random_faults_a_limited_queue_finishes_the_newest_version_of_each_key() {
    for seed in seeds(3) {
        simulate_seed(seed, 3, async |cluster| {
            let scene = Scene::new(cluster, drivers::http::new).await;
            let rate = Some("2/s:1".to_owned());
            let settings = v1::QueueSettings { replace_within_ms: Some(5_000), rate, ..Default::default() };
            let mut worker = worker_with(&scene, settings).await;
            let is_over = Cell::new(false);
            let faults = async {
                cause_faults(cluster).await;
                is_over.set(true);
            };
            let began = Instant::now();
            let (published, (finished, deliveries), ()) =
                tokio::join!(publish_versions(cluster, &is_over), finish_versions(&mut *worker, &is_over), faults);
            for key in 0..KEYS {
                let newest = |versions: &[u64]| versions.iter().copied().filter(|it| it % KEYS == key).max();
                assert!(newest(&finished) >= newest(&published), "key {key}: {finished:?} of {published:?}");
            }
            assert!(finished.len() > 10 && finished.len() < published.len(), "{finished:?} of {published:?}");
            assert!(deliveries <= 2 * began.elapsed().as_secs() + 2);
        });
    }
}

const KEYS: u64 = 5;

/// Returns the confirmed versions. The key of each is its remainder by [`KEYS`].
async fn publish_versions(cluster: &Cluster, is_over: &Cell<bool>) -> Vec<u64> {
    let mut dice = Dice::new(cluster.seed).fork(108);
    let mut confirmed = Vec::new();
    for version in (0..).take_while(|_| !is_over.get()) {
        let request = format!("POST /v1/topics/{QUEUE}/messages?key={}&delay={}", version % KEYS, dice.below(500));
        let answer = cluster.http(dice.index(3), &request, "", &json!(version.to_string())).await;
        confirmed.extend(answer.filter(|(status, _)| *status == 201).map(|_| version));
        sleep(dice.millis(10, 100)).await;
    }
    confirmed
}

/// Works until the queue is empty after the faults, and returns the versions that may be acked, and the number of deliveries.
async fn finish_versions(worker: &mut (dyn Driver + 'static), is_over: &Cell<bool>) -> (Vec<u64>, u64) {
    let mut finished = Vec::new();
    let mut deliveries = 0;
    loop {
        let is_last = is_over.get();
        let seconds = if is_last { LEASE_SECONDS + 10 } else { 1 };
        let Some(taken) = worker.take_within(seconds).await else {
            if is_last {
                return (finished, deliveries);
            }
            continue;
        };
        deliveries += 1;
        let is_ack = deliveries % 7 != 0;
        worker.settle(&taken, is_ack).await;
        finished.extend(taken.body.parse::<u64>().ok().filter(|_| is_ack));
    }
}

#[test]
fn an_added_partition_gets_the_limits_and_a_share_of_the_concurrency() {
    for new in [drivers::amqp::new, drivers::http::new, drivers::sqs::new] {
        simulate(3, async |cluster| {
            let scene = Scene::new(cluster, new).await;
            let settings = v1::QueueSettings { concurrency: Some(6), ..one_for_each_customer() };
            let group = worker_with(&scene, settings).await.group();
            cluster.ask(&format!("PUT /v1/queues/{QUEUE}/{group}/tenants/vip"), json!({"concurrency": 0})).await;
            cluster
                .alter(v1::AlterTopicRequest { name: QUEUE.into(), partitions: Some(2), ..Default::default() })
                .await;
            for _ in 0..5 {
                publish_for(cluster, "vip", 1).await;
            }
            let mut workers = ["a", "b", "c", "d"].map(|name| scene.client(name));
            let mut bodies = Vec::new();
            for worker in &mut workers {
                bodies.extend(take_all(&mut **worker).await);
            }
            assert_eq!(bodies, ["vip"; 3]);
            let too_low = v1::QueueSettings { concurrency: Some(1), ..Default::default() };
            let refusal = cluster.set_queue(QUEUE, group, too_low).await.unwrap_err();
            assert!(refusal.contains("must be at least 2"), "{refusal}");
        });
    }
}

#[test]
fn a_new_tenant_header_applies_to_the_backlog() {
    simulate(1, async |cluster| {
        let scene = Scene::new(cluster, drivers::http::new).await;
        let mut client = worker_with(&scene, v1::QueueSettings { look_ahead: Some(4), ..Default::default() }).await;
        for customer in [["busy"; 12].as_slice(), &["small"]].concat() {
            publish_for(cluster, customer, 0).await;
        }
        assert_eq!(client.ack_next().await.trim_matches('"'), "busy");
        cluster.set_queue(QUEUE, client.group(), one_for_each_customer()).await.unwrap();
        assert_eq!(take_all(&mut *client).await, ["busy", "small"]);
    });
}
