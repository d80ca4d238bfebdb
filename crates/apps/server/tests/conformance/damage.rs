//! A message that the disk damages while the node runs.

use std::time::Duration;

use highwater_storage::inspect;
use highwater_storage::testing::read_file;
use highwater_tests::wait::until;
use highwater_types::Offset;
use serde_json::json;

use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::{Outcome, QUEUE, Scene, http};
use super::machine::Power;

const DAMAGED: &str = "a message that the disk will damage";

/// Flips a bit of [`DAMAGED`], and returns a function that flips it back.
fn damage(cluster: &Cluster, node: usize) -> impl Fn() + use<> {
    let folder = format!("/data/logs/{}", cluster.replica(node, QUEUE).unwrap().replica().log().key());
    let disk = cluster.machine(node).disk.clone();
    let found = inspect::log_files(&disk, folder.as_ref()).unwrap().segments.into_iter().find_map(|file| {
        let position = read_file(&disk, &file.path).windows(DAMAGED.len()).position(|it| it == DAMAGED.as_bytes())?;
        Some((file.path, position as u64))
    });
    let (file, position) = found.unwrap();
    let flip = move || disk.flip_bit(&file, position, 0).unwrap();
    flip();
    flip
}

pub(super) async fn work_goes_on_up_to_a_damaged_message_and_health_names_it(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    client.publish_all(&["a", "b", DAMAGED, "c"]).await;
    let undo = damage(cluster, 0);
    assert_eq!(client.ack_next().await, "a");
    let held = client.next().await;
    assert_eq!(scene.client("two").take_within(3).await, None);
    assert_eq!(client.settle(&held, true).await, Outcome::Done);

    let health = cluster.admin(0, async |admin| admin.cluster_health(Default::default()).await).await.unwrap();
    let names_it = |text: &str| text.contains(".segment, with offsets 0..4, is damaged at byte");
    assert!(health.problems.iter().any(|problem| names_it(&problem.text)), "{health:?}");

    undo();
    assert_eq!([client.ack_next().await, client.ack_next().await], [DAMAGED, "c"]);
    assert_eq!(client.take_within(1).await, None);
}

#[test]
fn an_answer_ends_before_a_damaged_message_and_a_reader_is_told_the_file() {
    simulate(1, async |cluster| {
        let mut client = Scene::new(cluster, http::new).await.client("one");
        client.publish_all(&["a", "b", "c", DAMAGED, "d"]).await;
        // The queue group reads ahead, so that it leases the damaged message together with others.
        assert_eq!(client.ack_next().await, "a");
        pass_seconds(1).await;
        let _undo = damage(cluster, 0);
        let answer =
            cluster.ask(&format!("POST /v1/queues/{QUEUE}/{}/receive", client.group()), json!({"max": 9})).await;
        let values = answer["messages"].as_array().unwrap().iter().map(|message| message["value"].as_str().unwrap());
        assert_eq!(Vec::from_iter(values), ["b", "c"]);

        let (replica, wanted) = (cluster.replica(0, QUEUE).unwrap(), [Offset::new(3).unwrap()]);
        let read = cluster.admin(0, async move |_| replica.records_within(&wanted, 1, Duration::ZERO).await);
        let refusal = read.await.unwrap_err().to_string();
        assert!(refusal.contains(".segment") && refusal.contains("highwater cluster health"), "{refusal}");
    });
}

#[test]
fn leaders_go_on_while_a_replica_waits_for_an_entry_without_an_intact_copy() {
    simulate(3, async |cluster| {
        let mut client = Scene::new(cluster, http::new).await.client_at(0, "one");
        let log = |node| cluster.replica(node, QUEUE).unwrap().replica().log().clone();
        cluster.set(2, Power::Off);
        pass_seconds(10).await;
        client.publish_all(&["a", DAMAGED, "b"]).await;
        pass_seconds(10).await;
        let [undo, _] = [0, 1].map(|node| {
            log(node).seal().unwrap();
            damage(cluster, node)
        });
        cluster.mend().await;
        for leader in [0, 1, 0] {
            cluster.lead(QUEUE, leader).await;
            pass_seconds(15).await;
            client.publish_all(&["more"]).await;
            assert_eq!(log(2).state().log_end.get(), 1);
            let health = cluster.admin(0, async |admin| admin.cluster_health(Default::default()).await).await.unwrap();
            assert!(health.problems.iter().any(|it| it.text.contains("2 of 3 replicas in sync")), "{health:?}");
        }

        undo();
        until("the replica has caught up", async || log(2).state().log_end.get() == 6).await;
        cluster.lead(QUEUE, 2).await;
        for body in ["a", DAMAGED, "b", "more"] {
            assert_eq!(client.ack_next().await, body);
        }
    });
}
