//! Topic settings that return to their defaults. Kafka's settings that this server does not have count as being at
//! theirs.

use highwater_service::topics::Setting;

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

/// Returns those of the named settings that this server has.
///
/// # Errors
/// If a name is neither a setting of Highwater nor of Kafka.
pub(super) fn settings_of(names: &[String]) -> Result<Vec<Setting>, Refusal> {
    let mut settings = Vec::with_capacity(names.len());
    for name in names {
        match Setting::from_name(name) {
            Ok(setting) => settings.push(setting),
            Err(_) if OF_KAFKA.contains(&name.as_str()) => {}
            Err(unknown) => return Err(Refusal::new(KafkaCode::INVALID_CONFIG, unknown.to_string())),
        }
    }
    Ok(settings)
}
