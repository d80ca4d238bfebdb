//! Erases records and writes notes. Both are decided beside the queues, so that they share log entries and syncs with acks,
//! and so that the queues drop a message in the entry that erases it.

use highwater_groups::queue::Change;
use highwater_groups::queue::amendment::{Amended, Amendment, Amendments};
use tokio::sync::oneshot;

use super::decider::{GroupRequest, QueueGroups, Request, State};
use super::error::QueueError;
use super::handle::QueueHandle;
use crate::decisions::{Batch, ReplySender};

impl QueueHandle {
    /// Answers when the amendment is committed.
    pub(crate) async fn amend(&self, amendment: Amendment) -> Result<Amended, QueueError> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Request::Amend(Box::new(amendment), reply)).await.map_err(|_| QueueError::Stopped)?;
        answer.await.unwrap_or(Err(QueueError::OutcomeUnknown))
    }
}

impl QueueGroups {
    pub(super) fn amend(
        &self,
        state: &mut State,
        batch: &mut Batch<Self>,
        amendment: Amendment,
        reply: ReplySender<Amended, QueueError>,
    ) {
        let leader = state.amendments.get_or_insert_with(|| Box::new(Amendments::new(&self.image.lock())));
        let (record, answer) = leader.decide(amendment);
        if let Change::Erased { erasure } = &record.change {
            let mut commands = Vec::new();
            for (name, queue) in self.image.lock().queues() {
                commands.extend(erasure.commands_for(queue).map(|command| (name.clone(), command)));
            }
            for (name, command) in commands {
                self.decide_for(state, batch, name, GroupRequest::Command(command, None));
            }
        }
        batch.add(vec![record]);
        batch.on_commit.amended.push((reply, answer));
    }
}
