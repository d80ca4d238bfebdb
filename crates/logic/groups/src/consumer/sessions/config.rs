//! The configuration of consumer groups.

use crate::consumer::limits;

/// The configuration of consumer groups. The defaults are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// The shortest session timeout that a member may request, in milliseconds.
    pub session_timeout_ms_min: u32,
    /// The longest session timeout, in milliseconds; at most [`limits::SESSION_TIMEOUT_MS_MAX`].
    pub session_timeout_ms_max: u32,
    /// The time that an empty consumer group waits for further members before a generation starts, in milliseconds. Each
    /// new member prolongs the wait, up to the rebalance timeout.
    pub initial_rebalance_delay_ms: u64,
    /// The most members of one consumer group; at most [`limits::GROUP_MEMBERS_MAX`].
    pub members_max: usize,
    /// The longest text of an offset, in bytes; at most [`limits::OFFSET_METADATA_BYTES_MAX`].
    pub offset_metadata_bytes_max: usize,
    /// The retention of the offsets of an empty consumer group, in milliseconds.
    pub offsets_retention_ms: u64,
    /// The interval between two sweeps for expired data, in milliseconds.
    pub sweep_interval_ms: u64,
    /// The memory for the groups of one coordinator, of which each user gets a share, in bytes.
    pub memory_bytes: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            session_timeout_ms_min: 6_000,
            session_timeout_ms_max: limits::SESSION_TIMEOUT_MS_MAX,
            initial_rebalance_delay_ms: 3_000,
            members_max: limits::GROUP_MEMBERS_MAX,
            offset_metadata_bytes_max: limits::OFFSET_METADATA_BYTES_MAX,
            offsets_retention_ms: 7 * 24 * 60 * 60 * 1_000,
            sweep_interval_ms: 10 * 60 * 1_000,
            memory_bytes: 512 << 20,
        }
    }
}

impl Config {
    /// Returns the configuration with every value within the hard caps.
    pub(super) fn bounded(self) -> Self {
        Self {
            session_timeout_ms_max: self.session_timeout_ms_max.min(limits::SESSION_TIMEOUT_MS_MAX),
            members_max: self.members_max.min(limits::GROUP_MEMBERS_MAX),
            offset_metadata_bytes_max: self.offset_metadata_bytes_max.min(limits::OFFSET_METADATA_BYTES_MAX),
            ..self
        }
    }
}
