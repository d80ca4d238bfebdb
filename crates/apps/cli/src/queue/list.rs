//! The overview of queue groups: `highwater queue list`, and `highwater dlq list` without a group. The names of the JSON
//! keys are a contract.
//!
//! Invariant: a queue group that cannot be counted is listed nevertheless, without counts and with a remark.

use futures_util::stream::{self, StreamExt as _};
use highwater_client::{Admin, QueueDescription, QueueListing, QueuePartition};
use highwater_types::TopicName;

use crate::console::remark;
use crate::error::{About as _, CliError, Subject};
use crate::output::{Page, Report, Table, row};

/// The number of queue groups that are counted at the same time.
const CALLS_MAX: usize = 16;

row! {
    /// A queue group with its counts over all partitions.
    pub(crate) struct QueueRow(listing: QueueListing, found: Option<&QueueDescription>) {
        pub(crate) topic: String = listing.topic,
        pub(crate) group: String = listing.group,
        /// The messages that wait and are not delayed.
        due: Option<u64> = sum(found, QueuePartition::due),
        delayed: Option<u64> = sum(found, |partition| partition.delayed),
        leased: Option<u64> = sum(found, |partition| partition.leased),
        pub(crate) dead: Option<u64> = sum(found, |partition| partition.dead),
        pub(crate) workers: Option<u32> = found.and_then(|found| found.workers),
        state: Option<&'static str> = found.map(state),
    }
}

fn sum(found: Option<&QueueDescription>, count: fn(&QueuePartition) -> u64) -> Option<u64> {
    Some(found?.partitions.iter().map(count).sum())
}

fn state(found: &QueueDescription) -> &'static str {
    if found.partitions.iter().any(|partition| partition.pause.is_some()) {
        "paused"
    } else if found.partitions.iter().any(QueuePartition::lacks_workers) {
        "no-workers"
    } else if found.is_idle() {
        "idle"
    } else {
        "working"
    }
}

/// Returns the queue groups of a topic, or of all topics, sorted by topic and name.
pub(crate) async fn overview(admin: &Admin, topic: Option<&TopicName>) -> Result<Vec<QueueRow>, CliError> {
    let listed = admin.list_queues(topic.map(TopicName::as_str)).await;
    let mut queues = listed.about(topic.map_or(Subject::Cluster, Subject::from))?;
    queues.sort();
    let count = |listing: QueueListing| async move {
        let found = admin.describe_queue(&listing.topic, &listing.group).await;
        if let Err(error) = &found {
            remark(format_args!(
                "queue group {} of topic {} could not be counted: {error}",
                listing.group, listing.topic
            ));
        }
        QueueRow::new(listing, found.ok().as_ref())
    };
    Ok(stream::iter(queues).map(count).buffered(CALLS_MAX).collect().await)
}

impl Report for Vec<QueueRow> {
    fn table(&self, page: Page) -> String {
        let table = Table::new(["TOPIC", "GROUP", "WAITING", "DELAYED", "LEASED", "DEAD", "WORKERS", "STATE"]);
        let rows =
            self.iter().map(|it| (&it.topic, &it.group, it.due, it.delayed, it.leased, it.dead, it.workers, it.state));
        table.keys(2).wrap(["TOPIC", "GROUP"]).rows(rows).render(page)
    }
}
