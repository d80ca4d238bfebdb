//! Queue workers beside three processes whose leader changes.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use std::time::Duration;

use highwater_client::{Client, MessageOutcome, QueueMessage, Record, WorkerHandle};
use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::wait::until;

use crate::restore::{TOPIC, verb};

const MESSAGES: usize = 200_000;
/// The time for one message, with which the messages last for minutes.
const WORK: Duration = Duration::from_millis(10);
const WORKERS_PER_NODE: usize = 4;
const HAND_OVERS: usize = 9;

/// Starts a worker with credit for one message, so that it stands still if any of its credit is lost.
fn start_worker(client: &Client) -> WorkerHandle {
    let worker = client.worker(TOPIC, "billing").concurrency(1).build();
    let handle = worker.handle();
    tokio::spawn(worker.run(|_: QueueMessage| async {
        tokio::time::sleep(WORK).await;
        MessageOutcome::Ack
    }));
    handle
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_worker_goes_on_after_each_change_of_leader() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    verb(&cluster, &["topic", "create", TOPIC, "-p", "1", "-r", "3"], "").ok();
    // Small batches, because a node decodes a whole batch for each message that it leases by itself.
    let producer = Client::connect(cluster.address(1)).await.expect("it serves").producer().batch_bytes(2_000).build();
    for _ in 0..MESSAGES {
        drop(producer.send(TOPIC, Record::new("x")).await.expect("the record is accepted"));
    }
    producer.flush().await.expect("all records are stored");
    let mut workers = Vec::new();
    for id in cluster.ids() {
        let client = Client::connect(cluster.address(id)).await.expect("it serves");
        workers.extend((0..WORKERS_PER_NODE).map(|_| start_worker(&client)));
    }
    for to in cluster.ids().into_iter().cycle().take(HAND_OVERS) {
        verb(&cluster, &["cluster", "transfer", TOPIC, "--to", &to.to_string(), "--wait"], "").ok();
        let before: Vec<u64> = workers.iter().map(|worker| worker.stats().acked).collect();
        // One of the acks may be from the last leader.
        let goes_on = |(worker, before): (&WorkerHandle, &u64)| worker.stats().acked > before + 1;
        until("every worker gets messages", async || workers.iter().zip(&before).all(goes_on)).await;
    }
}
