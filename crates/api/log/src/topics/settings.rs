//! The settings of topics and groups as clients read them, and changes that depend on the current values.

use highwater_metadata::{AlterTopic, Setting, Topic};

use crate::LogService;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSetting {
    pub setting: Setting,
    /// The value that applies.
    pub value: String,
    /// Whether the topic has no value of its own.
    pub is_default: bool,
}

impl TopicSetting {
    pub fn all_of(topic: &Topic) -> Vec<Self> {
        let one = |&setting: &Setting| Self {
            setting,
            value: topic.setting(setting).to_string(),
            is_default: topic.settings.is_default(setting),
        };
        Setting::ALL.iter().map(one).collect()
    }
}

/// A change of a setting that depends on its current value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingEdit {
    /// Returns a setting to its default, if it has another value.
    Reset(Setting),
    /// Adds words, separated by commas, to the cleanup policy.
    AddPolicies(String),
    /// Removes such words from the cleanup policy.
    RemovePolicies(String),
}

impl SettingEdit {
    /// Adds the edit to the command for the controller.
    pub(super) fn add_to(&self, command: &mut AlterTopic, topic: &Topic) {
        let (words, is_added) = match self {
            // Only a real change is sent, because the controller may be older and know fewer settings.
            Self::Reset(setting) if topic.settings.is_default(*setting) => return,
            Self::Reset(setting) => return command.unset.push(setting.name().to_owned()),
            Self::AddPolicies(words) => (words, true),
            Self::RemovePolicies(words) => (words, false),
        };
        let current = topic.setting(Setting::CleanupPolicy).to_string();
        let given: Vec<&str> = words.split(',').map(str::trim).collect();
        let others = current.split(',').filter(|word| !given.contains(word));
        let policies: Vec<&str> = others.chain(given.iter().copied().filter(|_| is_added)).collect();
        command.set.push((Setting::CleanupPolicy.name().to_owned(), policies.join(",")));
    }
}

/// The settings of a node that apply to every consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupSettings {
    /// How long an empty group waits for more members before its first assignment.
    pub initial_rebalance_delay_ms: u64,
    /// The shortest session timeout that a member may have.
    pub session_timeout_ms_min: u64,
    /// The longest one.
    pub session_timeout_ms_max: u64,
    /// The most members of a group.
    pub members_max: u64,
    /// The largest metadata of a committed offset.
    pub offset_metadata_bytes_max: u64,
    /// How long the offsets of an empty group are kept.
    pub offsets_retention_ms: u64,
}

impl LogService {
    /// Returns the settings that apply to every consumer group.
    pub fn group_settings(&self) -> GroupSettings {
        let config = &self.group_config;
        GroupSettings {
            initial_rebalance_delay_ms: config.initial_rebalance_delay_ms,
            session_timeout_ms_min: config.session_timeout_ms_min.into(),
            session_timeout_ms_max: config.session_timeout_ms_max.into(),
            members_max: config.members_max as u64,
            offset_metadata_bytes_max: config.offset_metadata_bytes_max as u64,
            offsets_retention_ms: config.offsets_retention_ms,
        }
    }
}
