//! The promises where queues meet the other features.

use std::cell::Cell;
use std::sync::Arc;

use highwater_broker::restore::RestoreOptions;
use highwater_proto::v1;
use highwater_runtime::admission::Holder;
use highwater_service::{Append, Budget, Client, FetchTopic, Producer, Received};
use highwater_storage::disk::sim::SimDisk;
use highwater_tests::wait::until;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, ProducerStamp};
use highwater_types::{Offset, Sequence};
use serde_json::{Value, json};

use super::cluster::{Cluster, pass_seconds};
use super::drivers::{Outcome, QUEUE, Scene};
use super::health::health;
use super::machine::Power;
use super::promises::LEASE_SECONDS;
use crate::batches::forged_from;

pub(super) async fn a_full_disk_loses_nothing(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    client.publish_all(&["a", "b"]).await;
    cluster.machine(0).disk.fill();
    pass_seconds(10).await;
    assert_eq!(client.ack_next().await, "a");
    let is_stored = client.publish("c").await == Outcome::Done;
    assert_eq!(is_stored, cluster.size() > 1);
    cluster.machine(0).disk.set_capacity(None);
    pass_seconds(10).await;
    client.publish_all(&["d"]).await;
    for body in ["b", "c", "d"].into_iter().filter(|body| is_stored || *body != "c") {
        assert_eq!(client.ack_next().await, body);
    }
}

pub(super) async fn added_partitions_hide_nothing(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    client.publish_all(&["a"]).await;
    let request = v1::AlterTopicRequest { name: QUEUE.into(), partitions: Some(3), ..Default::default() };
    let added = cluster.admin(0, async move |admin| admin.alter_topic(request).await).await;
    assert_eq!(added.is_err(), client.group() == "redis", "{added:?}");
    assert_eq!(client.ack_next().await, "a");
    cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages?partition={}", added.map_or(0, |_| 2)), json!("new")).await;
    assert_eq!(cluster.ask(&format!("GET /v1/queues/{QUEUE}/{}", client.group()), Value::Null).await["waiting"], 1);
}

pub(super) async fn compacted_records_are_passed_over(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    for (key, value) in [("k", "old"), ("k", "older"), ("k", "new"), ("l", "other")] {
        cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages?key={key}"), json!(value)).await;
    }
    let set = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "500")]
        .map(|(name, value)| (name.into(), value.into()))
        .into();
    let request = v1::AlterTopicRequest { name: QUEUE.into(), set, ..Default::default() };
    if let Err(error) = cluster.admin(0, async move |admin| admin.alter_topic(request).await).await {
        return assert!(
            ["amqp", "redis", "sqs"].contains(&client.group()) && error.message.contains("compact"),
            "{error}"
        );
    }
    until("the log is compacted", async || cluster.replica(0, QUEUE).unwrap().record_count() == 2).await;
    for value in ["new", "other"] {
        assert_eq!(client.ack_next().await.trim_matches('"'), value);
    }
    assert_eq!(cluster.ask(&format!("GET /v1/queues/{QUEUE}/{}", client.group()), Value::Null).await["waiting"], 0);
}

pub(super) async fn only_committed_transactions_are_delivered(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    for (id, is_commit) in [("aborted", false), ("committed", true)] {
        let (node, producer) = open_transaction(cluster, id).await;
        let is_named = until("health names the queue", async || {
            // Each check asks all nodes, which is too costly for the usual pause.
            pass_seconds(1).await;
            health(cluster).await.contains("for a transaction")
        });
        assert_eq!(tokio::join!(client.take_within(12), is_named).0, None);
        cluster
            .admin(node, async move |admin| admin.end_transaction(id, producer, is_commit, true).await)
            .await
            .unwrap();
    }
    assert_eq!(client.ack_next().await.trim_matches('"'), "committed");
    assert_eq!(health(cluster).await, "");
}

