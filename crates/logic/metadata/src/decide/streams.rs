//! The rules for the topic of a stream, which keep each of its ids on one record.

use crate::command::CommandError;
use crate::topic::Topic;

/// Checks a topic that is created, or that was `before` until a change.
pub(super) fn check(before: Option<&Topic>, after: &Topic) -> Result<(), CommandError> {
    let name = after.settings.stream_name();
    let reason = if before.is_some_and(|before| before.settings.stream_name() != name) {
        "the setting 'stream.name' is given when a topic is created, and cannot be changed"
    } else if name.is_some() && after.partition_count() > 1 {
        "a stream has exactly one partition"
    } else if name.is_some() && after.settings.is_compacted() {
        "a stream cannot be compacted"
    } else {
        return Ok(());
    };
    Err(CommandError::UnfitForStream { name: after.name.clone(), reason })
}
