//! Recognizes a connection whose librdkafka may hang in `send_offsets_to_transaction`.
//!
//! In two cases that client stops searching for the coordinator of the group, and ignores its timeout, until one of its
//! connections changes. So the connection is closed. A client that did not hang connects again and loses nothing.

use std::time::Duration;

use tokio::time::sleep;

use crate::api::Api;
use crate::call::Call;

/// How often librdkafka sends one `FindCoordinator`.
const SEARCHES_MAX: u8 = 3;
/// A producer usually ends its transaction right after it has sent the offsets.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The signs of a stall on one connection.
#[derive(Default)]
pub(crate) struct Stalls {
    failed_searches: u8,
    has_added_offsets: bool,
}

impl Stalls {
    pub(crate) const fn note_request(&mut self, call: &Call) {
        match call.api {
            // librdkafka sends only this version.
            Api::AddOffsetsToTxn => self.has_added_offsets = call.version == 0,
            Api::EndTxn => self.has_added_offsets = false,
            _ => {}
        }
    }

    /// Notes that a group had no coordinator.
    pub(crate) const fn note_failed_search(&mut self) {
        self.failed_searches = self.failed_searches.saturating_add(1);
    }

    /// Returns whether the client may have used up its attempts to find a coordinator.
    pub(crate) const fn has_stopped_searching(&self) -> bool {
        self.failed_searches >= SEARCHES_MAX
    }

    /// Ends if the next request is overdue. After all nodes were down, librdkafka waits for a connection to the
    /// coordinator that it has cached, but which it has discarded with its list of nodes (its issue 5511).
    pub(crate) async fn silent_after_adding_offsets(&self) {
        if !self.has_added_offsets {
            return std::future::pending().await;
        }
        // On the heap, so that an idle connection uses little memory.
        Box::pin(sleep(SILENCE_MAX)).await;
    }
}
