//! Operations on queue groups: creates, configures, pauses, purges and deletes them, and reschedules or cancels single
//! messages.

use highwater_api_core::error::Result;
use highwater_api_relay::links::Links;
use highwater_api_relay::protocol::Call;
use highwater_broker::state_memory::creator_hash;
use highwater_groups::queue::{Answer, Command, GroupId, QueueConfig, Reason, ShareConfig};
use highwater_proto::{Method, methods, v1};
use highwater_routing::topology::Queue;
use highwater_types::queue::settings::ATTEMPTS_MAX;
use highwater_types::{ErrorCode, FeatureLevel, Timestamp, TopicName};
use prost::Message;

use crate::outcomes::mismatched;
use crate::partitions::{LedPartition, PartitionRequest, offset_of};
use crate::{LocalQueue, QueueService, settings, tenants};
use highwater_api_core::ApiError;
use highwater_types::PartitionId;

/// What a queue group has in the first partition of its topic.
#[derive(Default)]
pub(crate) struct FirstPartition {
    pub(crate) config: QueueConfig,
    pub(crate) tenant_limits: Vec<v1::TenantLimits>,
}

impl QueueService {
    /// Creates a queue group or changes its settings. All partitions get the settings of the first partition, with the
    /// changes.
    pub async fn set_queue(&self, request: v1::SetQueueRequest) -> Result<v1::SetQueueResponse> {
        let group = GroupId::new(&request.group)?;
        if let Some(start) = request.share_start_offset {
            return self.restart_for_coordinator(&request, start).await;
        }
        self.check_limits(&request)?;
        let may_redeclare = self.may_ask_others() && request.partition.unwrap_or(0) == 0;
        let declared = if may_redeclare { self.declared(&request.topic, &request.group) } else { None };
        if request.partition.is_some() && declared.is_none() {
            return self.set_in_partitions(&request).await;
        }
        let first = self.first_partition(&request.topic, &group).await?;
        let now = first.as_ref().map(|first| first.config);
        let given = request.settings.clone().unwrap_or_default();
        let config = settings::changed(now.unwrap_or_default(), &given)?;
        // A partition that lacks the queue group has to get the limits of its tenants too.
        if first.is_some_and(|first| !first.tenant_limits.is_empty()) {
            Box::pin(self.prepare_queue(&request.topic, &group, request.partition)).await?;
        }
        if !request.if_missing && now.is_some_and(|now| config.lease_total_ms_max < now.lease_total_ms_max) {
            self.check_webhook_timeouts(&request.topic, &group, &config)?;
        }
        if let Some(declared) = declared {
            if !request.if_missing {
                self.within_declaration(&request, &now.unwrap_or_default(), config)?;
                self.redeclare(&declared, &given).await?;
            }
            // The leaders have to know which settings were named.
            return self.set_in_partitions(&request).await;
        }
        let whole = v1::SetQueueRequest { settings: Some(settings::to_wire(&config)), ..request };
        let answer = self.set_in_partitions(&whole).await?;
        Ok(v1::SetQueueResponse { is_new: now.is_none(), ..answer })
    }

    /// Deletes a queue group, or the whole queue if it is declared.
    pub async fn delete_queue(&self, request: v1::DeleteQueueRequest) -> Result<v1::DeleteQueueResponse> {
        // The node that has forwarded the request may know already that the declaration is deleted.
        let partitions = self.router.image().topic_named(&request.topic).map_or(0, |topic| topic.partition_count());
        let is_whole = request.partition.is_none_or(|partition| partition == 0 && partitions == 1);
        if self.may_ask_others()
            && is_whole
            && let Some(declared) = self.declared(&request.topic, &request.group)
        {
            return self.delete_declared(&declared, &request).await.map(|()| v1::DeleteQueueResponse::default());
        }
        // Only gRPC can name a partition, which then starts over while its group remains.
        if request.partition.is_none() {
            self.check_no_webhook(&request.topic, &request.group)?;
        }
        self.delete_group_only(request).await
    }

    pub async fn delete_group_only(&self, request: v1::DeleteQueueRequest) -> Result<v1::DeleteQueueResponse> {
        self.run_command(methods::DELETE_QUEUE, &request, &request.group, Command::Delete).await
    }

