//! The position at which a consumer group starts to read a topic that is new to it.
//!
//! Each member can choose `start` or `end` itself. Any other position is set for the whole group before its first
//! member joins.

use std::collections::BTreeSet;

use highwater_client::{Admin, ErrorCode, OffsetReset, PartitionId, Position, RequestError, SeekGroup};
use highwater_types::TopicName;

use crate::console::remark;
use crate::error::{About as _, CliError, Subject};

/// Returns the reset policy for partitions without a committed offset. If `from` is neither start nor end, sets the
/// offsets of these partitions first.
pub(super) async fn offset_reset(
    admin: &Admin,
    group: &str,
    topic: &TopicName,
    partitions: impl Iterator<Item = PartitionId>,
    from: Option<Position>,
) -> Result<OffsetReset, CliError> {
    let position = match from {
        None | Some(Position::Start) => return Ok(OffsetReset::Earliest),
        Some(Position::End) => return Ok(OffsetReset::Latest),
        Some(position) => position,
    };
    let (known, has_members) = match admin.describe_group(group).await {
        Ok(found) => {
            let offsets =
                found.offsets.iter().filter(|offset| offset.topic == topic.as_str() && offset.offset.is_some());
            (offsets.map(|offset| offset.partition).collect(), !found.members.is_empty())
        }
        Err(RequestError::Server(error)) if error.code == ErrorCode::UnknownGroup => (BTreeSet::new(), false),
        Err(error) => return Err(error).about(Subject::group(group)),
    };
    let new: Vec<_> = partitions.filter(|partition| !known.contains(partition)).collect();
    if new.is_empty() {
        remark(format_args!(
            "group {group} continues where it stopped; --offset applies only to partitions without a committed offset"
        ));
    } else if has_members {
        remark(format_args!("group {group} already has members, so --offset is ignored; use 'group seek' instead"));
    } else {
        let seek = new
            .into_iter()
            .fold(SeekGroup::new(group), |seek, partition| seek.partition(topic.as_str(), partition, position));
        admin.seek_group(seek).await.about(Subject::group(group))?;
    }
    Ok(OffsetReset::Earliest)
}
