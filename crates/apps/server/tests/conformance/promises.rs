//! The promises that hold for every front. With three nodes, clients use one that does not lead the queue.

use highwater_proto::v1;
use highwater_tests::wait::until;
use highwater_types::Offset;
use serde_json::Value;

use super::cluster::pass_seconds;
use super::drivers::{Outcome, QUEUE, Scene};
use super::machine::Power;

/// Longer than a lease lasts by default.
pub(super) const LEASE_SECONDS: u64 = 35;

pub(super) async fn a_message_has_one_worker_and_ends_with_its_ack(scene: &Scene) {
    let (mut one, mut other) = (scene.client("one"), scene.client_at(0, "other"));
    one.publish_all(&["a", "b"]).await;
    let held = one.next().await;
    scene.assert_delivered([&held.body, &other.ack_next().await], ["a", "b"]);
    assert_eq!(other.take_within(3).await, None);
    assert_eq!(one.settle(&held, false).await, Outcome::Done);
    assert_eq!(other.ack_next().await, held.body);
    drop(other);
    pass_seconds(LEASE_SECONDS).await;
    assert_eq!(one.take_within(1).await, None);
}

pub(super) async fn a_power_loss_keeps_messages_and_acks(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    client.publish_all(&["held", "acked", "waiting"]).await;
    let held = client.next().await.body;
    let acked = client.ack_next().await;
    (0..cluster.size()).for_each(|node| cluster.set(node, Power::Off));
    pass_seconds(1).await;
    cluster.mend().await;
    let later = [client.ack_next().await, client.ack_next().await];
    assert!(later.contains(&held), "{held} is not among {later:?}");
    scene.assert_delivered([&later[0], &acked, &later[1]], ["held", "acked", "waiting"]);
    assert_eq!(client.take_within(3).await, None);
}

pub(super) async fn a_planned_change_of_leader_keeps_a_lease_or_refuses_its_ack(scene: &Scene) {
    let (mut one, mut other) = (scene.client("one"), scene.client_at(1, "other"));
    one.publish_all(&["a"]).await;
    let held = one.next().await;
    scene.lead(1).await;
    if !one.hands_leases_over() {
        assert_eq!(one.settle(&held, true).await, Outcome::Refused);
        return assert_eq!(other.ack_next().await, "a");
    }
    assert_eq!([other.take_within(3).await, one.take().await], [None, None]);
    assert_eq!(one.settle(&held, true).await, Outcome::Done);
}

pub(super) async fn work_goes_on_beside_a_broken_link_or_a_frozen_leader(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    client.publish_all(&["a", "b"]).await;
    cluster.cut(0, 2);
    pass_seconds(5).await;
    let first = client.ack_next().await;
    cluster.mend().await;
    pass_seconds(10).await;
    cluster.set(0, Power::Frozen);
    pass_seconds(5).await;
    client.publish_all(&["c"]).await;
    scene.assert_delivered([&first, &client.ack_next().await, &client.ack_next().await], ["a", "b", "c"]);
}

pub(super) async fn the_ack_of_a_lost_lease_is_not_confirmed(scene: &Scene) {
    let (mut first, mut second) = (scene.client_at(0, "first"), scene.client("second"));
    first.publish_all(&["a"]).await;
    let lost = first.next().await;
    scene.cluster.set(0, Power::Frozen);
    pass_seconds(2).await;
    let held = second.next().await;
    scene.cluster.set(0, Power::On);
    if first.settle(&lost, true).await == Outcome::Done {
        // Then it is the ack of the message, which nobody can ack again.
        assert!(first.acks_by_id());
        assert_eq!(second.settle(&held, true).await, Outcome::Refused);
    }
    assert_eq!(held.body, lost.body);
}

pub(super) async fn an_outcome_after_the_ack_of_another_worker_is_not_confirmed(scene: &Scene) {
    let mut workers = [scene.client("failing"), scene.client("acking")];
    workers[0].publish_all(&["a", "b"]).await;
    let late = [workers[0].next().await, workers[1].next().await];
    pass_seconds(LEASE_SECONDS).await;
    let mut other = scene.client("other");
    let Some(taken) = other.take_within(3).await else {
        // The leases of this front do not expire.
        return assert_eq!(workers[1].settle(&late[1], true).await, Outcome::Done);
    };
    assert_eq!(other.settle(&taken, true).await, Outcome::Done);
    other.ack_next().await;
    assert_ne!(workers[0].settle(&late[0], false).await, Outcome::Done);
    if !other.may_repeat_acks() {
        assert_ne!(workers[1].settle(&late[1], true).await, Outcome::Done);
    }
}

