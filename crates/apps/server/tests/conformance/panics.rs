//! A panic in the logic of one partition stops that partition, and no node.
#![cfg(debug_assertions)]

use std::sync::Arc;

use highwater_amqp_wire::Method;
use highwater_broker::planted::{Bug, Site, plant};
use highwater_proto::v1;
use highwater_routing::topology::DeclareQueue;
use highwater_storage::disk::Disk;
use highwater_tests::resp::told_by;
use highwater_tests::wait::until;
use serde_json::{Value, json};

use super::FRONTS;
use super::cluster::{Cluster, pass_seconds, simulate};
use super::deletions::commit;
use super::drivers::{Outcome, QUEUE, Scene, amqp, http, redis, sqs};
use super::machine::Power;
use crate::amqp::harness::encoded;

fn plant_at(cluster: &Cluster, site: Site) {
    (0..cluster.size()).for_each(|node| cluster.machine(node).expects_panics = true);
    plant(Some(Bug::Panic(site, QUEUE)));
}

fn stopped_count(cluster: &Cluster) -> usize {
    (0..cluster.size()).map(|node| cluster.machine(node).serving().unwrap().router.stopped_partitions().len()).sum()
}

async fn problems(cluster: &Cluster, without_node: Option<u64>) -> String {
    let request = v1::ClusterHealthRequest { without_node };
    let health = cluster.admin(0, async move |admin| admin.cluster_health(request).await).await.unwrap();
    health.problems.into_iter().map(|problem| problem.text + "\n").collect()
}

async fn restart_all(cluster: &Cluster) {
    (0..cluster.size()).for_each(|node| cluster.set(node, Power::Off));
    pass_seconds(1).await;
    cluster.mend().await;
}

/// Returns the status and the answer of a publication.
async fn publish(cluster: &Cluster, node: usize, topic: &str) -> (u16, String) {
    cluster.http_text(node, &format!("POST /v1/topics/{topic}/messages?key=later"), "", &json!("later")).await.unwrap()
}

/// Lets each new leader meet the panic, and then starts all nodes without it.
async fn stop_and_repair(cluster: &Cluster, site: Site, settings: &[(&str, &str)]) {
    let scene = Scene::new(cluster, if site == Site::Host { amqp::new } else { http::new }).await;
    cluster.ask("POST /v1/topics", json!({"name": "other", "partitions": 1})).await;
    for body in ["acked", "kept"] {
        cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages?key={body}"), json!(body)).await;
    }
    scene.client("before").ack_next().await;
    if site == Site::LoadState {
        until_checkpointed(cluster).await;
    }
    plant_at(cluster, site);
    if !settings.is_empty() {
        cluster.configure(QUEUE, settings).await;
    }
    if matches!(site, Site::LoadState | Site::Host) {
        restart_all(cluster).await;
    }
    until("health names the partition", async || {
        match site {
            Site::Decider | Site::Host => drop(scene.client("during").take().await),
            _ => drop(publish(cluster, 0, QUEUE).await),
        }
        pass_seconds(1).await;
        problems(cluster, None).await.contains("partition 0 of topic 'jobs' has no leader: it has stopped on its nodes")
    })
    .await;

    for node in 0..cluster.size() {
        assert_eq!(publish(cluster, node, "other").await.0, 201);
        assert_eq!(publish(cluster, node, QUEUE).await.0, 503);
    }
    let (_, refusal) = publish(cluster, 0, QUEUE).await;
    assert!(refusal.contains("highwater cluster health"), "{refusal}");
    for node in (1..).take(cluster.size()) {
        assert!(!problems(cluster, Some(node)).await.contains(QUEUE), "it holds up no restart");
    }

    plant(None);
    // Each change of the metadata makes the nodes look for partitions that are not open.
    cluster.configure("other", &[("retention.ms", "1d")]).await;
    pass_seconds(6).await;
    assert_eq!(cluster.leader(QUEUE), None, "nothing but a restart opens it again");
    restart_all(cluster).await;
    assert_eq!(scene.client("after").ack_next().await.trim_matches('"'), "kept");
    assert_eq!(stopped_count(cluster), 0);
}

