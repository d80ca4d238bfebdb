//! `--wait`: waits until an operation of the cluster is done.
//!
//! Each function that checks an operation returns a description of what remains, or `None` when the operation is done.
//!
//! Never: changes anything. The operation continues when nothing waits for it.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use clap::Args;
use highwater_client::{Admin, Node, NodeId, Partition, PartitionId, RequestError};
use highwater_types::TopicName;
use serde_json::json;

use crate::clock;
use crate::console::remark;
use crate::error::CliError;
use crate::output::OutputArgs;
use crate::text::{count, list};

/// The polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// An unchanged state is reported again after this many polls.
const REPORT_AGAIN_AFTER: u32 = 120;
/// A move counts as cancelled after this many polls without it. At first, the node that answers may not know of it yet.
const CANCELLED_AFTER: u32 = 20;

/// The rest of an operation; `None` if it is done.
pub(super) type Remaining = Result<Option<String>, PollError>;

/// The reason why a poll cannot tell what remains.
#[derive(Debug, thiserror::Error)]
pub(super) enum PollError {
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The operation has ended without its result.
    #[error("{0}")]
    Cancelled(String),
}

/// Waiting for an operation to finish.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct WaitArgs {
    /// Wait until it is done, at most this long [without a value: 1h]; the operation continues if this command is
    /// interrupted
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "1h", require_equals = true,
          value_parser = highwater_notation::text::parse_duration)]
    wait: Option<Duration>,
    #[command(flatten)]
    pub(super) output: OutputArgs,
}

impl WaitArgs {
    /// Waits until the operation is done and prints `done`; without `--wait` only prints `begun`.
    pub(super) async fn report<F: Future<Output = Remaining>>(
        self,
        remaining: impl FnMut() -> F,
        begun: String,
        done: String,
    ) -> Result<(), CliError> {
        self.until_done(remaining).await?;
        match self.wait {
            Some(_) => self.done(done),
            None => self.output.done(&begun, &json!({"done": false, "message": begun})),
        }
    }

    /// Prints that the operation is done.
    pub(super) fn done(self, text: String) -> Result<(), CliError> {
        self.output.done(&text, &json!({"done": true, "message": text}))
    }

    /// Polls until the operation is done, if the user wants to wait. A poll that fails with a retryable error is
    /// repeated.
    pub(super) async fn until_done<F>(self, mut remaining: impl FnMut() -> F) -> Result<(), CliError>
    where
        F: Future<Output = Remaining>,
    {
        let Some(longest) = self.wait else { return Ok(()) };
        let deadline = clock::now() + longest;
        let mut reported = String::new();
        let mut unchanged = 0;
        loop {
            let still = match remaining().await {
                Ok(None) => return Ok(()),
                Ok(Some(still)) => still,
                Err(PollError::Request(error)) if error.is_retryable() => error.to_string(),
                Err(PollError::Request(error)) => return Err(error.into()),
                Err(PollError::Cancelled(text)) => return Err(CliError::Incomplete(text)),
            };
            unchanged = if still == reported { unchanged + 1 } else { 0 };
            if unchanged % REPORT_AGAIN_AFTER == 0 {
                remark(&still);
                reported.clone_from(&still);
            }
            if clock::now() >= deadline {
                return Err(CliError::NotYet { still, waited: longest });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Checks whether a node still leads partitions.
pub(super) async fn leaders(admin: &Admin, node: NodeId) -> Remaining {
    let Some(found) = find_node(admin, node).await? else { return Ok(None) };
    Ok(match found.leaders {
        Some(0) => None,
        // A fenced node that does not answer leads nothing: its partitions have other leaders.
        None if found.is_fenced => None,
        Some(leaders) => Some(format!("node {node} leads {leaders} partitions")),
        None => Some(format!("node {node} does not answer")),
    })
}

/// Checks whether a node still belongs to the cluster.
pub(super) async fn replicas(admin: &Admin, node: NodeId) -> Remaining {
    let found = find_node(admin, node).await?;
    Ok(found.map(|found| format!("node {node} holds {}", count(found.replicas, "replica"))))
}

async fn find_node(admin: &Admin, node: NodeId) -> Result<Option<Node>, RequestError> {
    Ok(admin.describe_cluster().await?.nodes.into_iter().find(|found| found.id == node))
}

/// Checks whether a partition has another leader than the node `to`.
pub(super) async fn transfer(admin: &Admin, topic: &TopicName, partition: PartitionId, to: NodeId) -> Remaining {
    Ok(match find_partition(admin, topic, partition).await?.map(|found| found.leader) {
        Some(Some(leader)) if leader == to => None,
        Some(Some(leader)) => Some(format!("node {leader} leads it")),
        Some(None) => Some("it has no leader".to_owned()),
        None => Some(NOT_THERE_YET.to_owned()),
    })
}

/// Checks whether a partition is still moving, or not on exactly the nodes `to`. `misses` counts the polls in a
/// row that have found no move.
pub(super) async fn replica_move(
    admin: &Admin,
    topic: &TopicName,
    partition: PartitionId,
    to: &[NodeId],
    misses: &AtomicU32,
) -> Remaining {
    let Some(found) = find_partition(admin, topic, partition).await? else {
        return Ok(Some(NOT_THERE_YET.to_owned()));
    };
    let is_there = to.iter().all(|node| found.replicas.contains(node)) && found.replicas.len() == to.len();
    if found.target.is_empty() {
        let nodes = list(&found.replicas);
        if !is_there && misses.fetch_add(1, Ordering::Relaxed) >= CANCELLED_AFTER {
            let text = format!("the move of partition {partition} of {topic} was cancelled; it is on nodes {nodes}");
            return Err(PollError::Cancelled(text));
        }
        return Ok((!is_there).then(|| format!("it is on nodes {nodes}, and is not moving")));
    }
    misses.store(0, Ordering::Relaxed);
    let lag = found.replica_status.iter().filter(|status| to.contains(&status.node));
    let lag = lag.filter_map(|status| status.lag_records).max();
    Ok(Some(match lag {
        Some(0) | None => "it is moving".to_owned(),
        Some(lag) => format!("it is moving: {lag} records remain to be copied"),
    }))
}

/// Checks whether a partition is moving.
pub(super) async fn any_move(admin: &Admin, topic: &TopicName, partition: PartitionId) -> Remaining {
    let moving = find_partition(admin, topic, partition).await?.filter(|found| !found.target.is_empty());
    Ok(moving.map(|found| format!("it is moving to nodes {}", list(&found.target))))
}

const NOT_THERE_YET: &str = "it does not exist yet";

async fn find_partition(
    admin: &Admin,
    topic: &TopicName,
    partition: PartitionId,
) -> Result<Option<Partition>, RequestError> {
    let partitions = admin.describe_topic(topic.as_str()).await?.topic.partitions;
    Ok(partitions.into_iter().find(|found| found.partition == partition))
}
