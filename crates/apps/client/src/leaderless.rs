//! Reports partitions without a leader.
//!
//! A server that receives a request for such a partition searches its leader for seconds before it gives up, and to a
//! group member or a worker it reports nothing: the records just do not come. So this module reads the leaders of the
//! topic and reports the partitions that have none.

use std::sync::Arc;

use tokio_util::task::AbortOnDropHandle;

use crate::admin::Partition;
use crate::client::{Client, Shared};
use crate::event::{REPORT_AFTER, Subject};
use crate::topic_metadata;

/// Runs `work`, which needs the leaders of a topic, and reports partitions without a leader if it takes long.
pub(crate) async fn report_during<T>(shared: &Arc<Shared>, topic: &str, work: impl Future<Output = T>) -> T {
    let reporting = async {
        tokio::time::sleep(REPORT_AFTER).await;
        report(shared, topic).await;
        std::future::pending().await
    };
    tokio::select! {
        biased;
        done = work => done,
        never = reporting => never,
    }
}

/// Checks topics periodically for as long as the handle lives.
pub(crate) fn report_periodically(shared: &Arc<Shared>, topics: Vec<String>) -> AbortOnDropHandle<()> {
    let shared = Arc::clone(shared);
    AbortOnDropHandle::new(tokio::spawn(async move {
        tokio::time::sleep(REPORT_AFTER).await;
        loop {
            for topic in &topics {
                report(&shared, topic).await;
            }
            topic_metadata::pause(shared.topics_refresh).await;
        }
    }))
}

async fn report(shared: &Arc<Shared>, topic: &str) {
    // An error here also affects the operation that is waiting, and is reported there.
    let client = Client { shared: Arc::clone(shared) }.in_background();
    let Ok(described) = client.admin().describe_topic(topic).await else { return };
    // Only a leader knows which replicas are in sync. Without that, the reported leader may be the last one, which is
    // gone.
    let has_leader = |partition: &Partition| {
        let replicas = &partition.replica_status;
        partition.leader.is_some() && (replicas.is_empty() || replicas.iter().any(|one| one.is_in_sync.is_some()))
    };
    let leaderless = described.topic.partitions.iter().filter(|partition| !has_leader(partition));
    let leaderless: Vec<String> = leaderless.map(|partition| partition.partition.to_string()).collect();
    if !leaderless.is_empty() {
        let plural = if leaderless.len() == 1 { "" } else { "s" };
        let name = format!("partition{plural} {} of topic {topic}", leaderless.join(", "));
        let subject = Subject { scope: format!("topic {topic}"), name };
        shared.connections.events.leaderless(&subject, &shared.connections.current());
    }
}
