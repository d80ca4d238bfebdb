//! The topic's limit on future timestamps: how far ahead of the clock a record may be dated. A record dated later has a
//! wrong timestamp, and lookups by time skip it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use highwater_metadata::{TimestampRules, TopicSettings};
use highwater_types::Timestamp;

/// The limit, in milliseconds. Cheap to clone; clones share it.
#[derive(Clone, Debug)]
pub(super) struct FutureTimestampLimit(Arc<AtomicU64>);

impl Default for FutureTimestampLimit {
    fn default() -> Self {
        let limit = Self(Arc::default());
        limit.set(&TopicSettings::default().timestamps());
        limit
    }
}

impl FutureTimestampLimit {
    pub(super) fn set(&self, rules: &TimestampRules) {
        self.0.store(rules.ahead_ms_max.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Returns the latest timestamp that a lookup by time considers valid. A lookup for a later time than that accepts
    /// every timestamp.
    pub(super) fn latest(&self, now: Timestamp, requested: Timestamp) -> Timestamp {
        let latest = now.plus_ms(self.0.load(Ordering::Relaxed));
        if requested > latest { Timestamp::MAX } else { latest }
    }
}
