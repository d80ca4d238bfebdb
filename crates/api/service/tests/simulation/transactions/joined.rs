//! Joined entries in the compacted `table`: a queue group adds outcomes to its log, and in the end every replica must
//! have joined what it has compacted, and have the state that all entries add up to.

use std::rc::Rc;
use std::time::Duration;

use highwater_broker::partition::{PartitionHandle, ReadFrom, View};
use highwater_groups::queue::{Command, Outcome, QueueConfig, WorkerId};
use highwater_types::Offset;
use highwater_types::batch::{BatchHeader, Marker};

use super::clients::{Clients, TABLE, located, queue};
use crate::host::Entrance;

/// How many seconds the replicas get for their last passes.
const SECONDS_MAX: u32 = 40;

fn table(node: &Entrance) -> Option<PartitionHandle> {
    node.router.open_partition(located(node, TABLE)?)
}

/// Acks the records of the table.
pub async fn work(clients: Rc<Clients>) {
    let ack = |node: Entrance| async move {
        let (queues, worker) = (table(&node)?.queues().clone(), WorkerId::new("table").unwrap());
        if queues.config(&queue()).is_none() {
            queues.create(&queue(), QueueConfig { lease_ms: 1_000, ..QueueConfig::default() }, false).await.ok()?;
        }
        let leases = queues.acquire(&queue(), worker.clone(), 10, Default::default()).await.ok()?.leases;
        let outcomes = leases.iter().map(|lease| (lease.token, Outcome::Ack)).collect();
        queues.ask(&queue(), Command::Settle { worker, outcomes }).await.ok()
    };
    while !clients.is_ending.get() {
        clients.ask(3, ack).await;
        tokio::time::sleep(Duration::from_millis(150)).await;
    }
}

/// Waits until the replicas have runs and agree. Returns the invariant that still does not hold after that.
pub async fn settle(nodes: &[Entrance]) -> Result<(), (&'static str, String)> {
    for _ in 0..SECONDS_MAX {
        if compare(nodes).await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    compare(nodes).await
}

async fn compare(nodes: &[Entrance]) -> Result<(), (&'static str, String)> {
    let state = |node| table(node).map(|handle| (handle.producers(), handle.queues().image()));
    let mut runs = 0;
    for node in nodes {
        let number = node.router.node();
        if state(node) != state(&nodes[0]) {
            return Err((
                "joined_state_agrees",
                format!("node {number}: {:?}, not {:?}", state(node), state(&nodes[0])),
            ));
        }
        let counted = node.runtime.spawn(count_runs(table(node).unwrap())).await.unwrap();
        runs += counted.map_err(|text| ("compacted_stays_small", format!("node {number}: {text}")))?;
    }
    if runs > 0 { Ok(()) } else { Err(("compacted_stays_small", "no replica has joined entries".to_owned())) }
}

/// Counts the runs in the compacted part of a log, and fails if a batch there belongs into one. A clock that was wrong
/// may keep the rest from being compacted for an hour.
async fn count_runs(handle: PartitionHandle) -> Result<usize, String> {
    let compacted_below = handle.compacted_below();
    let all =
        ReadFrom { from: Offset::ZERO, bytes_max: 64 << 20, bytes_min: 1, wait: Duration::ZERO, may_follow: true };
    let mut runs = 0;
    for batch in handle.read_now(View::Stored, all).await.unwrap().batches {
        let header = BatchHeader::read(&batch).unwrap();
        // The last batch of a pass may have been the last of the log, which is never joined.
        if header.next_offset() >= compacted_below {
            break;
        }
        // Every batch here was written with a producer, and readers get joined entries as a batch without one.
        runs += usize::from(header.producer.is_none());
        let is_emptied = header.record_count == 0 && header.producer.is_some();
        if is_emptied || Marker::read(&batch).is_some_and(|marker| marker.is_commit) {
            return Err(format!("the batch at offset {} is not joined", header.base_offset));
        }
    }
    Ok(runs)
}
