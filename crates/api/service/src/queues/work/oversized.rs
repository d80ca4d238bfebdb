//! Messages that are larger than gRPC clients accept by default.
//!
//! A client that cannot accept a message cancels its stream without a reason. So the first large message that was sent
//! and not settled is assumed to be the cause: only its attempt counts as failed, not those of the worker's other
//! messages.

use std::collections::VecDeque;

use highwater_groups::queue::{AckToken, Reason};
use highwater_proto::v1;
use highwater_types::PartitionId;

use crate::queues::delivery::RejectedMessage;
use crate::queues::limits::ANSWER_BYTES;
use crate::queues::records::bytes_of;
use crate::queues::token;

/// The large messages that a worker has not settled, in the order in which they were sent.
#[derive(Debug, Default)]
pub(super) struct OversizedMessages(VecDeque<Oversized>);

#[derive(Debug)]
struct Oversized {
    partition: PartitionId,
    token: AckToken,
    bytes: usize,
}

impl OversizedMessages {
    /// Records an answer that is sent. A message that is too large is alone in its answer.
    pub(super) fn sent(&mut self, partition: PartitionId, messages: &[v1::QueueMessage]) {
        let [message] = messages else { return };
        let bytes = bytes_of(message);
        if let Some((_, token)) = token::from_wire(&message.token).ok().filter(|_| bytes > ANSWER_BYTES) {
            self.0.push_back(Oversized { partition, token, bytes });
        }
    }

    /// Removes a settled message, because its worker has received it.
    pub(super) fn settled(&mut self, token: AckToken) {
        self.0.retain(|message| message.token != token);
    }

    /// Returns the first message, as the assumed reason for a cancelled stream.
    pub(super) fn first(&self) -> Option<(PartitionId, RejectedMessage)> {
        let Oversized { partition, token, bytes } = self.0.front()?;
        let reason = format!(
            "the worker cancelled its stream after this message of {bytes} bytes; gRPC clients accept 4 MiB unless \
             they are configured to accept more"
        );
        Some((*partition, RejectedMessage { token: *token, reason: Reason::new(&reason) }))
    }
}
