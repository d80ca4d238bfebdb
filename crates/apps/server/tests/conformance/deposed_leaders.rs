//! A leader that continues after a freeze, and has not yet heard that another one was elected.

use std::time::Duration;

use highwater_broker::partition::{PartitionHandle, Position, ReadError, ReadFrom};
use highwater_tests::wait::until;
use highwater_types::{Offset, Timestamp};
use serde_json::json;

use super::cluster::{Cluster, pass_seconds, simulate};
use super::machine::Power;
use super::shared_queues::create_topic;

const TOPIC: &str = "orders";

/// Returns the replica of the first node, which has one of two acknowledged records.
async fn deposed(cluster: &Cluster, idle_seconds: u64) -> PartitionHandle {
    let produce = format!("POST /v1/topics/{TOPIC}/messages");
    create_topic(cluster, TOPIC, 1).await;
    cluster.lead(TOPIC, 0).await;
    cluster.ask(&produce, json!(1)).await;
    pass_seconds(idle_seconds).await;
    let replica = cluster.replica(0, TOPIC).unwrap();
    cluster.set(0, Power::Frozen);
    cluster.cut(0, 1);
    cluster.cut(0, 2);
    let is_stored = async || cluster.http(2, &produce, "", &json!(2)).await.is_some_and(|(status, _)| status == 201);
    until("another node leads", is_stored).await;
    cluster.set(0, Power::On);
    replica
}

#[test]
fn it_does_not_answer_that_no_record_has_a_later_time() {
    for idle_seconds in [0, 30] {
        simulate(3, async |cluster| {
            let replica = deposed(cluster, idle_seconds).await;
            let later = Position::Timestamp(Timestamp::MAX);
            let found = cluster.admin(0, async move |_| replica.resolve(later).await).await;
            assert!(matches!(found, Err(ReadError::NotLeader { .. })), "{found:?}");
        });
    }
}

#[test]
fn it_does_not_give_its_last_record_as_the_end() {
    for idle_seconds in [0, 30] {
        simulate(3, async |cluster| {
            let replica = deposed(cluster, idle_seconds).await;
            let from = Offset::new(0).unwrap();
            let all = ReadFrom { from, bytes_max: 1 << 20, bytes_min: 1, wait: Duration::ZERO, may_follow: false };
            let read = cluster.admin(0, async move |_| replica.read(all).await).await;
            assert!(matches!(read, Err(ReadError::NotLeader { .. })), "{read:?}");
        });
    }
}
