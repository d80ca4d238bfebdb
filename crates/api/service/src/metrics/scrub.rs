//! Metrics of the background check, and of damaged segments.

use futures_util::future::BoxFuture;
use highwater_broker::scrub::ScrubCounts;
use tokio::sync::watch;

use super::{Family, Source};

/// The background check of a node.
#[derive(Debug)]
pub(crate) struct ScrubSource(pub(crate) watch::Receiver<ScrubCounts>);

impl Source for ScrubSource {
    fn name(&self) -> &'static str {
        "scrub"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        let counts = *self.0.borrow();
        let completed = counts.completed.map_or(0, |at| at.as_ms().unsigned_abs() / 1_000);
        Box::pin(std::future::ready(vec![
            Family::counter("scrub_checked_bytes", "Bytes that the background check has verified")
                .of(counts.checked_bytes),
            Family::gauge("scrub_completed_time_seconds", "End of the latest check of all logs, or 0").of(completed),
            Family::gauge("segments_damaged", "Damaged segments that could not be repaired yet").of(counts.damaged),
            Family::counter("segments_repaired", "Damaged segments that were repaired").of(counts.repaired),
        ]))
    }
}
