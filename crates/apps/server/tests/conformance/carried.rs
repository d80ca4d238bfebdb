//! The space of a queue follows its unfinished messages, which stay what they were.

use highwater_proto::v1;
use highwater_service::{Append, Budget, Client, FetchTopic, Received};
use highwater_tests::wait::until;
use highwater_types::batch::{BatchBuilder, Compression};
use serde_json::Value;

use super::cluster::{Cluster, pass_seconds, simulate};
use super::conditions::{move_to_bucket, restore};
use super::drivers::{Driver, Outcome, QUEUE, Scene, Taken, http};
use super::machine::Power;
use super::promises::LEASE_SECONDS;

/// Leaves the messages "a" and "b" with two workers, among large ones that are acked, and waits until those are gone.
async fn carry_two(scene: &Scene, nodes: &[usize]) -> Vec<(Box<dyn Driver>, Taken)> {
    let (mut client, large, mut holders) = (scene.client("busy"), "x".repeat(40_000), Vec::new());
    for body in ["a", "b"] {
        let mut holder = scene.client(body);
        holder.publish_all(&[body]).await;
        let held = holder.next().await;
        holders.push((holder, held));
        for body in [&large, &large, "small"] {
            client.publish_all(&[body]).await;
            assert_eq!(client.ack_next().await, body);
        }
    }
    until_small(&scene.cluster, nodes).await;
    holders
}

async fn until_small(cluster: &Cluster, nodes: &[usize]) {
    let is_small = |node: &usize| cluster.replica(*node, QUEUE).is_some_and(|replica| replica.size_bytes() < 8_000);
    until("the acked messages have left the disks", async || nodes.iter().all(is_small)).await;
}

pub(super) async fn carried_messages_keep_their_leases(scene: &Scene) {
    let mut holders = carry_two(scene, &Vec::from_iter(0..scene.cluster.size())).await;
    let mut other = scene.client("other");
    assert_eq!(other.take().await, None);
    for ((holder, held), is_ack) in holders.iter_mut().zip([true, false]) {
        assert_eq!(holder.settle(held, is_ack).await, Outcome::Done);
    }
    drop(holders);
    assert_eq!(other.ack_next().await, "b");
    assert_eq!(other.take_within(1).await, None);
}

async fn deliver_in_order(scene: &Scene) {
    let mut client = scene.client("last");
    client.publish_all(&["c"]).await;
    assert_eq!([client.ack_next().await, client.ack_next().await, client.ack_next().await], ["a", "b", "c"]);
    assert_eq!(client.take_within(1).await, None);
}

pub(super) async fn a_node_that_was_down_gets_carried_messages_and_delivers_them(scene: &Scene) {
    let cluster = &scene.cluster;
    cluster.set(1, Power::Off);
    pass_seconds(5).await;
    drop(carry_two(scene, &[0, 2]).await);
    cluster.mend().await;
    pass_seconds(LEASE_SECONDS).await;
    cluster.lead(QUEUE, 1).await;
    until_small(cluster, &[1]).await;
    deliver_in_order(scene).await;
}

pub(super) async fn carried_messages_survive_a_restore(scene: &Scene) {
    drop(carry_two(scene, &[0]).await);
    move_to_bucket(&scene.cluster).await;
    restore(&scene.cluster, 1_000).await;
    deliver_in_order(scene).await;
}

const DELAYED: i64 = 20_000;

/// Writes messages of which each is due a minute before the previous one, and the last at the returned time.
async fn write_delayed(admin: Client) -> i64 {
    let (mut builder, now) = (BatchBuilder::new(Compression::None), admin.clock().now());
    for number in 0..DELAYED {
        let delay = ((DELAYED - number) * 60_000).to_string();
        builder.append(now, None, Some(number.to_string().as_bytes()), &[("delay", Some(delay.as_bytes()))]).unwrap();
    }
    let request = Append {
        topics: vec![(FetchTopic::Name(QUEUE.into()), vec![(0, Received::Batch(builder.finish().unwrap()))])],
        acks: Ok(v1::Acks::default()),
        transactional_id: None,
        adds_partitions: false,
        accepts_any_sequence: false,
        permit: admin.budget(Budget::ProduceRequests).acquire(1 << 20).await.unwrap(),
    };
    admin.append(request).await.remove(0).1.remove(0).batch.unwrap().await.unwrap();
    now.as_ms() + 60_000
}

pub(super) async fn delayed_messages_wait_on_disk_across_a_change_of_leader(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    cluster
        .set_queue(QUEUE, client.group(), v1::QueueSettings { entries_max: Some(2_000), ..Default::default() })
        .await
        .unwrap();
    cluster.admin(0, write_delayed).await;
    client.publish_all(&["a"]).await;
    assert_eq!(client.ack_next().await, "a");
    cluster.set(0, Power::Off);
    pass_seconds(5).await;
    let image = cluster.replica(1, QUEUE).unwrap().queues().image();
    assert!(image.queues().all(|(_, queue)| queue.delayed_spans().count() > 20));
    assert_eq!(
        cluster.ask(&format!("GET /v1/queues/{QUEUE}/{}", client.group()), Value::Null).await["delayed"],
        DELAYED
    );
    assert_eq!(client.take().await, None);
    pass_seconds(55).await;
    assert_eq!(client.ack_next().await, (DELAYED - 1).to_string());
    assert_eq!(client.take().await, None);
}

#[test]
fn operators_see_delayed_messages_on_disk_with_their_own_times() {
    simulate(1, async |cluster| {
        Scene::new(cluster, http::new).await;
        let first_due = cluster.admin(0, write_delayed).await;
        let with_time = |offset| (offset, first_due + (DELAYED - 1 - offset) * 60_000);
        for (delayed, from, expected) in
            [(Some(true), 0, [19_999, 19_998, 19_997]), (None, 1_023, [1_023, 1_024, 1_025])]
        {
            let (topic, group) = (QUEUE.into(), "workers".into());
            let request =
                v1::PeekQueueRequest { topic, group, delayed, from: Some(from), messages_max: 3, ..Default::default() };
            let peeked = cluster.admin(0, async move |admin| admin.peek_queue(request).await).await.unwrap().messages;
            assert_eq!(
                Vec::from_iter(peeked.into_iter().map(|it| (it.offset, it.status.unwrap().deliver_at_ms))),
                expected.map(with_time)
            );
        }
        let request =
            v1::LocateRequest { topic: QUEUE.into(), partition: Some(0), offset: Some(5_000), ..Default::default() };
        let located = cluster.admin(0, async move |admin| admin.locate_messages(request).await).await.unwrap();
        assert_eq!(located.messages[0].groups[0].status.as_ref().unwrap().deliver_at_ms, with_time(5_000).1);
    });
}
