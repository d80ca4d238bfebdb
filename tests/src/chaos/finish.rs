//! The end of a run, after all faults: the cluster must work again, and all records are read. Independent of how the
//! nodes are run.

use std::time::Duration;

use highwater_client::{NewTopic, ReadError, Topic};

use super::thin;
use super::workload::{Setting, Workload, assigned, polled};
use crate::history::Kind;
use crate::wait::Deadline;

/// The timeout for operations that must succeed after the faults.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The number of records that must be acknowledged after the faults.
const FRESH_RECORDS: u64 = 300;

/// Finishes the work of the clients after the last fault, and reads everything. `when_it_works` runs once the cluster
/// stores records again.
///
/// # Panics
/// If the cluster does not work again.
pub async fn finish(setting: &Setting, mut workload: Workload, when_it_works: impl AsyncFnOnce()) {
    // Records in flight were sent earlier, so they do not count.
    setting.advance(setting.history.in_flight() + FRESH_RECORDS).await;
    when_it_works().await;
    workload.stop_producing().await;
    final_reads(setting).await;
    workload.stop().await;
}

impl Setting {
    /// Waits until this many more records are acknowledged.
    ///
    /// # Panics
    /// If that takes longer than a minute.
    pub async fn advance(&self, records: u64) {
        let wanted = self.history.acknowledged() + records;
        let deadline = Deadline::after(TIMEOUT);
        while self.history.acknowledged() < wanted {
            deadline.retry(format!("fewer than {records} records were acknowledged")).await;
        }
    }
}

/// Returns the description of the topic, as soon as a node knows a leader for every partition.
///
/// # Panics
/// If that takes longer than a minute.
pub async fn describe(setting: &Setting) -> Topic {
    let deadline = Deadline::after(TIMEOUT);
    loop {
        let mut last = String::new();
        for node in setting.nodes() {
            match describe_at(setting, node).await {
                Ok(topic) if topic.partitions.iter().all(|partition| partition.leader.is_some()) => return topic,
                other => last = format!("node {node} does not know all leaders: {other:?}"),
            }
        }
        deadline.retry(last).await;
    }
}

/// Creates the topic. A request that timed out may have created it, so it is sent again until one succeeds or the topic
/// is there.
///
/// # Panics
/// If there is no topic after two minutes.
pub async fn create_topic(setting: &Setting, new: NewTopic) {
    let deadline = Deadline::after(Duration::from_secs(120));
    while let Err(error) = setting.client_of(1).admin().create_topic(new.clone()).await {
        if describe_at(setting, 1).await.is_ok() {
            break;
        }
        deadline.retry(error).await;
    }
}

/// Returns the current description of the topic from one node.
///
/// # Errors
/// If the node returns an error, or no answer within two seconds.
pub async fn describe_at(setting: &Setting, node: u64) -> Result<Topic, String> {
    let admin = setting.client_of(node).admin();
    let described = tokio::time::timeout(Duration::from_secs(2), admin.describe_topic(&setting.topic)).await;
    let described = described.map_err(|_| "timeout".to_owned())?;
    described.map(|described| described.topic).map_err(|error| error.to_string())
}

/// The number of final reads through the client library, which finds the nodes itself: one from leaders, one also from
/// followers.
pub const FINAL_READS_OF_OUR_CLIENT: u64 = 2;

/// The number of attempts for a final read: a node that has just recovered may not answer in time.
const TRIES: u32 = 5;

/// Reads every partition from its start to its end: from the leaders, from followers, and through each single node.
async fn final_reads(setting: &Setting) {
    let mut number = 10_000;
    let single = setting.nodes().into_iter().map(|node| (node, true));
    for (node, may_follow) in [(0, false), (0, true)].into_iter().chain(single) {
        for last in (0..TRIES).rev() {
            // Each attempt starts from the beginning, so it counts as another reader.
            number += 1;
            let result = match node {
                0 => read_to_end(setting, number, may_follow).await,
                node => thin::read_to_end(setting, node, number).await,
            };
            if result.is_ok() || last == 0 {
                reached_end(setting, node, number, result.is_ok());
            }
            let Err(why) = result else { break };
            setting.history.remark(format!("final read {number} through node {node} (0: any): {why}"));
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }
}

/// Records that a reader has read all partitions, or could not.
pub(super) fn reached_end(setting: &Setting, node: u64, reader: u32, complete: bool) {
    for partition in (0..setting.partitions).map(|partition| setting.named(partition)) {
        setting.history.note(Kind::ReadToEnd { node, reader, partition, complete });
    }
}

/// Reads every partition from its start to its end. The total time is unlimited as long as there is progress.
///
/// # Errors
/// If a partition cannot be read.
pub(super) async fn read_to_end(setting: &Setting, number: u32, may_follow: bool) -> Result<(), String> {
    let told = |error: ReadError| error.to_string();
    let client = setting.client(u64::from(number));
    let reader = client.reader().topic(setting.topic.as_str()).from_follower(may_follow).stop_at_end();
    let mut reader = reader.build().await.map_err(told)?;
    assigned(setting, number, &reader);
    loop {
        let next = tokio::time::timeout(TIMEOUT, reader.next_batch()).await;
        let Some(batch) = next.map_err(|_| format!("no records within {TIMEOUT:?}"))? else { return Ok(()) };
        polled(setting, number, &reader, &batch.map_err(told)?);
    }
}
