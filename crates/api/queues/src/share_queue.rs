//! The queue of a share group in a partition: its creation at the first fetch, and the group settings that it takes.

use highwater_api_core::Result;
use highwater_api_log::local_replica::LocalReplica;
use highwater_broker::partition::Position;
use highwater_groups::queue::{Backoff, GroupId, QueueConfig, ShareConfig, TenantChange};
use highwater_metadata::{GroupConfig, ShareReset, Topic};
use highwater_types::Timestamp;

use crate::{LocalQueue, QueueService};

/// Returns the settings of a queue that one of Kafka's clients creates in a topic with this many partitions.
fn config_of(settings: &GroupConfig, partitions: u32) -> QueueConfig {
    let config = QueueConfig {
        lease_ms: settings.share_lock_ms().into(),
        attempts_max: settings.share_delivery_limit(),
        in_flight_max: settings.share_locks_max() as usize,
        // Kafka delivers a released record again at once, however many are released.
        backoff: Backoff::None,
        breaker: None,
        share: Some(ShareConfig { first_partitions: Some(partitions), ..ShareConfig::default() }),
        ..QueueConfig::default()
    };
    with_settings(config, settings)
}

/// Applies the group settings that have changed. The others keep what `highwater queue set` may have made of them.
fn with_settings(mut config: QueueConfig, settings: &GroupConfig) -> QueueConfig {
    let was = config.share.unwrap_or_default();
    let share = ShareConfig {
        first_partitions: was.first_partitions,
        reads_uncommitted: settings.share_reads_committed.map_or(config.is_share_group(), |committed| !committed),
        lock_ms: settings.share_lock_ms,
        delivery_limit: settings.share_delivery_limit,
        locks_max: settings.share_locks_max,
    };
    if share.lock_ms != was.lock_ms {
        config.lease_ms = settings.share_lock_ms().into();
        config.lease_total_ms_max = config.lease_total_ms_max.max(config.lease_ms);
    }
    if share.delivery_limit != was.delivery_limit {
        config.attempts_max = settings.share_delivery_limit();
    }
    if share.locks_max != was.locks_max {
        config.in_flight_max = settings.share_locks_max() as usize;
    }
    QueueConfig { share: if share == was { config.share } else { Some(share) }, ..config }
}

/// Returns whether a partition has the queue of a group, with these settings.
pub fn is_prepared(queue: &LocalQueue, settings: &GroupConfig) -> bool {
    queue.config().is_some_and(|config| with_settings(config, settings) == config)
}

/// Creates the queue of a group, or brings its settings up to date.
pub async fn prepare(
    service: &QueueService,
    replica: &LocalReplica,
    queue: &LocalQueue,
    settings: &GroupConfig,
) -> Result<()> {
    let Some(config) = queue.config() else { return create(service, replica, queue, settings).await };
    queue.declare(Vec::new(), |_| with_settings(config, settings)).await
}

/// Returns the settings and the limits of tenants for a new queue of a group in a partition of this topic.
pub(crate) async fn first_config(
    service: &QueueService,
    topic: &Topic,
    group: &GroupId,
    settings: &GroupConfig,
) -> Result<(QueueConfig, Vec<TenantChange>)> {
    let Some(first) = service.first_partition(topic.name.as_str(), group).await? else {
        return Ok((service.with_creator(config_of(settings, topic.partition_count())), Vec::new()));
    };
    Ok((service.with_creator(with_settings(first.config, settings)), crate::tenants::changes_of(&first.tenant_limits)?))
}

async fn create(
    service: &QueueService,
    replica: &LocalReplica,
    queue: &LocalQueue,
    settings: &GroupConfig,
) -> Result<()> {
    let (config, tenants) = first_config(service, &replica.topic, &queue.group, settings).await?;
    // Producers may find an added partition before the group does, and those records must not be skipped.
    let is_added =
        config.share.and_then(|share| share.first_partitions).is_none_or(|count| replica.partition.get() >= count);
    let position = match if is_added { ShareReset::Earliest } else { settings.share_reset() } {
        ShareReset::Earliest => Position::Start,
        ShareReset::Latest => Position::End,
        ShareReset::ByDuration { ms } => {
            Position::Timestamp(Timestamp::from_ms(service.clock.now().as_ms().saturating_sub_unsigned(ms).max(0)))
        }
    };
    let start = replica.handle.start_of(position).await?;
    let start = if config.reads_uncommitted() { start.position.offset } else { start.offset };
    queue.create(config, tenants, start).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_later_of_a_group_setting_and_a_queue_setting_holds() {
        let limit = |share_delivery_limit| GroupConfig { share_delivery_limit, ..GroupConfig::default() };
        let by_hand = QueueConfig { attempts_max: 50, ..config_of(&limit(Some(3)), 1) };
        let after = |limit_now| with_settings(by_hand, &limit(limit_now)).attempts_max;
        assert_eq!([Some(3), Some(4), None].map(after), [50, 4, 5]);
    }

    #[test]
    fn a_share_consumer_does_not_change_the_queue_group_of_other_workers() {
        assert_eq!(with_settings(QueueConfig::default(), &GroupConfig::default()), QueueConfig::default());
    }
}