/// Writes a record to the queue in a new transaction. Returns the node that can end it, and its producer.
pub(super) async fn open_transaction(cluster: &Cluster, id: &'static str) -> (usize, Producer) {
    let find =
        async || cluster.admin(0, async move |admin| admin.find_transaction_coordinator(id).await).await.ok().flatten();
    until("there is a coordinator", async || find().await.is_some()).await;
    pass_seconds(3).await;
    let found = find().await;
    let node = (0..cluster.size())
        .find(|node| Some(cluster.machine(*node).serving().unwrap().router.node()) == found)
        .unwrap();
    let producer =
        cluster.admin(node, async move |admin| admin.init_transactions(id, 60_000, None).await).await.unwrap();
    cluster.admin(0, move |admin| write_in_transaction(admin, id, producer)).await;
    (node, producer)
}

async fn write_in_transaction(admin: Client, id: &'static str, producer: Producer) {
    const TRANSACTIONAL: [u8; 2] = [0, 0x10];
    let mut builder = BatchBuilder::new(Compression::None);
    builder.append(admin.clock().now(), None, Some(id.as_bytes()), NO_HEADERS).unwrap();
    builder.set_producer(ProducerStamp { id: producer.id, epoch: producer.epoch, first_sequence: Sequence::new(0) });
    let request = Append {
        topics: vec![(
            FetchTopic::Name(QUEUE.into()),
            vec![(0, Received::Batch(forged_from(&builder.finish().unwrap(), 21, &TRANSACTIONAL)))],
        )],
        acks: Ok(v1::Acks::default()),
        transactional_id: Some(id.into()),
        adds_partitions: true,
        accepts_any_sequence: true,
        permit: admin.budget(Budget::ProduceRequests).acquire(1_024).await.unwrap(),
    };
    admin.append(request).await.remove(0).1.remove(0).batch.unwrap().await.unwrap();
}

/// Restarts the nodes with a bucket, to which the queue then moves its records.
pub(super) async fn move_to_bucket(cluster: &Cluster) {
    let bucket = Some(Arc::default());
    for node in 0..cluster.size() {
        cluster.machine(node).bucket.clone_from(&bucket);
        cluster.set(node, Power::Off);
    }
    pass_seconds(1).await;
    cluster.mend().await;
    until("the bucket is recorded", async || {
        cluster.machine(0).serving().unwrap().router.image().shared_bucket().is_some()
    })
    .await;
    cluster.lead(QUEUE, 0).await;
    cluster
        .configure(QUEUE, &[("remote.storage.enable", "true"), ("segment.ms", "1000"), ("local.retention.ms", "1000")])
        .await;
}

/// Leaves the messages "a" and "b" only in a bucket.
pub(super) async fn fill_bucket(scene: &Scene) {
    let cluster = &scene.cluster;
    move_to_bucket(cluster).await;
    scene.client("publisher").publish_all(&["a", "b"]).await;
    until("the disk has neither", async || cluster.replica(0, QUEUE).unwrap().is_remote(Offset::new(1).unwrap())).await;
}

pub(super) async fn messages_come_from_the_bucket(scene: &Scene) {
    fill_bucket(scene).await;
    deliver_old_and_new(scene).await;
}

async fn deliver_old_and_new(scene: &Scene) {
    let mut client = scene.client("one");
    client.publish_all(&["c"]).await;
    assert_eq!([client.ack_next().await, client.ack_next().await, client.ack_next().await], ["a", "b", "c"]);
    assert_eq!(client.take_within(1).await, None);
}

pub(super) async fn work_goes_on_across_the_gap_of_a_restore(scene: &Scene) {
    let (cluster, skip) = (&scene.cluster, 10_000_000_000_000);
    fill_bucket(scene).await;
    restore(cluster, skip).await;
    deliver_old_and_new(scene).await;
    assert!(cluster.replica(0, QUEUE).unwrap().last_stable().get() > skip);
}