    /// Cancels all messages that wait.
    pub async fn purge_queue(&self, request: v1::PurgeQueueRequest) -> Result<v1::PurgeQueueResponse> {
        let group = &GroupId::new(&request.group)?;
        let validate_only = request.validate_only;
        let declared = &self.declared(&request.topic, &request.group);
        let takes_all = declared.as_ref().is_some_and(crate::Declared::purges_all);
        let purge = |led: LedPartition| async move {
            let queue = LocalQueue::of_node(led.handle, group.as_str())?;
            // Only the host knows which dead letters wait for their target.
            let at_host = match declared {
                Some(crate::Declared::Amqp(named))
                    if named.options.dead_letter_exchange.is_some() && queue.dead_count() > 0 =>
                {
                    Box::pin(self.purge_at_host(named, led.number, validate_only)).await?
                }
                _ => 0,
            };
            let purged = match (validate_only, takes_all) {
                (true, _) => count_purged(&queue, takes_all).await,
                (false, true) => queue.purge_all().await,
                (false, false) => queue.purge().await,
            };
            purged.map(|purged| v1::PurgeQueueResponse { purged: purged + at_host })
        };
        let sum = |answers: Vec<v1::PurgeQueueResponse>| v1::PurgeQueueResponse {
            purged: answers.iter().map(|answer| answer.purged).sum(),
        };
        self.require(FeatureLevel::SEVEN, "purging a queue group")?;
        self.at_partitions(methods::PURGE_QUEUE, &request, purge, sum).await
    }

    /// Purges a partition of a named queue at its host, and returns the number of messages. A dry run counts only the dead letters among them.
    async fn purge_at_host(&self, queue: &Queue, partition: PartitionId, is_dry_run: bool) -> Result<u64> {
        let request = if is_dry_run { Call::Status { is_use: false } } else { Call::Purge {} };
        let answer = Links::new(&self.as_node(), String::new()).call_queue(queue, partition.get(), request).await;
        let status = answer.map_err(|refusal| ApiError::new(ErrorCode::OutcomeUnknown, refusal.text))?.status;
        Ok(if is_dry_run { status.stalled } else { status.ready })
    }

    /// Stops the delivery of messages.
    pub async fn pause_queue(&self, request: v1::PauseQueueRequest) -> Result<v1::PauseQueueResponse> {
        let command = Command::Pause { reason: Reason::new(&request.reason) };
        self.run_command(methods::PAUSE_QUEUE, &request, &request.group, command).await
    }

    /// Starts the delivery of messages again.
    pub async fn resume_queue(&self, request: v1::ResumeQueueRequest) -> Result<v1::ResumeQueueResponse> {
        self.run_command(methods::RESUME_QUEUE, &request, &request.group, Command::Resume).await
    }

    /// Changes the time at which a message is delivered.
    pub async fn reschedule_message(&self, request: v1::RescheduleRequest) -> Result<v1::RescheduleResponse> {
        let offset = offset_of(request.offset)?;
        let deliver_at = Timestamp::from_ms(request.deliver_at_ms);
        let command = Command::Reschedule { offset, deliver_at };
        self.identify_topic(&TopicName::new(&request.topic)?, &request.topic_id).await?;
        self.run_command(methods::RESCHEDULE, &request, &request.group, command).await
    }

    pub async fn cancel_message(&self, request: v1::CancelRequest) -> Result<v1::CancelResponse> {
        let command = Command::Cancel { offset: offset_of(request.offset)?, ends_lease: request.running };
        self.identify_topic(&TopicName::new(&request.topic)?, &request.topic_id).await?;
        self.run_command(methods::CANCEL, &request, &request.group, command).await
    }

    /// Runs a command that returns nothing but success in every partition that a request concerns.
    async fn run_command<Q, A>(&self, method: Method<Q, A>, request: &Q, group: &str, command: Command) -> Result<A>
    where
        Q: PartitionRequest,
        A: Message + Default + 'static,
    {
        let command = &command;
        let run = |led: LedPartition| async move {
            match led.handle.queues().ask(&GroupId::new(group)?, command.clone()).await? {
                Answer::Done => Ok(A::default()),
                Answer::Move(result) => Ok(result.map(|()| A::default())?),
                other => Err(mismatched(&other)),
            }
        };
        self.at_partitions(method, request, run, |_| A::default()).await
    }

    /// Returns the settings of a queue group, as known to the first partition; `None` if the queue group does not
    /// exist.
    pub async fn queue_config(&self, topic: &str, group: &GroupId) -> Result<Option<QueueConfig>> {
        Ok(self.first_partition(topic, group).await?.map(|first| first.config))
    }

