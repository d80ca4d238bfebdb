//! The settings of a node under Kafka's names, which programs read before they create a topic or show a cluster.
//!
//! Never: reports a value that does not apply. Kafka's settings without an equivalent here are left out.

use highwater_service::topics::{GroupSettings, Setting, SettingValue};
use highwater_service::transactions::ID_EXPIRY_MS;

use super::context::{Context, node_number};
use super::describe_configs::{ConfigEntry, Kind, Source, kind_of};
use super::frame::REQUEST_BYTES_MAX;

/// Returns the settings of this node, sorted by name.
pub(super) fn of(groups: GroupSettings, context: &Context) -> Vec<ConfigEntry> {
    let options = &context.front.options;
    let (node, defaults) = (node_number(context.client.cluster_view().own), options.topic_defaults);
    let brokers = context.brokers(None);
    let own = brokers.iter().find(|broker| node_number(broker.node) == node);
    let address = own.map(|own| format!("PLAINTEXT://{}:{}", own.host, own.port)).unwrap_or_default();
    let rack = own.and_then(|own| own.rack.clone());
    // Topics get at most one replica per node.
    let replicas = usize::try_from(defaults.replicas).unwrap_or(usize::MAX).min(brokers.len().max(1));
    let by_file = |name, value, kind| entry(name, value, kind, Source::Node);
    let fixed = |name, value: &str, kind| entry(name, value.to_owned(), kind, Source::Default);
    let mut settings = vec![
        by_file("advertised.listeners", address, Kind::Text),
        by_file("auto.create.topics.enable", options.auto_create_topics.to_string(), Kind::Boolean),
        by_file("broker.id", node.to_string(), Kind::Int),
        by_file("default.replication.factor", replicas.to_string(), Kind::Int),
        by_file("log.dirs", options.data_dir.to_string_lossy().into_owned(), Kind::Text),
        by_file("node.id", node.to_string(), Kind::Int),
        by_file("num.partitions", defaults.partitions.to_string(), Kind::Int),
        by_file(
            "connections.max.reauth.ms",
            options.login_lifetime.unwrap_or_default().as_millis().to_string(),
            Kind::Long,
        ),
        by_file("transaction.max.timeout.ms", options.transaction_timeout_max.as_millis().to_string(), Kind::Int),
        fixed("log.cleaner.enable", "true", Kind::Boolean),
        fixed("transactional.id.expiration.ms", &ID_EXPIRY_MS.to_string(), Kind::Int),
        fixed("delete.topic.enable", "true", Kind::Boolean),
        fixed("socket.request.max.bytes", &REQUEST_BYTES_MAX.to_string(), Kind::Int),
    ];
    settings.extend(rack.map(|rack| by_file("broker.rack", rack, Kind::Text)));
    let of_topics = Setting::ALL.iter().filter_map(|setting| {
        let default = match &setting.definition().default {
            SettingValue::Majority => (replicas / 2 + 1).to_string(),
            default => default.to_string(),
        };
        Some(entry(name_of(*setting)?, default, kind_of(*setting), Source::Default))
    });
    settings.extend(of_topics.chain(of_groups(groups)));
    settings.sort_unstable_by_key(|setting| setting.name);
    settings
}

/// Returns the settings that apply to every group.
pub(super) fn of_groups(groups: GroupSettings) -> Vec<ConfigEntry> {
    let values = [
        ("group.initial.rebalance.delay.ms", groups.initial_rebalance_delay_ms),
        ("group.max.session.timeout.ms", groups.session_timeout_ms_max),
        ("group.max.size", groups.members_max),
        ("group.min.session.timeout.ms", groups.session_timeout_ms_min),
        ("offset.metadata.max.bytes", groups.offset_metadata_bytes_max),
        ("offsets.retention.minutes", groups.offsets_retention_ms / 60_000),
    ];
    values.map(|(name, value)| entry(name, value.to_string(), Kind::Int, Source::Node)).into()
}

fn entry(name: &'static str, value: String, kind: Kind, source: Source) -> ConfigEntry {
    ConfigEntry { name, value, is_read_only: true, source, kind, description: None }
}

/// Returns the name of the node setting that holds the default of a topic setting.
const fn name_of(setting: Setting) -> Option<&'static str> {
    match setting {
        Setting::CleanupPolicy => Some("log.cleanup.policy"),
        Setting::FlushMessages => Some("log.flush.interval.messages"),
        Setting::FlushMs => Some("log.flush.interval.ms"),
        Setting::MaxMessageBytes => Some("message.max.bytes"),
        Setting::MessageTimestampAfterMaxMs => Some("log.message.timestamp.after.max.ms"),
        Setting::MessageTimestampBeforeMaxMs => Some("log.message.timestamp.before.max.ms"),
        Setting::MessageTimestampType => Some("log.message.timestamp.type"),
        Setting::RetentionBytes => Some("log.retention.bytes"),
        Setting::RetentionMs => Some("log.retention.ms"),
        Setting::SegmentBytes => Some("log.segment.bytes"),
        Setting::SegmentMs => Some("log.roll.ms"),
        Setting::CompressionType | Setting::MinInsyncReplicas | Setting::UncleanLeaderElectionEnable => {
            Some(setting.name())
        }
        Setting::DeleteRetentionMs => Some("log.cleaner.delete.retention.ms"),
        Setting::MaxCompactionLagMs => Some("log.cleaner.max.compaction.lag.ms"),
        Setting::MinCleanableDirtyRatio => Some("log.cleaner.min.cleanable.ratio"),
        Setting::MinCompactionLagMs => Some("log.cleaner.min.compaction.lag.ms"),
        _ => None,
    }
}
