//! The settings of one group, under Kafka's names. They may be set before the group exists, and they outlive it.
//!
//! The metadata keeps each value as the text that was given; `table` checks and reads these texts.

mod table;

use std::collections::BTreeMap;

use highwater_types::message;

pub use self::table::{GroupSetting, GroupSettingError, ValueKind};

/// The most groups with settings of their own.
pub const CONFIGURED_GROUPS_MAX: usize = 55_000;

/// The settings that a group has set, by name.
pub type GroupOverrides = BTreeMap<String, String>;

/// Where a share group begins in a partition that it has not read before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareReset {
    /// At the end.
    Latest,
    /// At the oldest record.
    Earliest,
    /// At the first record that is not older than a duration.
    ByDuration {
        /// The duration, in milliseconds.
        ms: u64,
    },
}

macro_rules! group_config {
    ($($(#[$doc:meta])* $field:ident: $Type:ty = $default:expr;)+) => {
        /// The settings of a group. A field is `None` where the group has set nothing; the method of the same name then
        /// returns Kafka's default.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct GroupConfig {
            $($(#[$doc])* pub $field: Option<$Type>,)+
        }

        impl GroupConfig {$(
            $(#[$doc])*
            pub fn $field(&self) -> $Type {
                self.$field.unwrap_or($default)
            }
        )+}
    };
}

group_config! {
    /// `consumer.session.timeout.ms`
    consumer_session_timeout_ms: u32 = 45_000;
    /// `consumer.heartbeat.interval.ms`
    consumer_heartbeat_interval_ms: u32 = 5_000;
    /// `share.session.timeout.ms`
    share_session_timeout_ms: u32 = 45_000;
    /// `share.heartbeat.interval.ms`
    share_heartbeat_interval_ms: u32 = 5_000;
    /// `share.record.lock.duration.ms`
    share_lock_ms: u32 = 30_000;
    /// `share.delivery.count.limit`
    share_delivery_limit: u32 = 5;
    /// `share.partition.max.record.locks`
    share_locks_max: u32 = 2_000;
    /// `share.renew.acknowledge.enable`
    share_renew: bool = true;
    /// Whether `share.isolation.level` is `read_committed`.
    share_reads_committed: bool = false;
    /// `share.auto.offset.reset`
    share_reset: ShareReset = ShareReset::Latest;
}

impl GroupConfig {
    pub(crate) fn of(overrides: &GroupOverrides) -> Self {
        let mut config = Self::default();
        for (name, value) in overrides {
            let _checked_when_it_was_set = config.set(name, value);
        }
        config
    }
}

/// A change of the settings of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupConfigChange {
    /// The names and values of the settings to set, unparsed.
    pub set: Vec<(String, String)>,
    /// The settings that return to their defaults.
    pub unset: Vec<String>,
}

message! { GroupConfigChange { set = 1, unset = 2 } }

impl GroupConfigChange {
    /// Returns the settings of a group after the change.
    pub(crate) fn applied_to(&self, mut overrides: GroupOverrides) -> Result<GroupOverrides, GroupSettingError> {
        for name in &self.unset {
            match GroupSetting::named(name) {
                // A setting that only Kafka has counts as being at its default.
                Ok(_) | Err(GroupSettingError::Unsupported { .. }) => drop(overrides.remove(name)),
                Err(unknown) => return Err(unknown),
            }
        }
        for (name, value) in &self.set {
            GroupConfig::default().set(name, value.trim())?;
            overrides.insert(name.clone(), value.trim().to_owned());
        }
        Ok(overrides)
    }
}
