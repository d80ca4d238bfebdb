//! A deletion that depends on a queue's messages takes no record along that arrives after the check.

use std::time::Duration;

use highwater_amqp_wire::Method;
use highwater_broker::partition::SEAL_TIMEOUT;
use highwater_routing::table::{Table, Value as Argument};
use highwater_tests::wait::until;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::amqp_queues::declare_with;
use super::cluster::{Cluster, pass_seconds, simulate};
use super::deletions::commit;
use super::drivers::sqs::Sqs;
use super::drivers::{NewDriver, Outcome, QUEUE, amqp, grpc, http, sqs};
use super::machine::Power;

#[derive(Clone, Copy, Debug)]
enum Deletion {
    IfEmpty,
    /// The same for a queue that SQS has created.
    OfSqs,
    /// The same for a stream.
    OfStream,
    /// `highwater queue delete`, with a consumer group on the topic.
    ByOperator,
    /// The end of the last consumer, with a consumer group on the topic.
    Automatic,
}

fn delete(if_empty: bool) -> Method {
    Method::QueueDelete { queue: QUEUE.into(), if_unused: false, if_empty, no_wait: false }
}

fn exists(cluster: &Cluster) -> bool {
    cluster.replica(0, QUEUE).is_some()
}

/// Returns whether a record that is written so long after the start of a deletion is confirmed, and whether the queue remains.
async fn race(cluster: &Cluster, deletion: Deletion, writer: NewDriver, pause_ms: u64) -> (bool, bool) {
    let mut deleter = match deletion {
        Deletion::IfEmpty => {
            declare_with(cluster, QUEUE, Table::from([("x-initial-partitions", Argument::I32(2))])).await
        }
        Deletion::OfSqs => {
            Sqs(cluster.clone(), 1).call("CreateQueue", json!({"QueueName": QUEUE})).await;
            until("all nodes know the queue", async || (0..3).all(|node| cluster.replica(node, QUEUE).is_some())).await;
            declare_with(cluster, QUEUE, Table::default()).await
        }
        Deletion::OfStream => declare_with(cluster, QUEUE, Table::from([("x-queue-type", "stream".into())])).await,
        Deletion::ByOperator => declare_with(cluster, QUEUE, Table::default()).await,
        Deletion::Automatic => {
            let mut client = amqp::connect(cluster, 1).await.unwrap();
            let mut declare = crate::amqp::harness::declare(QUEUE, Table::default());
            if let Method::QueueDeclare { is_auto_delete, .. } = &mut declare {
                *is_auto_delete = true;
            }
            client.call(declare).await;
            client.consume(QUEUE).await;
            client
        }
    };
    if matches!(deletion, Deletion::ByOperator | Deletion::Automatic) {
        commit(cluster, 0).await;
    }
    let mut writer = writer(cluster.clone(), 0, "writer");
    let deleting = async move {
        match deletion {
            Deletion::IfEmpty | Deletion::OfSqs | Deletion::OfStream => drop(deleter.call(delete(true)).await),
            Deletion::ByOperator => {
                drop(cluster.http(1, &format!("DELETE /v1/queues/{QUEUE}/amqp"), "", &Value::Null).await);
            }
            Deletion::Automatic => drop(deleter),
        }
    };
    let writing = async {
        sleep(Duration::from_millis(pause_ms)).await;
        writer.publish("late").await
    };
    let ((), outcome) = tokio::join!(deleting, writing);
    pass_seconds(1).await;
    let remains = exists(cluster);
    if remains {
        let outcome = timeout(Duration::from_secs(1), writer.publish("next")).await;
        assert_eq!(outcome, Ok(Outcome::Done), "a refused deletion lifts its seal");
    }
    amqp::connect(cluster, 2).await.unwrap().call(delete(false)).await;
    until("the queue is deleted", async || !exists(cluster)).await;
    (outcome == Outcome::Done, remains)
}

/// Moves a write through all steps of a deletion. Returns the pauses after which it was confirmed and lost.
async fn lost_writes(cluster: &Cluster, deletion: Deletion) -> Vec<u64> {
    let mut lost = Vec::new();
    let mut too_late = 0;
    // The records of gRPC's driver are so old that they expire at once in a queue of SQS.
    let other: NewDriver = if matches!(deletion, Deletion::OfSqs) { sqs::new } else { grpc::new };
    for (pause_ms, writer) in (0..).step_by(2).zip([http::new, other].into_iter().cycle()) {
        let (is_confirmed, remains) = race(cluster, deletion, writer, pause_ms).await;
        println!("{deletion:?} after {pause_ms} ms: confirmed {is_confirmed}, remains {remains}");
        if is_confirmed && !remains {
            lost.push(pause_ms);
        }
        too_late = if is_confirmed { 0 } else { too_late + 1 };
        if too_late == 6 {
            break;
        }
    }
    lost
}

#[test]
fn no_deletion_takes_a_confirmed_record_of_another_protocol_along() {
    for deletion in [Deletion::IfEmpty, Deletion::ByOperator, Deletion::Automatic] {
        simulate(3, async |cluster| assert_eq!(lost_writes(cluster, deletion).await, [0; 0], "{deletion:?}"));
    }
}

#[test]
fn neither_does_that_of_a_stream_or_of_a_queue_that_sqs_has_created() {
    for deletion in [Deletion::OfSqs, Deletion::OfStream] {
        simulate(3, async |cluster| assert_eq!(lost_writes(cluster, deletion).await, [0; 0], "{deletion:?}"));
    }
}

#[cfg(debug_assertions)]
#[test]
fn every_deletion_would_lose_records_without_its_seal() {
    use highwater_broker::planted::{Bug, plant};

    plant(Some(Bug::SealIgnored));
    for deletion in [Deletion::IfEmpty, Deletion::ByOperator, Deletion::Automatic] {
        simulate(3, async |cluster| assert!(!lost_writes(cluster, deletion).await.is_empty(), "{deletion:?}"));
    }
    plant(None);
}

#[test]
fn the_next_leader_keeps_a_seal_and_lifts_it_when_its_caller_has_failed() {
    simulate(3, async |cluster| {
        declare_with(cluster, QUEUE, Table::default()).await;
        cluster.lead(QUEUE, 0).await;
        let sealed_at = Instant::now();
        let partition = cluster.replica(0, QUEUE).unwrap();
        cluster.admin(0, async move |_| partition.add_seal(1).await).await.unwrap();
        cluster.set(0, Power::Off);
        until("another node leads", async || cluster.leader(QUEUE).is_some()).await;

        let mut publisher = amqp::new(cluster.clone(), 1, "publisher");
        let _gives_up = timeout(SEAL_TIMEOUT / 2, publisher.publish("early")).await;
        let stored = || cluster.replica(1, QUEUE).unwrap().record_count();
        until("the seal is lifted", async || stored() > 0).await;
        assert!(sealed_at.elapsed() >= SEAL_TIMEOUT);
    });
}
