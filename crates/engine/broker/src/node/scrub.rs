//! Starts the background check and the repair of segments.

use std::sync::Arc;

use tokio::sync::watch;

use super::{Node, NodeOptions};
use crate::scrub::{Logs, Scrub, ScrubCounts};

impl Node {
    pub(super) fn start_scrub(&self, options: &NodeOptions) {
        let scrub = Scrub {
            options: options.scrub,
            logs: Logs { metadata: self.metadata.replica.clone(), router: self.router.clone() },
            data: Arc::clone(&self.data),
            peers: self.peers.clone(),
            description: self.cluster_description.clone(),
            clock: options.clock.clone(),
            counts: self.scrub_counts.clone(),
            progress: watch::Sender::default(),
        };
        self.failures.spawn_background(&self.tasks, "background check", scrub.run());
    }

    /// Returns a watch of what the background check and the repairs have done.
    pub fn scrub_counts(&self) -> watch::Receiver<ScrubCounts> {
        self.scrub_counts.subscribe()
    }
}
