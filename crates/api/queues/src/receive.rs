//! Receives and settles messages with single requests of `highwater.v1`.

use std::time::Duration;

use highwater_api_core::{ApiError, Result};
use highwater_proto::v1;
use highwater_types::queue::RECEIVE_WAIT_MS_MAX;

use crate::{Declared, QueueService, Worker};

impl QueueService {
    /// Returns a worker without a stream, and creates its queue group where that is missing.
    pub async fn poller(&self, topic: &str, group: &str, name: &str, partition: Option<u32>) -> Result<Worker> {
        let worker = Worker { is_polling: true, ..Worker::new(self, topic, group, name, partition)? };
        // The leaders create the group of a declared queue, so a partition without a leader holds up no other one.
        if Declared::of(&self.router.image(), worker.topic.id, group).is_none() {
            self.ensure_queue(topic, &worker.group, partition).await?;
        }
        Ok(worker)
    }

    /// Returns the messages that are available now, or the first ones that arrive.
    pub async fn receive_messages(&self, request: v1::ReceiveRequest) -> Result<v1::ReceiveResponse> {
        let worker = self.poller(&request.topic, &request.group, &request.worker, request.partition).await?;
        let wait = Duration::from_millis(u64::from(request.wait_ms_max).min(RECEIVE_WAIT_MS_MAX));
        match worker.gather(request.messages_max as usize, wait).await?.messages {
            none if none.is_empty() && self.shutdown.is_requested() => Err(ApiError::shutting_down()),
            messages => Ok(v1::ReceiveResponse { messages: worker.to_messages(messages) }),
        }
    }

    /// Settles messages, whether they came from [`QueueService::receive_messages`] or from a worker's stream.
    pub async fn settle_messages(&self, request: v1::SettleRequest) -> Result<v1::SettleResponse> {
        let worker = Worker::new(self, &request.topic, &request.group, &request.worker, None)?;
        Ok(v1::SettleResponse { results: worker.settle(request.outcomes).await })
    }
}
