//! The lookup of the offsets of positions, for the admin client and the reader.

use std::sync::Arc;
use std::time::Duration;

use highwater_proto::v1;
use highwater_types::PartitionId;

use crate::admin::PartitionOffset;
use crate::client::Shared;
use crate::leaderless;
use crate::position::Position;
use crate::request::{RequestError, RetryPolicy, request_within};
use crate::wire::FromWire;

/// The time that a server searches the leader of a partition before it reports that none exists.
const LEADER_SEARCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the offset of each position, in the same order.
pub(crate) async fn look_up_offsets(
    shared: &Arc<Shared>,
    topic: &str,
    positions: &[(PartitionId, Position)],
) -> Result<Vec<PartitionOffset>, RequestError> {
    look_up_before(shared, topic, positions, 0).await
}

/// Returns the offset that lies a number of records before each position, in the same order.
pub(crate) async fn look_up_before(
    shared: &Arc<Shared>,
    topic: &str,
    positions: &[(PartitionId, Position)],
    records: u64,
) -> Result<Vec<PartitionOffset>, RequestError> {
    let shift = 0_i64.saturating_sub_unsigned(records);
    let requested = positions.iter().map(|(partition, position)| v1::PartitionPosition {
        partition: partition.get(),
        position: Some(position.to_wire()),
        shift,
    });
    let message = v1::LookupOffsetsRequest { topic: topic.to_owned(), positions: requested.collect() };
    let (timeout, retry) = (shared.request_timeout, RetryPolicy::Idempotent);
    let answer = request_within(shared, timeout, LEADER_SEARCH_TIMEOUT, retry, message);
    let mut answer = leaderless::report_during(shared, topic, answer).await?;
    for found in answer.offsets.iter_mut().filter(|found| shift != 0 && found.until_offset.is_none()) {
        // An older server ignores the shift, so offsets have to stand in for records.
        found.offset = found.offset.saturating_add(shift).max(found.log_start);
    }
    let incomplete = |missing| RequestError::Incomplete { request: "lookup_offsets", missing };
    let offsets: Vec<PartitionOffset> = FromWire::from_wire(answer.offsets).map_err(incomplete)?;
    let is_complete =
        offsets.iter().map(|offset| offset.partition).eq(positions.iter().map(|(partition, _)| *partition));
    if is_complete { Ok(offsets) } else { Err(incomplete("a requested partition")) }
}