    /// Does the same for all that further partitions copy.
    pub(crate) async fn first_partition(&self, topic: &str, group: &GroupId) -> Result<Option<FirstPartition>> {
        let request =
            v1::DescribeQueueRequest { topic: topic.to_owned(), group: group.to_string(), partition: Some(0) };
        match self.describe_queue(request).await {
            Ok(answer) => {
                let settings = answer.settings.unwrap_or_default();
                let share = answer
                    .share_first_partitions
                    .map(|count| ShareConfig { first_partitions: Some(count), ..ShareConfig::default() });
                // The arguments of an AMQP queue can ask for more attempts than a request.
                let has_high_limit = settings.attempts_max.is_some_and(|max| u64::from(max) > ATTEMPTS_MAX.max);
                let config =
                    settings::changed(QueueConfig { share, has_high_limit, ..QueueConfig::default() }, &settings)?;
                Ok(Some(FirstPartition { config, tenant_limits: answer.tenant_limits }))
            }
            Err(error) if error.code == ErrorCode::UnknownGroup => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Creates a queue group where it is missing, in every partition or in one, so that workers need not create it
    /// first.
    pub(crate) async fn prepare_queue(
        &self,
        topic: &str,
        group: &GroupId,
        partition: Option<u32>,
    ) -> Result<QueueConfig> {
        // The node that forwarded the request has created the group. But any client can mark a request as forwarded.
        if !self.may_ask_others() {
            return match partition.map(|number| self.partition(topic, number)) {
                Some(Err(error)) if error.code == ErrorCode::UnknownPartition => Err(error),
                _ => Ok(QueueConfig::default()),
            };
        }
        let FirstPartition { config, tenant_limits } = self.first_partition(topic, group).await?.unwrap_or_default();
        let request = v1::SetQueueRequest {
            topic: topic.to_owned(),
            group: group.to_string(),
            // Partitions without the queue group get the settings of the first partition.
            settings: Some(settings::to_wire(&config)),
            from_end: false,
            partition,
            if_missing: true,
            share_start_offset: None,
            share_start_is_copied: false,
            tenant_limits,
        };
        self.set_in_partitions(&request).await?;
        Ok(config)
    }

    /// Does the same for requests that come often: asks no leader if the replicas on this node have the queue group.
    pub(crate) async fn ensure_queue(&self, topic: &str, group: &GroupId, partition: Option<u32>) -> Result<()> {
        let has_group = |number| self.partition(topic, number).is_ok_and(|here| here.queues().config(group).is_some());
        let count = self.router.topic(&TopicName::new(topic)?)?.partition_count();
        if !partition.map_or_else(|| (0..count).all(has_group), has_group) {
            self.prepare_queue(topic, group, partition).await?;
        }
        Ok(())
    }

    /// Returns the settings of a new queue group that counts against the client's share.
    pub fn with_creator(&self, config: QueueConfig) -> QueueConfig {
        QueueConfig { creator: self.creator().map(|user| creator_hash(&user)), ..config }
    }

    async fn set_in_partitions(&self, request: &v1::SetQueueRequest) -> Result<v1::SetQueueResponse> {
        let set = |led: LedPartition| async move { set_in(self, &led, request).await };
        let first = |answers: Vec<_>| answers.into_iter().next().unwrap_or_default();
        self.at_partitions(methods::SET_QUEUE, request, set, first).await
    }
}

async fn count_purged(queue: &LocalQueue, takes_all: bool) -> Result<u64> {
    let holes = queue.holes();
    queue
        .inspect(move |leases, queue, context| {
            let others =
                takes_all.then(|| leases.stats(queue, context, &holes)).map_or(0, |stats| stats.leased + stats.dead);
            leases.waiting_count(queue, context.log_end, &holes) + others as u64
        })
        .await
}

/// Creates a queue group in one partition, or changes its settings there.
async fn set_in(
    service: &QueueService,
    led: &LedPartition,
    request: &v1::SetQueueRequest,
) -> Result<v1::SetQueueResponse> {
    let group = GroupId::new(&request.group)?;
    let queues = led.handle.queues();
    let now = queues.config(&group);
    // The host of a further partition may not have created the group yet.
    let declared = service.declared(&request.topic, &request.group).filter(|_| now.is_none() && led.number.get() > 0);
    let before = now.or_else(|| Some(declared.as_ref()?.config(&service.router.image(), None))).unwrap_or_default();
    let mut config = settings::changed(before, &request.settings.clone().unwrap_or_default())?;
    if let Some(declared) = declared.filter(|_| request.if_missing) {
        config = declared.config_like(&service.router.image(), config);
    }
    let mut config = service.within_declaration(request, &before, config)?;
    // The groups of a stream begin without a limit.
    config.retries_without_limit &= now.is_none_or(|now| now.attempts_max == config.attempts_max);
    let mut is_new = false;
    if now.is_none() {
        let tenants = tenants::changes_of(&request.tenant_limits)?;
        is_new = queues.create_with_tenants(&group, service.with_creator(config), tenants, request.from_end).await?;
    }
    if !is_new && request.if_missing {
        config = queues.config(&group).unwrap_or(config);
    } else if !is_new {
        match queues.ask(&group, Command::Configure { config: Box::new(config) }).await? {
            Answer::Configure(result) => result?,
            other => return Err(mismatched(&other)),
        }
    }
    Ok(v1::SetQueueResponse { settings: Some(settings::to_wire(&config)), is_new })
}
