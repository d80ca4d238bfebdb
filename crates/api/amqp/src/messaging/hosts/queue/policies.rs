//! Carries the change of a policy over to a running queue. Its consumers keep their messages.

use std::sync::Arc;

use highwater_api_core::Result;
use highwater_api_queues::{Mover, Rule};
use highwater_routing::topology::Queue;

use super::QueueHost;
use crate::messaging::hosts::length::Sizes;

impl QueueHost<'_> {
    /// Returns the queue as the metadata has it, if that is not the one of this host.
    pub(super) fn changed_queue(&self) -> Option<Arc<Queue>> {
        let image = self.service.router.image();
        image.topology().queue_by_id(self.queue.id).filter(|queue| !Arc::ptr_eq(queue, &self.queue)).cloned()
    }

    pub(super) async fn follow(&mut self, queue: Arc<Queue>) -> Result<()> {
        // What consumers have rejected so far dies under the old policy.
        self.store_settlements().await?;
        self.store.configure(self.service, &queue).await?;
        let before = std::mem::replace(&mut self.queue, Arc::clone(&queue));
        let old = &before.options;
        let new = &queue.options;
        if old.max_length_bytes.is_some() != new.max_length_bytes.is_some() {
            self.sizes = Sizes::new(new);
            self.consumers.held().into_iter().for_each(|offset| self.sizes.hold(offset));
        }
        if old.expires_ms != new.expires_ms {
            self.lifetime.used_at = self.now;
        }
        if old.dead_letter_exchange != new.dead_letter_exchange
            || old.dead_letter_routing_key != new.dead_letter_routing_key
        {
            self.dead_letters =
                Mover::new(self.service, self.store.queue.clone(), Rule::Exchange(queue, self.partition));
        }
        Ok(())
    }
}
