//! Answers for queues that follow those of another cluster: they can be inspected, and nothing else.

use highwater_groups::queue::LeaseTable;

use super::decider::{GroupRequest, QueueGroups, Request};
use super::error::QueueError;

impl QueueGroups {
    pub(super) fn answer_for_standby(&self, request: Request) {
        let Request::Group(group, GroupRequest::Inspect(inspection)) = request else {
            return request.fail(QueueError::Standby);
        };
        let (context, image) = (self.context(), self.image.lock());
        match image.queue(&group) {
            Some(queue) => inspection(Ok((&LeaseTable::new(group, self.nonce(), queue, &context), queue, &context))),
            None => inspection(Err(QueueError::UnknownGroup { group })),
        }
    }
}
