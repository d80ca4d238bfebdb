//! Decodes the server's messages, and passes them to the state and the listener.

use highwater_proto::v1;
use highwater_proto::v1::session_response::Kind;
use highwater_types::Offset;

use super::super::rebalance::AssignedPartition;
use super::{ConsumerSession, Failure, Phase};
use crate::clock;
use crate::error::ServerError;
use crate::reader::{CheckedBatches, batch_bytes};
use crate::topic_partition::TopicPartitionName;

impl ConsumerSession {
    /// Processes a message, or the end of the stream. Returns whether the member has left.
    pub(super) fn on_message(&mut self, message: Result<v1::SessionResponse, Failure>) -> Result<bool, Failure> {
        match message {
            Ok(message) => message.kind.into_iter().for_each(|kind| self.on_kind(kind)),
            Err(_) if self.shared.with(|state| state.phase) == Phase::Leaving => return Ok(true),
            Err(failure) => return Err(failure),
        }
        Ok(false)
    }

    fn on_kind(&mut self, kind: Kind) {
        match kind {
            Kind::Joined(joined) => {
                self.locator.on_success();
                self.shared.with(|state| state.on_joined(joined));
            }
            Kind::Assigned(assigned) => self.on_assigned(&assigned),
            Kind::Revoke(revoke) => {
                let names = revoke.partitions.iter();
                let names = names.filter_map(|name| TopicPartitionName::from_wire(&name.topic, name.partition));
                self.shared.with(|state| state.on_revoke(names.collect(), clock::now()));
            }
            Kind::Records(records) => self.on_records(records),
            Kind::Committed(committed) => self.on_committed(committed),
            Kind::Sought(sought) => self.on_sought(sought),
            Kind::Failed(failed) => {
                if let Some(name) = TopicPartitionName::from_wire(&failed.topic, failed.partition) {
                    let error = ServerError::from_wire(failed.error.unwrap_or_default());
                    self.shared.with(|state| state.on_failed(name, error));
                }
            }
        }
    }

    fn on_assigned(&mut self, assigned: &v1::SessionAssigned) {
        let listed = assigned.partitions.iter().filter_map(AssignedPartition::from_wire).collect();
        let change = self.shared.with(|state| state.on_assigned(listed));
        if !change.lost.is_empty() {
            self.settings.listener.lost(&change.lost);
        }
        if !change.assigned.is_empty() {
            self.settings.listener.assigned(&change.assigned);
        }
    }

    fn on_records(&mut self, message: v1::SessionRecords) {
        let Some(response) = message.read else { return };
        let Some(name) = TopicPartitionName::from_wire(&message.topic, message.partition) else { return };
        let bytes = batch_bytes(&response);
        let Some(expected) = self.shared.with(|state| state.expected(&name)) else {
            return self.shared.with(|state| state.drop_received(&name, bytes));
        };
        let received = CheckedBatches::new(&name, expected.position, None, response, self.settings.verify_checksums);
        self.shared.with(|state| state.store(&name, expected, received));
    }

    fn on_committed(&mut self, committed: v1::SessionCommitted) {
        let refused = committed.refused.into_iter().filter_map(|refused| {
            let name = TopicPartitionName::from_wire(&refused.topic, refused.partition)?;
            Some((name, ServerError::from_wire(refused.error?)))
        });
        let (refused, error) = (refused.collect(), committed.error.map(ServerError::from_wire));
        let result = self.shared.with(|state| state.on_committed(committed.request, refused, error));
        let Some(error) = result.unreported else { return };
        tracing::warn!(group = %self.settings.open.group, %error, "offsets were not committed");
        if self.shared.with(|state| state.phase) == Phase::Closing {
            self.commit_error = Some(error);
        }
    }

    fn on_sought(&mut self, sought: v1::SessionSought) {
        let Some(name) = TopicPartitionName::from_wire(&sought.topic, sought.partition) else { return };
        let offset = sought.offset.and_then(Offset::from_wire);
        let result = offset.ok_or_else(|| ServerError::from_wire(sought.error.unwrap_or_default()));
        self.shared.with(|state| state.on_sought(&name, sought.request, result));
    }
}
