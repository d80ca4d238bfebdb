//! Lets the queue of a share group start again at an offset.

use highwater_api_core::{ApiError, Result};
use highwater_groups::queue::{Answer, Command, GroupId};
use highwater_proto::{methods, v1};
use highwater_types::{ErrorCode, FeatureLevel, Offset, TopicName};

use crate::QueueService;
use crate::outcomes::mismatched;
use crate::partitions::LedPartition;
use crate::share_queue::first_config;

impl QueueService {
    /// Drops the state of a queue in one partition, or creates the queue there, so that it begins at `start`.
    /// `is_copied` is true for an offset from a mirror.
    pub async fn restart_queue(
        &self,
        topic: &str,
        partition: u32,
        group: &GroupId,
        start: i64,
        is_copied: bool,
    ) -> Result<()> {
        self.require(FeatureLevel::TEN, "a share group")?;
        let request = v1::SetQueueRequest {
            topic: topic.to_owned(),
            group: group.to_string(),
            partition: Some(partition),
            share_start_offset: Some(start),
            share_start_is_copied: is_copied,
            ..v1::SetQueueRequest::default()
        };
        let restart = |led: LedPartition| async move {
            self.restart_in(&led, topic, group, start, is_copied).await.map(|()| v1::SetQueueResponse::default())
        };
        self.at_partition(topic, partition, methods::SET_QUEUE, &request, restart).await.map(drop)
    }

    /// Answers the request of [`QueueService::restart_queue`]. Clients may not send it, because it bypasses the coordinator.
    pub(crate) async fn restart_for_coordinator(
        &self,
        request: &v1::SetQueueRequest,
        start: i64,
    ) -> Result<v1::SetQueueResponse> {
        let Some(partition) = request.partition.filter(|_| !self.may_ask_others() && self.login().name().is_none())
        else {
            return Err(ApiError::invalid("share_start_offset is only for nodes; use kafka-share-groups.sh"));
        };
        let group = GroupId::new(&request.group)?;
        self.restart_queue(&request.topic, partition, &group, start, request.share_start_is_copied).await?;
        Ok(v1::SetQueueResponse::default())
    }

    async fn restart_in(
        &self,
        led: &LedPartition,
        topic: &str,
        group: &GroupId,
        start: i64,
        is_copied: bool,
    ) -> Result<()> {
        let queues = led.handle.queues();
        // A new leader may not know the end of its log yet.
        queues.confirm_leader().await?;
        let marks = led.handle.watermarks();
        let Some(start) = Offset::from_wire(start).filter(|start| *start <= marks.committed) else {
            let number = led.number;
            let end = marks.committed;
            let message =
                format!("the offset in partition {number} of '{topic}' must be between 0 and {end}, not {start}");
            return Err(ApiError::new(ErrorCode::OffsetOutOfRange, message));
        };
        let topic = self.router.topic(&TopicName::new(topic)?)?;
        // A source does not store which records its workers have, so it may have delivered any that are here.
        let delivered_below = is_copied.then_some(marks.committed);
        if queues.config(group).is_none() {
            let settings = self.router.image().group_config(group.as_str());
            // The first partition may be on a third node.
            let (config, tenants) = first_config(&self.clone().into_entry_node(), &topic, group, &settings).await?;
            if queues.create_at(group, config, tenants, start).await? && delivered_below.is_none() {
                return Ok(());
            }
        }
        match queues.ask(group, Command::Restart { start: start.max(marks.log_start), delivered_below }).await? {
            Answer::Done => Ok(()),
            other => Err(mismatched(&other)),
        }
    }
}
