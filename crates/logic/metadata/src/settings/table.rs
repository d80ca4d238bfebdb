//! The table of settings: the name, default, range and meaning of each.

use highwater_types::{FeatureLevel, limits};

use super::timestamps::TimestampType;
use super::value::{QueueRetention, SettingValue};

/// The unit of a setting's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Milliseconds; suffixes from `ms` to `w`.
    Milliseconds,
    /// Bytes; suffixes from `B` to `TiB` and `TB`.
    Bytes,
    /// Records.
    Records,
    /// Replicas, or `majority`.
    Replicas,
    /// No number: the setting has one value, which applies whether a topic sets it or not.
    Fixed,
    /// No number: one of some words.
    OneOf(&'static [&'static str]),
    /// No number: `delete`, `compact`, or both.
    Policy,
    /// A fraction from 0 to 1.
    Ratio,
    /// Any short text: the setting is one of Kafka's that has nothing to control here.
    Unused,
    /// Any short text.
    Text,
    /// No number: a [`QueueRetention`] as text.
    Queues,
    /// No number: the name of a [`TimestampType`].
    TimestampType,
}

/// One row of the table of settings.
#[derive(Debug)]
pub struct Definition {
    /// Its name; the same as Kafka's where Kafka has the setting.
    pub name: &'static str,
    /// The unit of its numbers.
    pub unit: Unit,
    /// The value when the topic does not set it.
    pub default: SettingValue,
    /// The smallest number allowed.
    pub min: u64,
    /// The largest number allowed.
    pub max: u64,
    /// `true` if it may be unlimited.
    pub may_be_unlimited: bool,
    /// The feature level from which every node knows it.
    pub level: FeatureLevel,
    /// Its effect, for display.
    pub description: &'static str,
}

/// The largest number of a setting without a limit of its own: the maximum of a signed 64-bit integer, which Kafka's
/// clients use.
pub(super) const NUMBER_MAX: u64 = i64::MAX as u64;

const BOOLEAN: &[&str] = &["false", "true"];

/// Returns the smallest majority of a number of replicas.
pub(crate) const fn majority(replicas: u32) -> u32 {
    replicas / 2 + 1
}