pub(super) async fn an_unknown_outcome_is_no_refusal(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    cluster.keep_on_two(QUEUE).await;
    client.publish_all(&["a"]).await;
    cluster.set(1, Power::Frozen);
    let (outcome, ()) = tokio::join!(client.publish("b"), async {
        pass_seconds(45).await;
        cluster.mend().await;
    });
    assert_eq!([client.ack_next().await, client.ack_next().await], ["a", "b"]);
    assert_ne!(outcome, Outcome::Refused);
}

pub(super) async fn a_jump_of_the_clock_takes_no_message(scene: &Scene) {
    let (mut one, mut other) = (scene.client("one"), scene.client("other"));
    one.publish_all(&["held", "waiting"]).await;
    let held = one.next().await;
    for days in [30, -30, 0] {
        scene.cluster.machine(0).clock_ahead_ms = days * 86_400_000;
        pass_seconds(6).await;
    }
    scene.assert_delivered([&held.body, &other.ack_next().await], ["held", "waiting"]);
    assert_eq!(one.settle(&held, true).await, Outcome::Done);
}

pub(super) async fn acks_delete_nothing_that_another_group_has_not_finished(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    cluster.configure(QUEUE, &[("segment.ms", "1000")]).await;
    cluster.set_queue(QUEUE, "archive", v1::QueueSettings::default()).await.unwrap();
    client.publish_all(&["a"]).await;
    client.ack_next().await;
    pass_seconds(20).await;
    assert_eq!(cluster.ask(&format!("GET /v1/queues/{QUEUE}/archive"), Value::Null).await["waiting"], 1);
    cluster.ask(&format!("POST /v1/queues/{QUEUE}/archive/purge"), Value::Null).await;
    until("the space is freed", async || cluster.replica(0, QUEUE).unwrap().watermarks().log_start > Offset::ZERO)
        .await;
}

/// Its declaration would otherwise create it again, with its acked messages.
pub(super) async fn a_deleted_queue_is_gone(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    client.publish_all(&["a"]).await;
    client.ack_next().await;
    cluster.ask(&format!("DELETE /v1/queues/{QUEUE}/{}", scene.group_of(&*client)), Value::Null).await;
    pass_seconds(3).await;
    let image = cluster.machine(0).serving().unwrap().router.image();
    assert!(image.topology().queue("/", QUEUE).is_none() && image.sqs_queue(QUEUE).is_none());
    assert_eq!(cluster.ask("GET /v1/queues", Value::Null).await["queues"], serde_json::json!([]));
}

pub(super) async fn a_purge_takes_what_waits(scene: &Scene) {
    let mut client = scene.client("one");
    client.publish_all(&["a", "b"]).await;
    assert_eq!(
        scene.cluster.ask(&format!("POST /v1/queues/{QUEUE}/{}/purge", scene.group_of(&*client)), Value::Null).await["messages"],
        2
    );
    client.publish_all(&["c"]).await;
    assert_eq!(client.ack_next().await, "c");
}

pub(super) async fn a_limit_of_attempts_is_applied_or_refused(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    // The default is the hardest case, because it may not look like a change.
    let attempts_max = highwater_service::default_queue_settings().attempts_max;
    if let Err(refusal) = cluster
        .set_queue(QUEUE, scene.group_of(&*client), v1::QueueSettings { attempts_max, ..Default::default() })
        .await
    {
        return assert!(refusal.contains("'max-attempts' belongs to the SQS queue"), "{refusal}");
    }
    client.publish_all(&["poison"]).await;
    for _ in 0..attempts_max.unwrap() {
        let taken = client.take_within(60).await.unwrap();
        assert_eq!(client.settle(&taken, false).await, Outcome::Done);
    }
    assert_eq!(client.take_within(3).await, None);
    assert_eq!(
        cluster.ask(&format!("GET /v1/queues/{QUEUE}/{}", scene.group_of(&*client)), Value::Null).await["dead"],
        1
    );
}
