//! The counts of all topics and groups that a client may see.

pub use highwater_broker::cluster_description::{GroupSummary, QueueSummary, Summary, TopicSummary};
use highwater_metadata::Access;
use highwater_types::Operation;

use super::Service;

impl Service {
    /// Returns the counts of topics and queue groups, and on request those of stream groups.
    pub(crate) async fn summary(&self, with_groups: bool) -> Summary {
        let mut summary = self.cluster_description.summary(with_groups).await;
        let Summary { topics, queues, groups, .. } = &mut summary;
        topics.retain(|topic, _| self.may(&Access::topic(Operation::Describe, topic.as_str())));
        queues.retain(|(topic, group), _| topics.contains_key(topic) && self.sees_group(group));
        groups.retain(|group, _| self.sees_group(group));
        for group in groups.values_mut() {
            group.lag_records.retain(|topic, _| topics.contains_key(topic.as_str()));
        }
        summary
    }
}
