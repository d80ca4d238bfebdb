//! Keeps the clients of streams and the workers of named queues out of each other's queue groups.
//!
//! An assignment has no end, and only a client of streams can finish it. Such a client can also move or delete its group,
//! of which the queue's declaration and its consumers would learn nothing.

use highwater_api_core::{ApiError, Result};
use highwater_api_log::stream_topics::Ids;
use highwater_api_queues::Declared;
use highwater_groups::queue::GroupId;
use highwater_metadata::{MetadataImage, Topic};

use super::calls::Action;

/// Refuses a call that would change the group of a named queue.
pub(super) fn check_call(image: &MetadataImage, topic: &Topic, group: &GroupId, action: Action) -> Result<()> {
    let Some(queue) = Declared::of(image, topic.id, group.as_str()) else { return Ok(()) };
    // Released programs may work in the group of a queue that has adopted their stream.
    let has_adopted_stream = !queue.is_attached() && Ids::of_topic(topic) != Ids::OfOffsets;
    if action.only_reads() || (has_adopted_stream && action != Action::DeleteGroup) {
        return Ok(());
    }
    Err(ApiError::invalid(format!("group '{group}' belongs to a queue; use another name")))
}