async fn until_checkpointed(cluster: &Cluster) {
    let is_saved = |node| !cluster.replica(node, QUEUE).unwrap().replica().is_ahead_of_checkpoint();
    until("all replicas have a checkpoint", async || (0..cluster.size()).all(is_saved)).await;
}

macro_rules! sites {
    ($($name:ident: $site:ident, $sizes:expr, $settings:expr;)+) => {
        $(#[test]
        fn $name() {
            for size in $sizes {
                simulate(size, async |cluster| stop_and_repair(cluster, Site::$site, $settings).await);
            }
        })+
    };
}

sites! {
    while_an_entry_is_applied: Apply, [1, 3], &[];
    while_a_checkpoint_is_written: SaveState, [3], &[];
    while_a_checkpoint_is_loaded: LoadState, [1, 3], &[];
    in_the_writer: Writer, [3], &[];
    in_the_decider_of_queues: Decider, [1, 3], &[];
    in_retention: Retention, [3], &[];
    in_compaction: Compaction, [3], &[("cleanup.policy", "compact")];
    in_the_report_for_health: Description, [3], &[];
    in_the_host_of_a_queue: Host, [3], &[];
}

#[test]
fn in_an_upload() {
    simulate(3, async |cluster| {
        let bucket = Some(Arc::default());
        (0..3).for_each(|node| cluster.machine(node).bucket.clone_from(&bucket));
        restart_all(cluster).await;
        pass_seconds(10).await;
        stop_and_repair(cluster, Site::Offload, &[("remote.storage.enable", "true")]).await;
    });
}

#[test]
fn the_other_replicas_go_on_and_serve_the_clients_of_a_stopped_one() {
    for new in FRONTS {
        simulate(3, async |cluster| {
            let scene = Scene::new(cluster, *new).await;
            scene.client("before").publish_all(&["a"]).await;
            cluster.machine(0).expects_panics = true;
            cluster.replica(0, QUEUE).unwrap().scope().call::<()>(|| panic!("as planned"));
            until("another replica leads", async || cluster.leader(QUEUE).is_some_and(|node| node != 0)).await;
            pass_seconds(1).await;
            let mut client = scene.client_at(0, "after");
            client.publish_all(&["b"]).await;
            assert_eq!([client.ack_next().await, client.ack_next().await], ["a", "b"]);
            assert!(problems(cluster, None).await.contains("partition 0 of topic 'jobs' has stopped because of a bug"));
        });
    }
}

/// Stops all replicas of the queue at a start, and checks that `delete` frees its name and its files.
async fn delete_while_stopped(scene: Scene, delete: impl AsyncFnOnce()) {
    let cluster = &scene.cluster;
    scene.client("before").publish_all(&["old"]).await;
    let folder = format!("/data/logs/{}", cluster.replica(0, QUEUE).unwrap().replica().log().key());
    until_checkpointed(cluster).await;
    plant_at(cluster, Site::LoadState);
    restart_all(cluster).await;
    until("all replicas have stopped", async || stopped_count(cluster) == 3).await;
    let (_, refusal) = publish(cluster, 2, QUEUE).await;
    assert!(refusal.contains("partition 0 of topic 'jobs' has stopped on node"), "{refusal}");

    delete().await;
    let is_removed = |node| cluster.machine(node).disk.list(folder.as_ref()).is_err();
    until("the logs are removed", async || (0..3).all(is_removed)).await;
    until("the cluster is healthy", async || problems(cluster, None).await.is_empty()).await;
    assert_eq!(stopped_count(cluster), 0);
    let mut client = scene.client("after");
    client.declare().await;
    assert_eq!(client.publish("new").await, Outcome::Done);
    assert_eq!(client.ack_next().await, "new");
    plant(None);
}

#[test]
fn the_topic_can_be_deleted_while_all_replicas_are_stopped() {
    for new in [http::new, amqp::new, sqs::new, redis::new] {
        simulate(3, async |cluster| {
            let delete = async || drop(cluster.ask(&format!("DELETE /v1/topics/{QUEUE}"), Value::Null).await);
            delete_while_stopped(Scene::new(cluster, new).await, delete).await;
        });
    }
}

