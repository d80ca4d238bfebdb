//! Notices that a source without topic ids has created a topic again, before its records are appended to the old copy.
//!
//! A fetch fails while the new topic is missing or shorter than the copy. So it can pass unnoticed only between two fetches
//! that are far apart, as under a limit on the rate, or if the copy is short.

use std::time::Duration;

use highwater_api_core::ApiError;
use highwater_broker::partition::PartitionHandle;
use highwater_types::{Offset, Timestamp};

use super::partition::{Part, cursor_at_end};
use crate::link::Link;
use crate::translate::{Rules, Stop, translate};
use crate::uptime::Uptime;
use crate::{FetchLimits, Place, SourceError, SourceResult, Trouble};

/// A topic is not expected to be deleted, created and filled beyond the end of its copy within this time.
const UNWATCHED_MS_MAX: u64 = 1_000;
/// A copy with fewer offsets can be overtaken sooner, so it is always compared.
const SHORT_COPY_OFFSETS: u64 = 1_000_000;

#[derive(Default)]
pub(super) struct Identity {
    /// When the last successful fetch began.
    watched_at: Option<Uptime>,
    is_in_doubt: bool,
}

impl Identity {
    pub(super) fn note_fetch(&mut self, asked_at: Uptime, now: Uptime) {
        let last = self.watched_at.replace(asked_at);
        self.is_in_doubt |= last.is_none_or(|last| now.ms_since(last) > UNWATCHED_MS_MAX);
    }

    pub(super) fn confirm(&mut self) {
        self.is_in_doubt = false;
    }
}

/// The comparison of a copy's last record with the source, after the records that are to follow it were fetched.
pub(super) struct Proof {
    address: String,
    place: Place,
    rules: Rules,
    is_compacted: bool,
}

impl Part {
    /// Returns what has to be shown before fetched records are stored. Fails if the start of the source tells enough.
    pub(super) fn proof(&self, source_start: Offset, now: Timestamp) -> Result<Option<Proof>, Stop> {
        let marks = self.handle.watermarks();
        let is_in_doubt = self.identity.is_in_doubt || marks.committed.get() < SHORT_COPY_OFFSETS;
        let Some(copy) = self.topic.as_copy().filter(|copy| copy.source_id.is_none() && is_in_doubt) else {
            return Ok(None);
        };
        let is_emptied =
            self.terms.follows_start && marks.log_start > Offset::ZERO && marks.log_start >= marks.committed;
        if is_emptied && source_start == Offset::ZERO && now >= copy.skips_until {
            let reason = "the source begins at offset 0, and the copy has no record left to compare; if the topic was \
                          created again there, delete it here";
            return Err(Stop { reason: reason.to_owned(), is_skippable: true });
        }
        let is_compacted = self.topic.settings.is_compacted();
        Ok(self.route.clone().map(|(address, place)| Proof { address, place, rules: self.terms.rules, is_compacted }))
    }
}

impl Proof {
    /// After a failure the partition is prepared again, which finds the same difference and stops the topic.
    pub(super) async fn check(self, link: &Link, copy: &PartitionHandle, now: Timestamp) -> SourceResult<()> {
        let Self { address, place, rules, is_compacted } = self;
        let cursor = cursor_at_end(copy, is_compacted).await?;
        if cursor.check.is_none() {
            return Ok(());
        }
        let from = [(place, cursor.from)];
        let limits = FetchLimits { bytes: 1, wait: Duration::ZERO };
        let mut answers = link.call(&address, &from[..], move |broker, from| broker.fetch(from, limits)).await?;
        let fetched = match answers.pop().ok_or_else(SourceError::lacking)? {
            // The source has deleted that record.
            Err(error) if error.kind == Trouble::OutOfRange => return Ok(()),
            answer => answer?,
        };
        let compared = highwater_runtime::blocking(move || translate(cursor, &fetched, rules, now).map(drop)).await;
        compared.map_err(|_| ApiError::shutting_down())?.map_err(|stop| Trouble::Moved.with(stop.reason))
    }
}
