//! The settings of a topic that control compaction.

use super::{Setting, SettingValue, TopicSettings};

/// When the partitions of a topic are compacted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CompactionPolicy {
    /// `min.cleanable.dirty.ratio`
    pub dirty_ratio_min: f64,
    /// `min.compaction.lag.ms`
    pub lag_ms_min: u64,
    /// `max.compaction.lag.ms`
    pub lag_ms_max: u64,
    /// `delete.retention.ms`
    pub tombstone_ms: u64,
    /// The size up to which small segments are joined. 0 where segments go by age: old records must not get into one
    /// with newer records again and again.
    pub merged_bytes_max: u64,
}

impl TopicSettings {
    /// Returns whether the newest record of each key is kept.
    pub fn is_compacted(&self) -> bool {
        self.has_policy("compact")
    }

    /// Returns the policy of compaction; `None` if the topic is not compacted.
    pub fn compaction(&self) -> Option<CompactionPolicy> {
        let number = |setting| self.get(setting).limit().unwrap_or(u64::MAX);
        self.is_compacted().then(|| CompactionPolicy {
            dirty_ratio_min: self.get(Setting::MinCleanableDirtyRatio).to_string().parse().unwrap_or(1.0),
            lag_ms_min: number(Setting::MinCompactionLagMs),
            lag_ms_max: number(Setting::MaxCompactionLagMs),
            tombstone_ms: number(Setting::DeleteRetentionMs),
            merged_bytes_max: if self.retention_ms().is_some() { 0 } else { self.segment_bytes() },
        })
    }

    pub(super) fn has_policy(&self, word: &str) -> bool {
        matches!(self.get(Setting::CleanupPolicy), SettingValue::Fixed(policy) if policy.contains(word))
    }
}
