//! Tells the consumers of a queue how many partitions it has, so that their channels subscribe to all of them.
//!
//! Every consumer begins at the first partition, whose host therefore does this, and decides about exclusive consumers.

use highwater_api_relay::protocol::{LinkId, Notice};
use highwater_types::LogIndex;

use super::QueueHost;

#[derive(Default)]
pub(super) struct Partitions {
    /// Stays 0 at the hosts of the other partitions.
    count: u32,
    /// The revision of the metadata that the count is from.
    revision: Option<LogIndex>,
}

impl QueueHost<'_> {
    /// Tells all consumers if the topic has grown.
    pub(super) fn follow_partitions(&mut self) {
        if self.partition.get() > 0 {
            return;
        }
        let image = self.service.router.image();
        if self.partitions.revision == image.revision() {
            return;
        }
        self.partitions.revision = image.revision();
        let count = image.partition_count_of(&self.queue);
        if count > self.partitions.count {
            self.partitions.count = count;
            for link in self.consumers.links() {
                self.tell_partitions(link);
            }
        }
    }

    pub(super) fn tell_partitions(&self, link: LinkId) {
        if self.partitions.count > 1 {
            self.links.send(link, Notice::Partitions { count: self.partitions.count });
        }
    }
}
