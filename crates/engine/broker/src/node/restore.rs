//! Connects a node with the restores from its bucket.

use std::time::Duration;

use super::Node;
use crate::clock::Clock;
use crate::restore::{Archive, DeletedTopics};

impl Node {
    /// Returns the deleted topics that can be restored.
    pub fn deleted_topics(&self, clock: Clock) -> DeletedTopics {
        DeletedTopics { tier: self.partitions.tier().cloned(), controller: self.controller().clone(), clock }
    }

    pub(super) fn start_archive(&self, clock: &Clock, pause: Duration) {
        let Some(bucket) = self.partitions.tier().map(|tier| tier.bucket().clone()) else { return };
        let archive = Archive {
            bucket: bucket.clone(),
            node: self.identity.uuid,
            router: self.router.clone(),
            deleted: self.deleted_topics(clock.clone()),
            metadata: self.metadata().clone(),
            clock: clock.clone(),
            pause,
            urgency: self.last_uploads.state.clone(),
            uploaded_until: self.last_uploads.reports.uploaded_until(),
        };
        let reports = self.last_uploads.reports.clone().run(bucket.options().interval, bucket.options().pause(pause));
        self.failures.spawn_background(&self.tasks, "upload reports", reports);
        let upkeep = self.failures.upkeep.clone();
        let task = archive.run(move |work, error| {
            bucket.note_failure(work, error.as_ref().map(|error| format!("{work} fails: {error}")));
            upkeep.note(work, error.map_or(Ok(()), Err));
        });
        self.failures.spawn_background(&self.tasks, "archive", task);
    }
}
