//! Keeps the clients of streams and the workers of named queues out of each other's queue groups.
//!
//! An assignment has no end, and only a client of streams can finish it. Such a client can also move or delete its group,
//! of which the queue's declaration and its consumers would learn nothing.

use futures_util::stream::{self, StreamExt, TryStreamExt};
use highwater_groups::queue::GroupId;
use highwater_metadata::{MetadataImage, Topic};

use super::{Ids, StreamCall};
use crate::queues::{CALLS_MAX, Call, Declared, Worker};
use crate::{ApiError, Result, Service};

/// Refuses a call that would change the group of a named queue.
pub(super) fn check_call(image: &MetadataImage, topic: &Topic, group: &GroupId, call: &StreamCall) -> Result<()> {
    let Some(queue) = Declared::of(image, topic.id, group.as_str()) else { return Ok(()) };
    // Released programs may work in the group of a queue that has adopted their stream.
    let has_adopted_stream = !queue.is_attached() && Ids::of_topic(topic) != Ids::OfOffsets;
    let is_deletion = matches!(call, StreamCall::DeleteGroup {});
    if call.only_reads() || (has_adopted_stream && !is_deletion) {
        return Ok(());
    }
    Err(ApiError::invalid(format!("group '{group}' belongs to a queue; use another name")))
}

impl Service {
    /// Returns whether a queue group has assignees or assigned messages in any partition.
    pub(crate) async fn has_assignees(&self, topic: &str, group: &GroupId) -> Result<bool> {
        let Some(topic) = self.router.image().topic_named(topic).cloned() else { return Ok(false) };
        let partitions = 0..topic.partition_count();
        let worker = &Worker::of_stream(self, topic, None, false)?;
        let ask = |partition| async move {
            let reply = worker.call(partition, Call::Stream(StreamCall::Groups {})).await?;
            let mut groups = reply.stream.into_iter().flat_map(|reply| reply.groups);
            Ok(groups.any(|state| state.name == *group && state.assignees + state.assigned > 0))
        };
        stream::iter(partitions).map(ask).buffer_unordered(CALLS_MAX).try_any(std::future::ready).await
    }
}
