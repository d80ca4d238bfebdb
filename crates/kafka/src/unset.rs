//! Topic settings that return to their defaults. Kafka's settings that this server does not have count as being at
//! theirs.

use highwater_service::topics::{Setting, Topic};

use super::error::{KafkaCode, Refusal};

/// Kafka's topic settings that this server does not have, including those of older versions.
const OF_KAFKA: &[&str] = &[
    "errors.deadletterqueue.group.enable",
    "max.decompressed.message.bytes",
    "message.timestamp.difference.max.ms",
    "remote.copy.lag.bytes",
    "remote.copy.lag.ms",
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
];

/// Returns those of the named settings that differ from their defaults.
///
/// # Errors
/// If a name is neither a setting of Highwater nor of Kafka.
pub(super) fn set_by(topic: &Topic, names: Vec<String>) -> Result<Vec<String>, Refusal> {
    let mut set = Vec::with_capacity(names.len());
    for name in names {
        match Setting::from_name(&name) {
            Ok(setting) if topic.settings.is_default(setting) => {}
            Ok(_) => set.push(name),
            Err(_) if OF_KAFKA.contains(&name.as_str()) => {}
            Err(unknown) => return Err(Refusal::new(KafkaCode::INVALID_CONFIG, unknown.to_string())),
        }
    }
    Ok(set)
}
