//! Members with `group.protocol=consumer` (KIP-848) that come and go under random faults.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use highwater_tests::Dice;
use highwater_tests::history::{Finding, Kind, Member};
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::cluster::{Cluster, simulate};
use super::drivers::QUEUE;
use super::drivers::share::exchange;
use super::random::{Run, cause_faults};
use crate::kafka::harness::text;
use crate::kafka::requests::name;

/// `UNKNOWN_MEMBER_ID`, `GROUP_ID_NOT_FOUND` and `FENCED_MEMBER_EPOCH`.
const FENCED: [i16; 3] = [25, 69, 110];

#[test]
fn a_partition_has_one_reader_under_random_faults() {
    simulate(3, async |cluster| {
        let (findings, assigned) = come_and_go_during(cluster, cause_faults(cluster)).await;
        assert_eq!(findings, []);
        assert!(assigned > 6, "no partition has moved");
    });
}

pub(super) async fn come_and_go_during(cluster: &Cluster, faults: impl Future<Output = ()>) -> (Vec<Finding>, usize) {
    cluster.ask("POST /v1/topics", json!({"name": QUEUE, "partitions": 6})).await;
    cluster.admin(0, async |admin| admin.find_group_coordinator("readers").await.map(drop)).await.unwrap();
    let run = Run::new();
    let seat = async |first: u32| {
        for member in (first..).step_by(3).take_while(|_| !run.is_over.get()) {
            let (node, epoch, topic, held) = Default::default();
            Consumer { cluster, run: &run, member, node, epoch, topic, held }.live().await;
        }
    };
    tokio::join!(join_all((0..3).map(&seat)), async {
        faults.await;
        run.is_over.set(true);
    });
    run.conclude(|kind| matches!(kind, Kind::Member(Member::Took { .. })))
}

struct Consumer<'a> {
    cluster: &'a Cluster,
    run: &'a Run,
    member: u32,
    node: usize,
    epoch: i32,
    topic: Uuid,
    held: BTreeSet<u32>,
}

impl Consumer<'_> {
    async fn live(mut self) {
        let mut dice = Dice::new(self.cluster.seed).fork(200 + u64::from(self.member));
        self.run.note(Kind::Member(Member::Started { member: self.member }));
        let end = Instant::now() + dice.millis(2_000, 10_000);
        while Instant::now() < end {
            let answer = self.heartbeat().await;
            // It works on, also on the partitions that it has to give up.
            sleep(dice.millis(50, 500)).await;
            self.epoch = if answer.error_code == 0 { answer.member_epoch } else { 0 };
            if let Some(assignment) = answer.assignment.or_else(|| (self.epoch == 0).then(Default::default)) {
                let given = assignment.topic_partitions.into_iter().next().unwrap_or_default();
                self.topic = given.topic_id;
                self.hold(given.partitions.into_iter().map(i32::cast_unsigned).collect());
            }
        }
        self.hold(BTreeSet::new());
        self.epoch = -1;
        self.heartbeat().await;
    }

    fn hold(&mut self, next: BTreeSet<u32>) {
        let member = self.member;
        self.held
            .difference(&next)
            .for_each(|&partition| self.run.note(Kind::Member(Member::GaveUp { member, partition })));
        next.difference(&self.held)
            .for_each(|&partition| self.run.note(Kind::Member(Member::Took { member, partition })));
        self.held = next;
    }

    /// Tries the nodes in turn until the coordinator answers.
    async fn heartbeat(&mut self) -> ConsumerGroupHeartbeatResponse {
        let held = TopicPartitions::default()
            .with_topic_id(self.topic)
            .with_partitions(self.held.iter().map(|it| it.cast_signed()).collect());
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text("readers").into())
            .with_member_id(text(&self.member.to_string()))
            .with_member_epoch(self.epoch)
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(vec![name(QUEUE)]))
            .with_topic_partitions(Some(Vec::from_iter((!self.held.is_empty()).then_some(held))));
        loop {
            let call = async { exchange(&mut self.cluster.connect(self.node, "kafka")?, 1, request.clone()).await };
            match timeout(Duration::from_secs(2), call).await {
                Ok(Some(answer)) if answer.error_code == 0 || FENCED.contains(&answer.error_code) => return answer,
                _ => self.node = (self.node + 1) % self.cluster.size(),
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}