/// Checks that `queue delete` does not guess that the queue has no other readers, and names the command that works.
async fn check_queue_delete_is_refused(cluster: &Cluster, group: &str) {
    let request = v1::DeleteQueueRequest { topic: QUEUE.into(), group: group.into(), partition: None };
    let refusal = cluster.admin(0, async move |admin| admin.delete_queue(request).await).await.unwrap_err().message;
    assert!(refusal.contains("has stopped") && refusal.contains("'highwater topic delete jobs'"), "{refusal}");
}

#[test]
fn a_stopped_queue_is_deleted_through_amqp_unless_a_condition_needs_its_counts() {
    simulate(3, async |cluster| {
        let delete = async |if_unused, if_empty| {
            let method = Method::QueueDelete { queue: QUEUE.into(), if_unused, if_empty, no_wait: false };
            amqp::connect(cluster, 2).await.unwrap().exchange(&encoded(2, &method)).await
        };
        delete_while_stopped(Scene::new(cluster, amqp::new).await, async || {
            check_queue_delete_is_refused(cluster, "amqp").await;
            for refusal in [delete(true, false).await, delete(false, true).await] {
                assert!(format!("{refusal:?}").contains("has stopped because of a bug"), "{refusal:?}");
            }
            assert_eq!(delete(false, false).await, Some(Method::QueueDeleteOk { messages: 0 }));
        })
        .await;
    });
}

#[test]
fn a_stopped_queue_is_deleted_through_sqs() {
    simulate(3, async |cluster| {
        delete_while_stopped(Scene::new(cluster, sqs::new).await, async || {
            check_queue_delete_is_refused(cluster, "sqs").await;
            let (outcome, answer) = sqs::Sqs(cluster.clone(), 2).call("DeleteQueue", json!({"QueueUrl": QUEUE})).await;
            assert_eq!(outcome, Outcome::Done, "{answer}");
        })
        .await;
    });
}

#[test]
fn a_stopped_stream_is_deleted_through_redis() {
    simulate(3, async |cluster| {
        delete_while_stopped(Scene::new(cluster, redis::new).await, async || {
            let answer = redis::connect(cluster, 2).await.unwrap().call(&["DEL", QUEUE]).await;
            assert_eq!(told_by(answer.as_ref()), Outcome::Done, "{answer:?}");
        })
        .await;
    });
}

#[test]
fn a_stopped_coordinator_has_its_own_advice_and_returns_with_a_restart() {
    simulate(1, async |cluster| {
        Scene::new(cluster, amqp::new).await;
        commit(cluster, 0).await;
        cluster.machine(0).expects_panics = true;
        let coordinators = cluster.machine(0).serving().unwrap().router.open_coordinators();
        let count = coordinators.len();
        coordinators.into_iter().for_each(|(_, handle)| handle.replica().scope().fail("as planned"));
        until("they have stopped", async || stopped_count(cluster) == count).await;

        let health = cluster.admin(0, async |admin| admin.cluster_health(v1::ClusterHealthRequest::default()).await);
        let said = format!("{:?}", health.await.unwrap().problems);
        assert!(said.contains("A group coordinator has stopped") && !said.contains("topic delete"), "{said}");
        check_queue_delete_is_refused(cluster, "amqp").await;

        restart_all(cluster).await;
        until("they have leaders", async || !problems(cluster, None).await.contains("no leader")).await;
        commit(cluster, 0).await;
    });
}

#[test]
fn a_queue_in_memory_ends_with_the_panic_of_its_host() {
    simulate(1, async |cluster| {
        plant_at(cluster, Site::Host);
        let status = cluster.admin(0, async |admin| {
            let vhost = admin.virtual_host("/").unwrap();
            vhost.declare_queue(DeclareQueue { name: QUEUE.into(), ..Default::default() }).await.unwrap();
            vhost.queue_status(QUEUE).await.map(drop)
        });
        let refusal = status.await.unwrap_err().text;
        assert!(refusal.contains("no queue"), "{refusal}");
        plant(None);
    });
}
