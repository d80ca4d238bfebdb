//! Chooses the settings of a source's topic or group that its copy gets.

use std::collections::BTreeMap;

use highwater_types::limits::BATCH_BYTES_MAX;

use crate::GroupConfigChange;
use crate::group_config::GroupSettingError;
use crate::settings::{Setting, TopicSettings, Unit};

/// The settings that decide which records stay and which times they get. They are taken even if they are defaults of the
/// source, because its defaults may be others.
const DECISIVE: [Setting; 5] = [
    Setting::CleanupPolicy,
    Setting::DeleteRetentionMs,
    Setting::MessageTimestampType,
    Setting::RetentionBytes,
    Setting::RetentionMs,
];

/// A setting of a topic at the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceSetting {
    pub name: String,
    pub value: String,
    /// True if neither the topic nor its broker sets it.
    pub is_default: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TakenSettings {
    pub taken: BTreeMap<String, String>,
    /// The others, as `NAME=VALUE`, each with the reason.
    pub left: Vec<(String, &'static str)>,
}

impl TakenSettings {
    pub fn of(settings: &[SourceSetting]) -> Self {
        let mut result = Self::default();
        for SourceSetting { name, value, is_default } in settings {
            let setting = Setting::from_name(name).ok();
            if !is_default || setting.is_some_and(|setting| DECISIVE.contains(&setting)) {
                let left = setting.map_or(Some("Highwater has no such setting"), |it| result.take(it, value));
                result.left.extend(left.map(|reason| (format!("{name}={value}"), reason)));
            }
        }
        // Kafka neither deletes nor compacts a topic with an empty policy.
        if settings.iter().any(|it| it.name == Setting::CleanupPolicy.name() && it.value.is_empty()) {
            result.taken.remove(Setting::RetentionBytes.name());
            result.taken.insert(Setting::RetentionMs.name().to_owned(), "-1".to_owned());
        }
        result
    }

    pub fn of_group(settings: &[SourceSetting]) -> Self {
        let mut result = Self::default();
        for SourceSetting { name, value, .. } in settings.iter().filter(|setting| !setting.is_default) {
            let change = GroupConfigChange { set: vec![(name.clone(), value.clone())], unset: Vec::new() };
            let text = format!("{name}={value}");
            match change.applied_to(BTreeMap::new()) {
                Ok(taken) => result.taken.extend(taken),
                Err(GroupSettingError::Unsupported { reason, .. }) => result.left.push((text, reason)),
                Err(GroupSettingError::Unknown { .. }) => result.left.push((text, "Highwater has no such setting")),
                Err(_) => result.left.push((text, "Highwater does not accept this value")),
            }
        }
        result
    }

    /// Takes a setting, or returns why it is not taken as it is.
    fn take(&mut self, setting: Setting, text: &str) -> Option<&'static str> {
        let (text, reason) = match (setting, setting.parse(text)) {
            (_, Ok(value)) if value == TopicSettings::default().get(setting) => return None,
            (Setting::CleanupPolicy, _) if text.is_empty() => return None,
            _ if setting.definition().unit == Unit::Unused => return None,
            // Kafka 4 sets this value for the whole cluster by itself.
            (Setting::MinInsyncReplicas, _) if text == "1" => return None,
            (Setting::MinInsyncReplicas, _) => return Some("every write waits for a majority of the replicas"),
            (Setting::UncleanLeaderElectionEnable, _) => return Some("a replica that lacks records never leads"),
            (Setting::FlushMessages | Setting::FlushMs, _) => return Some("a copy is synced before it is served"),
            _ if setting.name().starts_with("remote.") || setting.name().starts_with("local.") => {
                return Some("tiered storage is chosen in this cluster, with 'highwater topic alter'");
            }
            (_, Ok(value)) => (value.to_string(), None),
            (Setting::MaxMessageBytes, _) if text.parse().is_ok_and(|bytes: usize| bytes > BATCH_BYTES_MAX) => {
                (BATCH_BYTES_MAX.to_string(), Some("the copy gets the highest limit, 17 MiB"))
            }
            (_, Err(_)) => return Some("Highwater does not accept this value"),
        };
        self.taken.insert(setting.name().to_owned(), text);
        reason
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sorted(settings: &[(&str, &str, bool)]) -> (Vec<String>, Vec<String>) {
        let setting = |(name, value, is_default): &(&str, &str, bool)| SourceSetting {
            name: (*name).to_owned(),
            value: (*value).to_owned(),
            is_default: *is_default,
        };
        let TakenSettings { taken, left } = TakenSettings::of(&settings.iter().map(setting).collect::<Vec<_>>());
        (
            taken.iter().map(|(name, value)| format!("{name}={value}")).collect(),
            left.into_iter().map(|it| it.0).collect(),
        )
    }

    #[test]
    fn what_cannot_be_taken_is_listed_and_the_rest_is_kept() {
        let (taken, left) = sorted(&[
            ("cleanup.policy", "compact", false),
            ("confluent.tier.enable", "true", false),
            ("max.message.bytes", "104857600", false),
            ("min.insync.replicas", "1", false),
            ("retention.ms", "86400000", true),
            ("segment.bytes", "1073741824", true),
            ("unclean.leader.election.enable", "true", false),
        ]);
        assert_eq!(taken, ["cleanup.policy=compact", "max.message.bytes=17825792", "retention.ms=86400000"]);
        assert_eq!(
            left,
            ["confluent.tier.enable=true", "max.message.bytes=104857600", "unclean.leader.election.enable=true"]
        );
    }

    #[test]
    fn an_empty_policy_keeps_everything() {
        let (taken, left) = sorted(&[("cleanup.policy", "", false), ("retention.bytes", "9", false)]);
        assert_eq!((taken, left.len()), (vec!["retention.ms=-1".to_owned()], 0));
    }
}