/// Replaces the disk of the only node by a restore from its bucket.
pub(super) async fn restore(cluster: &Cluster, skip: u64) {
    pass_seconds(20).await;
    let (clock, disk) = (cluster.machine(0).serving().unwrap().admin.clock().clone(), SimDisk::new(cluster.seed));
    cluster.set(0, Power::Off);
    pass_seconds(1).await;
    cluster.machine(0).disk = disk.clone();
    let (tier, disk, data_dir) = (cluster.machine(0).tier().unwrap(), Arc::new(disk), "/data".into());
    RestoreOptions { tier, disk, data_dir, nodes: 1, replicas_per_node_max: 100, skip, skips_damaged: false, clock }
        .restore()
        .await
        .unwrap();
    cluster.mend().await;
    until("the queue has a leader", async || cluster.leader(QUEUE).is_some()).await;
}

pub(super) async fn create_users(cluster: &Cluster) {
    for name in ["first", "second"] {
        let request = v1::CreateUserRequest { name: name.into(), password: name.into(), admin: true };
        cluster.admin(0, async move |admin| admin.create_user(request).await).await.unwrap();
    }
    pass_seconds(1).await;
}

pub(super) async fn a_withdrawn_login_gets_and_changes_nothing(scene: &Scene) {
    create_users(&scene.cluster).await;
    let (mut other, mut withdrawn) = (scene.client_of("first"), scene.client_of("second"));
    withdrawn.publish_all(&["a", "b"]).await;
    let held = withdrawn.next().await;
    scene
        .cluster
        .admin(0, async |admin| admin.delete_user(v1::DeleteUserRequest { name: "second".into() }).await)
        .await
        .unwrap();
    pass_seconds(1).await;
    assert!(![withdrawn.settle(&held, true).await, withdrawn.publish("c").await].contains(&Outcome::Done));
    assert_eq!(withdrawn.take().await, None);
    pass_seconds(LEASE_SECONDS).await;
    assert_eq!([other.ack_next().await, other.ack_next().await], ["a", "b"]);
    assert_eq!(other.take().await, None);
}

pub(super) async fn deliveries_stay_within_the_memory_of_their_user(scene: &Scene) {
    let (cluster, large) = (&scene.cluster, "x".repeat(40_000));
    create_users(cluster).await;
    let (mut other, mut limited) = (scene.client_of("first"), scene.client_of("second"));
    other.publish_all(&[&large, &large]).await;
    let shares = |budgets: &[Budget]| {
        let share = |node, budget| {
            cluster.machine(node).serving().unwrap().budgets.share(budget, Some(&Holder::User("second".into())))
        };
        budgets.iter().flat_map(|budget| (0..cluster.size()).map(|node| share(node, *budget))).collect::<Vec<_>>()
    };
    let used: Vec<_> =
        shares(&[Budget::Answers, Budget::QueueWindows]).iter().map(|it| it.try_acquire(it.total()).unwrap()).collect();
    let (needs_memory, is_delivered) = (limited.needs_memory(), Cell::new(false));
    tokio::join!(async { is_delivered.set(limited.ack_next().await == large) }, async {
        pass_seconds(3).await;
        other.ack_next().await;
        assert!(!(needs_memory && is_delivered.get()));
        drop(used);
    });
    assert!(is_delivered.get());
    drop(limited);
    until("everything is released", async || shares(&Budget::ALL).iter().all(|share| share.held() == 0)).await;
}

pub(super) async fn metrics_count_messages(scene: &Scene) {
    let mut client = scene.client("one");
    client.publish_all(&["a", "b", "c"]).await;
    client.ack_next().await;
    client.next().await;
    let (_, page) = scene.cluster.http_text(0, "GET /metrics", "", &Value::Null).await.unwrap();
    for (family, value) in [("messages_acked", "1"), ("messages_open", "2"), ("workers", "1")] {
        let line = page
            .lines()
            .find(|line| line.starts_with(&format!("highwater_queue_{family}")) && line.contains(client.group()));
        assert_eq!(line.and_then(|line| line.rsplit(' ').next()), Some(value), "{family}");
    }
}
