//! The promises of every front once more, on a queue that is attached to a topic with three partitions.

use super::cluster::{Cluster, simulate};
use super::drivers::{self, Driver, NewDriver, QUEUE, Scene, in_turn};
use super::shared_queues::{PARTITIONS, attach, create_topic};
use super::{promises, random};

/// The protocol depends on the node, so that both work together.
fn either(cluster: Cluster, node: usize, name: &str) -> Box<dyn Driver> {
    if node == 1 { drivers::sqs::new(cluster, node, name) } else { drivers::amqp::new(cluster, node, name) }
}

fn share_consumer(cluster: Cluster, _: usize, name: &str) -> Box<dyn Driver> {
    in_turn::new(PARTITIONS, |partition| {
        drivers::share::of_partition(cluster.clone(), &format!("{name}-{partition}"), partition)
    })
}

fn redis_client(cluster: Cluster, node: usize, name: &str) -> Box<dyn Driver> {
    in_turn::new(PARTITIONS, |partition| drivers::redis::of_partition(cluster.clone(), node, name, partition))
}

/// `name` is that by which the driver asks for its queue or its group. Redis's clients cannot join the group of a queue, so
/// they have none here, and get a group of their own beside the queue.
async fn scene(cluster: &Cluster, new: NewDriver, name: Option<&'static str>) -> Scene {
    create_topic(cluster, QUEUE, PARTITIONS).await;
    attach(cluster, name.unwrap_or(QUEUE), QUEUE).await;
    match name {
        Some(name) => Scene::of_existing(cluster, new).await.attached_as(name),
        None => Scene::new(cluster, new).await,
    }
}

/// Makes a test of each promise for each front. The promises expect the first node to lead, and the random faults do not.
macro_rules! table {
    (fronts { $($front:ident: $new:expr, $name:expr;)+ } promises $promises:tt) => {
        $(mod $front {
            use super::*;

            table!($new, $name, $promises);

            #[test]
            fn random_faults_lose_and_repeat_nothing() {
                simulate(3, async |cluster| {
                    random::random_faults_lose_and_repeat_nothing(&scene(cluster, $new, $name).await).await;
                });
            }
        })+
    };
    ($new:expr, $name:expr, { $($promise:ident: $size:expr,)+ }) => {
        $(#[test]
        fn $promise() {
            simulate($size, async |cluster| {
                let scene = scene(cluster, $new, $name).await;
                scene.lead(0).await;
                promises::$promise(&scene).await;
            });
        })+
    };
}

table! {
    fronts {
        amqp: drivers::amqp::new, Some(QUEUE);
        grpc: drivers::grpc::new, Some(drivers::http::GROUP);
        http: drivers::http::new, Some(drivers::http::GROUP);
        lines: drivers::lines::new, Some(drivers::http::GROUP);
        redis: redis_client, None;
        share: share_consumer, Some(drivers::http::GROUP);
        sqs: drivers::sqs::new, Some(QUEUE);
    }
    promises {
        a_message_has_one_worker_and_ends_with_its_ack: 3,
        a_power_loss_keeps_messages_and_acks: 3,
        a_planned_change_of_leader_keeps_a_lease_or_refuses_its_ack: 3,
        work_goes_on_beside_a_broken_link_or_a_frozen_leader: 3,
        the_ack_of_a_lost_lease_is_not_confirmed: 3,
        an_outcome_after_the_ack_of_another_worker_is_not_confirmed: 1,
        a_jump_of_the_clock_takes_no_message: 1,
        a_limit_of_attempts_is_applied_or_refused: 1,
        a_purge_takes_what_waits: 1,
    }
}

#[test]
fn random_faults_lose_and_repeat_nothing_for_the_workers_of_amqp_and_sqs_together() {
    simulate(3, async |cluster| {
        random::random_faults_lose_and_repeat_nothing(&scene(cluster, either, Some(QUEUE)).await).await;
    });
}
