//! One message as a job: its sender asks what became of it, and may wait for its end.

use std::time::Duration;

use highwater_api_core::error::{ApiError, Result};
use highwater_broker::partition::Position;
use highwater_groups::queue::GroupId;
use highwater_proto::{methods, v1};
use highwater_runtime::Backoff;
use highwater_types::queue::RECEIVE_WAIT_MS_MAX;
use highwater_types::{ErrorCode, FeatureLevel, Offset, TopicName};
use tokio::time::timeout;

use crate::QueueService;
use crate::partitions::{LedPartition, offset_of};

/// The longest wait in one call to a leader, well within the time limit of calls between nodes.
const CALL_WAIT_MAX: Duration = Duration::from_secs(10);
/// Between two looks at a message. Looking costs the acks of other messages nothing, unlike a signal.
const BACKOFF: Backoff = Backoff::from_millis(2, 32);

impl QueueService {
    /// Makes sure that the queue group for a job exists, so that operators see the job waiting.
    pub async fn prepare_job(&self, topic: &str, group: &str) -> Result<()> {
        self.require(FeatureLevel::FOUR, "a job")?;
        self.ensure_queue(topic, &GroupId::new(group)?, None).await
    }

    /// Returns the status of a message in a queue group, and the result that its worker left.
    pub async fn describe_message(
        &self,
        mut request: v1::DescribeMessageRequest,
    ) -> Result<v1::DescribeMessageResponse> {
        self.require(FeatureLevel::FOUR, "the status of a job")?;
        let group = &GroupId::new(&request.group)?;
        let offset = offset_of(request.offset)?;
        let mut left = Duration::from_millis(u64::from(request.wait_ms_max).min(RECEIVE_WAIT_MS_MAX));
        let name = TopicName::new(&request.topic)?;
        let topic_id = self.identify_topic(&name, &request.topic_id).await?;
        loop {
            let wait = left.min(CALL_WAIT_MAX);
            left -= wait;
            request.wait_ms_max = u32::try_from(wait.as_millis()).unwrap_or(0);
            let local = |led| self.describe_led_message(led, group, offset, wait);
            let topic = &request.topic;
            let method = methods::DESCRIBE_MESSAGE;
            let answer = tokio::select! {
                answer = self.at_partition(topic, request.partition, method, &request, local) => answer,
                () = self.shutdown.requested() => return Err(ApiError::shutting_down()),
            };
            // The topic may have been deleted meanwhile. That is the reason for a failure, and makes an answer another job's.
            self.check_topic_id(&name, topic_id).await?;
            let answer = answer?;
            let state = answer.status.as_ref().map(v1::MessageStatus::state);
            if left.is_zero() || matches!(state, Some(v1::MessageState::Done | v1::MessageState::Dead)) {
                return Ok(answer);
            }
        }
    }

    async fn describe_led_message(
        &self,
        led: LedPartition,
        group: &GroupId,
        offset: Offset,
        wait: Duration,
    ) -> Result<v1::DescribeMessageResponse> {
        if offset >= led.handle.resolve(Position::End).await?.offset {
            let text = format!("partition {} has no message at offset {offset}", led.number);
            return Err(ApiError::new(ErrorCode::OffsetOutOfRange, text));
        }
        let queues = led.handle.queues();
        let ended = async {
            let mut backoff = BACKOFF;
            while !wait.is_zero() && queues.is_open(group, offset) {
                backoff.wait().await;
            }
        };
        let _still_open = timeout(wait, ended).await;
        let mut status = led.message_status(group, offset).await?;
        let is_done = status.state() == v1::MessageState::Done;
        let result = if is_done { queues.result(group, offset, self.clock.trusted()) } else { None };
        // Only an ack leaves a result, so it tells the ending that the queue may have forgotten.
        if result.is_some() {
            status.set_ending(v1::MessageEnding::Acked);
        }
        let result = result.map(|kept| v1::MessageResult {
            value: kept.value,
            content_type: kept.content_type,
            keep_ms: kept.keep_ms,
        });
        Ok(v1::DescribeMessageResponse { status: Some(status), result })
    }
}
