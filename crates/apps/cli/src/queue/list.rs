//! The overview of queues: `highwater queue list`, and `highwater dlq list` without a queue. The names of the JSON keys are a
//! contract.
//!
//! Invariant: a queue that cannot be counted is listed nevertheless, without counts and with a remark.

use highwater_client::{Admin, QueueCounts, QueueListing};
use highwater_types::TopicName;

use crate::console::remark;
use crate::error::{About as _, CliError, Subject};
use crate::output::{Page, Report, Table, row};
use crate::text::{ms, rounded_duration};

row! {
    /// A queue with its counts over all partitions.
    pub(crate) struct QueueRow(listing: QueueListing, counts: Option<QueueCounts>) {
        pub(crate) name: String = listing.name.unwrap_or_else(|| listing.group.clone()),
        pub(crate) kind: Option<String> = listing.kind,
        vhost: Option<String> = listing.vhost,
        pub(crate) topic: String = listing.topic,
        /// The key of the Redis stream that the topic stores.
        #[serde(skip_serializing_if = "Option::is_none")]
        stream: Option<String> = listing.stream,
        pub(crate) group: String = listing.group,
        /// The messages that wait and are not delayed.
        due: Option<u64> = counts.as_ref().map(|it| it.due),
        delayed: Option<u64> = counts.as_ref().map(|it| it.delayed),
        leased: Option<u64> = counts.as_ref().map(|it| it.leased),
        pub(crate) dead: Option<u64> = counts.as_ref().map(|it| it.dead),
        pub(crate) workers: Option<u32> = counts.as_ref().and_then(|it| it.workers),
        oldest_age_ms: Option<u64> = counts.as_ref().and_then(|it| it.oldest_age).map(ms),
        state: Option<String> = counts.as_ref().map(|it| it.state.clone()),
        attention: Option<String> = counts.and_then(|it| it.attention),
    }
}

impl QueueRow {
    /// Returns the name by which the clients of its topic know that, which for a stream is its key.
    pub(crate) fn shown_topic(&self) -> &String {
        self.stream.as_ref().unwrap_or(&self.topic)
    }

    /// The messages of a dead-letter queue are counted as dead, so the table does not repeat them, like the console.
    fn waiting(&self) -> Option<u64> {
        if self.state.as_deref() == Some("dead-letters") { Some(0) } else { self.due }
    }
}

/// Returns the queues of a topic, or of all topics, sorted by topic and group.
pub(crate) async fn overview(admin: &Admin, topic: Option<&TopicName>) -> Result<Vec<QueueRow>, CliError> {
    let listed = admin.count_queues(topic.map(TopicName::as_str)).await;
    let mut listed = listed.about(topic.map_or(Subject::Cluster, Subject::from))?;
    if listed.queues.iter().any(|queue| queue.name.is_none()) {
        listed
            .omissions
            .push("this node is too old to count the queues; ask an upgraded one, or use 'queue stats'".to_owned());
    }
    listed.omissions.iter().for_each(|text| remark(format_args!("the list is incomplete: {text}")));
    listed.queues.sort();
    Ok(listed.queues.into_iter().map(|queue| QueueRow::new(queue.clone(), queue.counts)).collect())
}

impl Report for Vec<QueueRow> {
    fn table(&self, page: Page) -> String {
        let table = Table::new([
            "QUEUE", "TOPIC", "KIND", "WAITING", "DELAYED", "LEASED", "DEAD", "WORKERS", "OLDEST", "STATE",
        ]);
        let rows = self.iter().map(|it| {
            let age = it.oldest_age_ms.map(rounded_duration);
            (
                &it.name,
                it.shown_topic(),
                &it.kind,
                it.waiting(),
                it.delayed,
                it.leased,
                it.dead,
                it.workers,
                age,
                &it.state,
            )
        });
        let all = table.keys(2).wrap(["QUEUE", "TOPIC"]).rows(rows).render(page);
        let stuck: Vec<_> = self.iter().filter_map(|it| Some((&it.name, it.attention.as_ref()?))).collect();
        match stuck.is_empty() {
            true => all,
            false => format!(
                "{all}\n{}",
                Table::new(["NEEDS ATTENTION", "REASON"]).wrap(["REASON"]).rows(stuck).render(page)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_counts_the_messages_of_a_dead_letter_queue_once() {
        let rows = vec![QueueRow {
            name: "parked".into(),
            kind: Some("amqp".into()),
            vhost: None,
            topic: "parked".into(),
            stream: None,
            group: "amqp".into(),
            due: Some(4),
            delayed: Some(0),
            leased: Some(0),
            dead: Some(4),
            workers: Some(0),
            oldest_age_ms: None,
            state: Some("dead-letters".into()),
            attention: None,
        }];
        let table = rows.table(Page::PLAIN).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(table.contains("amqp 0 0 0 4 0"), "{table}");
    }
}