macro_rules! settings {
    ($(
        $(#[$doc:meta])* $setting:ident: $name:literal,
        $unit:ident $(($words:expr))?, $default:ident $(($value:expr))?,
        $min:expr => $max:expr, $may_be_unlimited:literal, $level:ident,
        $description:literal;
    )+) => {
        /// A setting of a topic.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Setting {
            $($(#[$doc])* $setting,)+
        }

        impl Setting {
            /// Every setting, sorted by name.
            pub const ALL: &'static [Self] = &[$(Self::$setting,)+];

            /// Returns its row in the table.
            pub const fn definition(self) -> &'static Definition {
                match self {$(
                    Self::$setting => {
                        static ROW: Definition = Definition {
                            name: $name,
                            unit: Unit::$unit $(($words))?,
                            default: SettingValue::$default $(($value))?,
                            min: $min,
                            max: $max,
                            may_be_unlimited: $may_be_unlimited,
                            level: FeatureLevel::$level,
                            description: $description,
                        };
                        &ROW
                    }
                )+}
            }
        }
    };
}

// The columns are those of `Definition`: name, unit, default, the smallest and the largest number, whether it may be
// unlimited, and the feature level; below them is the description.
//
// The settings with the unit `Fixed` are Kafka's and have only one value here. A topic may set that value, so clients
// that send it are served, and tools that list settings show it.
settings! {
    /// `cleanup.policy`
    CleanupPolicy: "cleanup.policy", Policy, Fixed("delete"), 0 => 0, false, ONE,
        "With delete, old segments are deleted by age and by size. With compact, the newest record of each key is \
         retained.";
    /// `compression.gzip.level`
    CompressionGzipLevel: "compression.gzip.level", Unused, Fixed("-1"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `compression.lz4.level`
    CompressionLz4Level: "compression.lz4.level", Unused, Fixed("9"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `compression.type`
    CompressionType: "compression.type",
        OneOf(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]), Fixed("producer"), 0 => 0, false, ONE,
        "Batches are stored as their producers compressed them, regardless of this setting.";
    /// `compression.zstd.level`
    CompressionZstdLevel: "compression.zstd.level", Unused, Fixed("3"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `delete.retention.ms`
    DeleteRetentionMs: "delete.retention.ms", Milliseconds, Number(86_400_000), 0 => NUMBER_MAX, false, FIVE,
        "A tombstone is retained at least this long after compaction has removed the older records of its key.";
    /// `file.delete.delay.ms`
    FileDeleteDelayMs: "file.delete.delay.ms", Unused, Fixed("60000"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `flush.messages`
    FlushMessages: "flush.messages", Records, Number(1), 1 => NUMBER_MAX, false, ONE,
        "With 1, every record is synced to disk before it is acknowledged. With more, records are acknowledged from \
         memory and synced after at most this many records, so a power failure may lose the newest ones.";
    /// `flush.ms`
    FlushMs: "flush.ms", Milliseconds, Number(NUMBER_MAX), 0 => NUMBER_MAX, false, SIX,
        "If this is set above 0, and flush.messages is not set to 1, records are acknowledged from memory and synced \
         after at most this much time.";
    /// `follower.replication.throttled.replicas`
    FollowerReplicationThrottledReplicas: "follower.replication.throttled.replicas",
        Unused, Fixed(""), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `index.interval.bytes`
    IndexIntervalBytes: "index.interval.bytes", Unused, Fixed("4096"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `leader.replication.throttled.replicas`
    LeaderReplicationThrottledReplicas: "leader.replication.throttled.replicas",
        Unused, Fixed(""), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `local.retention.bytes`
    LocalRetentionBytes: "local.retention.bytes", Bytes, Fixed("-2"), 0 => NUMBER_MAX, true, FIVE,
        "With tiered storage, uploaded segments leave the disk while the rest still holds this many bytes. With -2, \
         retention.bytes applies.";
    /// `local.retention.ms`
    LocalRetentionMs: "local.retention.ms", Milliseconds, Fixed("-2"), 0 => NUMBER_MAX, true, FIVE,
        "With tiered storage, an uploaded segment leaves the disk once all its records are older than this. With -2, \
         retention.ms applies.";
    /// `max.compaction.lag.ms`
    MaxCompactionLagMs: "max.compaction.lag.ms", Milliseconds, Number(NUMBER_MAX), 1 => NUMBER_MAX, false, FIVE,
        "A record is compacted after at most this much time, regardless of min.cleanable.dirty.ratio.";
    /// `max.message.bytes`
    MaxMessageBytes: "max.message.bytes", Bytes, Number(limits::BATCH_BYTES_DEFAULT as u64),
        1_024 => limits::BATCH_BYTES_MAX as u64, false, ZERO,
        "The largest record batch that the topic accepts, in bytes as sent (compressed).";
    /// `message.downconversion.enable`
    MessageDownconversionEnable: "message.downconversion.enable", Unused, Fixed("false"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `message.format.version`
    MessageFormatVersion: "message.format.version", Unused, Fixed("3.0-IV1"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `message.timestamp.after.max.ms`
    MessageTimestampAfterMaxMs: "message.timestamp.after.max.ms", Milliseconds, Number(3_600_000),
        0 => NUMBER_MAX, true, ONE,
        "A batch is refused if a record's timestamp is more than this far ahead of the node's clock.";
    /// `message.timestamp.before.max.ms`
    MessageTimestampBeforeMaxMs: "message.timestamp.before.max.ms", Milliseconds, Unlimited,
        0 => NUMBER_MAX, true, ONE,
        "A batch is refused if a record's timestamp is more than this far behind the node's clock.";
    /// `message.timestamp.type`
    MessageTimestampType: "message.timestamp.type", TimestampType, TimestampType(TimestampType::CreateTime),
        0 => 0, false, ZERO,
        "Whether a record's timestamp is set by the producer or by the node that receives it.";
    /// `min.cleanable.dirty.ratio`
    MinCleanableDirtyRatio: "min.cleanable.dirty.ratio", Ratio, Fixed("0.5"), 0 => 1, false, FIVE,
        "A partition is compacted when this fraction of its closed segments is not compacted yet.";
    /// `min.compaction.lag.ms`
    MinCompactionLagMs: "min.compaction.lag.ms", Milliseconds, Number(0), 0 => NUMBER_MAX, false, FIVE,
        "Records that are newer than this are not compacted.";
    /// `min.insync.replicas`
    MinInsyncReplicas: "min.insync.replicas", Replicas, Majority,
        1 => majority(limits::REPLICAS_MAX) as u64, false, ONE,
        "The minimum number of replicas that have a record on disk before it is acknowledged with acks=all. \
         Highwater always waits for a majority, so a higher value is refused.";
    /// `preallocate`
    Preallocate: "preallocate", Unused, Fixed("false"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `remote.copy.lag.bytes`
    RemoteCopyLagBytes: "remote.copy.lag.bytes", Unused, Fixed("-1"), 0 => 0, false, TEN,
        "Has no effect.";
    /// `remote.copy.lag.ms`
    RemoteCopyLagMs: "remote.copy.lag.ms", Unused, Fixed("0"), 0 => 0, false, TEN,
        "Has no effect.";
    /// `remote.log.copy.disable`
    RemoteLogCopyDisable: "remote.log.copy.disable", OneOf(BOOLEAN), Fixed("false"), 0 => 0, false, TEN,
        "Stops uploads. Tiered records stay readable until retention deletes them. A compacted topic loses its copy.";
    /// `remote.log.delete.on.disable`
    RemoteLogDeleteOnDisable: "remote.log.delete.on.disable", OneOf(BOOLEAN), Fixed("false"), 0 => 0, false, TEN,
        "Allows remote.storage.enable to be turned off, which deletes the topic's records from the bucket.";
    /// `remote.storage.enable`
    RemoteStorageEnable: "remote.storage.enable", OneOf(BOOLEAN), Fixed("false"), 0 => 0, false, FIVE,
        "Turns tiered storage on: records are uploaded to the cluster's bucket, and read from there when they have \
         left the disk.";
    /// `retention.bytes`
    RetentionBytes: "retention.bytes", Bytes, Unlimited, 0 => NUMBER_MAX, true, ZERO,
        "Whole old segments of a partition are deleted while the rest still holds this many bytes.";
    /// `retention.ms`
    RetentionMs: "retention.ms", Milliseconds, Number(7 * 86_400_000), 0 => NUMBER_MAX, true, ZERO,
        "A segment is deleted once all its records are older than this.";
    /// `retention.queues`
    RetentionQueues: "retention.queues", Queues, Queues(QueueRetention::None), 0 => 0, false, ZERO,
        "A record is deleted soon after these queue groups are done with it: acked, dropped or \
         cancelled. Dead messages are kept until they are redriven or dropped.";
    /// `segment.bytes`
    SegmentBytes: "segment.bytes", Bytes, Number(256 << 20), 1 << 20 => 1 << 30, false, ZERO,
        "A partition starts a new segment file when the active one would exceed this size.";
    /// `segment.index.bytes`
    SegmentIndexBytes: "segment.index.bytes", Unused, Fixed("10485760"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `segment.jitter.ms`
    SegmentJitterMs: "segment.jitter.ms", Unused, Fixed("0"), 0 => 0, false, FIVE,
        "Has no effect.";
    /// `segment.ms`
    SegmentMs: "segment.ms", Milliseconds, Number(7 * 86_400_000), 1 => NUMBER_MAX, false, ZERO,
        "A partition starts a new segment file when the active one is older than this. The age is checked every five \
         seconds.";
    /// `stream.name`
    StreamName: "stream.name", Text, Fixed(""), 0 => 0, false, EIGHTEEN,
        "Makes a new topic the stream with this name. It has one partition, and its records get the node's time, which \
         never falls, so that they have ids in ascending order.";
    /// `unclean.leader.election.enable`
    UncleanLeaderElectionEnable: "unclean.leader.election.enable", Fixed, Fixed("false"), 0 => 0, false, ONE,
        "An out-of-sync replica never becomes the leader.";
}
