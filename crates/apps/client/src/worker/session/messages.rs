//! Processes the server's messages.

use std::time::Duration;

use highwater_proto::v1;
use highwater_proto::v1::work_response::Kind;
use highwater_types::{Offset, PartitionId};

use super::super::error::WorkError;
use super::super::in_flight::MessagePosition;
use super::{Failure, StreamEnd, WorkerSession};
use crate::clock;
use crate::queue::{MessageOutcome, MessageToken, QueueMessage};
use crate::request::RequestError;

impl WorkerSession {
    /// Processes a message, or the end of the stream.
    pub(super) fn on_message(&mut self, message: Result<v1::WorkResponse, Failure>) -> Result<(), StreamEnd> {
        match message {
            Ok(message) => message.kind.into_iter().for_each(|kind| self.on_kind(kind)),
            Err(_) if self.has_drained() => return Err(StreamEnd::Done),
            Err(failure) => return Err(failure.into()),
        }
        Ok(())
    }

    fn on_kind(&mut self, kind: Kind) {
        match kind {
            Kind::Opened(opened) => {
                self.locator.on_success();
                if !opened.worker.is_empty() {
                    self.name = opened.worker;
                }
            }
            Kind::Messages(messages) => {
                messages.messages.into_iter().for_each(|message| self.on_queue_message(message));
            }
            Kind::Settled(settled) => {
                let answers = self.jobs.in_flight.on_settled(settled, clock::now());
                self.jobs.on_answers(answers);
            }
            // Sent only to nodes that request it.
            Kind::Available(_) => {}
        }
    }

    fn on_queue_message(&mut self, message: v1::QueueMessage) {
        let (token, lease) = (MessageToken(message.token.clone()), Duration::from_millis(message.lease_ms));
        let offset = message.record.as_ref().and_then(|record| Offset::from_wire(record.offset)).unwrap_or_default();
        let position = MessagePosition { partition: PartitionId::new(message.partition), offset };
        let Some(serial) = self.jobs.in_flight.take(position, token, lease, clock::now()) else { return };
        let Some(message) = QueueMessage::from_wire(&self.topic, message) else {
            // A worker of another version may be able to read it.
            tracing::warn!(group = %self.settings.group, "a message without a record goes back to the queue");
            self.jobs.in_flight.finish(serial, MessageOutcome::Release);
            return;
        };
        self.shared.count(|stats| stats.received += 1);
        self.jobs.handlers.start(serial, message);
    }

    /// Processes the result of the check for an empty queue.
    pub(super) fn on_idle_checked(&mut self, is_empty: Result<bool, RequestError>) -> Result<(), StreamEnd> {
        let (topic, group) = (self.settings.topic.clone(), self.settings.group.clone());
        let failed = |source| StreamEnd::Fatal(Box::new(WorkError::Counts { topic, group, source }));
        if is_empty.map_err(failed)? && self.jobs.in_flight.is_empty() {
            self.jobs.start_draining();
        }
        Ok(())
    }
}
