//! Tenants in different partitions share the workers of a queue.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use highwater_proto::v1;
use serde_json::json;
use tokio::time::sleep;

use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::{self, Driver, NewDriver, QUEUE, Scene};
use super::health::health;
use super::machine::Power;

const WORKERS: [&str; 4] = ["a", "b", "c", "d"];
const SLOW_JOB: Duration = Duration::from_secs(3);
const QUICK_JOB: Duration = Duration::from_millis(100);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// The number of slow jobs that run.
#[derive(Default)]
struct SlowJobs(Cell<u32>);

impl SlowJobs {
    async fn work(&self, mut worker: Box<dyn Driver>) {
        loop {
            let Some(taken) = worker.take_within(1).await else { continue };
            let is_slow = taken.body.contains("slow");
            self.0.set(self.0.get() + u32::from(is_slow));
            sleep(if is_slow { SLOW_JOB } else { QUICK_JOB }).await;
            self.0.set(self.0.get() - u32::from(is_slow));
            worker.settle(&taken, true).await;
        }
    }

    /// Returns the mean during two slow jobs, after the time that the first ones need to end.
    async fn mean(&self) -> f64 {
        pass_seconds(6).await;
        let mut sum = 0;
        for _ in 0..60 {
            sleep(SAMPLE_INTERVAL).await;
            sum += self.0.get();
        }
        f64::from(sum) / 60.0
    }

    async fn assert_half_of_the_workers(&self) {
        let mean = self.mean().await;
        assert!((1.5..=2.2).contains(&mean), "slow jobs have {mean} of 4 workers");
    }
}

/// Runs a test while the workers of the last node work on slow jobs that the first node leads, and on quick ones that the
/// second does.
async fn with_two_tenants(cluster: &Cluster, new: NewDriver, quick_jobs: usize, test: impl AsyncFnOnce(&SlowJobs)) {
    let scene = Scene::new(cluster, new).await;
    let mut first = scene.client("first");
    first.publish_all(&["first"]).await;
    first.ack_next().await;
    let settings = v1::QueueSettings { tenant_header: Some("customer".to_owned()), ..Default::default() };
    cluster.set_queue(QUEUE, first.group(), settings).await.unwrap();
    drop(first);
    cluster.alter(v1::AlterTopicRequest { name: QUEUE.into(), partitions: Some(2), ..Default::default() }).await;
    cluster.lead_partition(QUEUE, 1, 1).await;
    for (partition, customer, count) in [(0, "slow", 60), (1, "quick", quick_jobs)] {
        let request = format!("POST /v1/topics/{QUEUE}/messages?partition={partition}&header=customer={customer}");
        join_all((0..count).map(|_| cluster.ask(&request, json!(customer)))).await;
    }
    let jobs = SlowJobs::default();
    tokio::select! {
        biased;
        () = test(&jobs) => {}
        _ = join_all(WORKERS.map(|name| jobs.work(scene.client(name)))) => {}
    }
}

#[test]
fn slow_jobs_get_half_of_the_workers_until_the_other_tenant_is_done() {
    for new in [drivers::amqp::new, drivers::amqp10::new, drivers::grpc::new, drivers::http::new, drivers::sqs::new] {
        simulate(3, async |cluster| {
            with_two_tenants(cluster, new, 220, async |jobs| {
                jobs.assert_half_of_the_workers().await;
                assert_eq!(health(cluster).await, "");
                pass_seconds(8).await;
                let mean = jobs.mean().await;
                assert!(mean > 3.6, "slow jobs have only {mean} of 4 workers");
            })
            .await;
        });
    }
}

#[test]
fn workers_are_shared_again_after_a_node_has_failed() {
    for (node, power) in [(0, Power::Off), (1, Power::Off), (0, Power::Frozen)] {
        simulate(3, async |cluster| {
            with_two_tenants(cluster, drivers::http::new, 700, async |jobs| {
                jobs.assert_half_of_the_workers().await;
                cluster.set(node, power);
                pass_seconds(8).await;
                jobs.assert_half_of_the_workers().await;
            })
            .await;
        });
    }
}
