//! `ApiVersions`: the versions that are served. Clients send this request first.

use highwater_service::Guest;
use highwater_types::FeatureLevel;

use super::api::Api;
use super::call::Call;
use super::error::KafkaCode;
use super::wire::{Malformed, Writer};

/// The node that a client expects at a bootstrap address.
const ANY_NODE: i32 = -1;

pub(super) fn answer(mut call: Call, guest: &Guest) -> Result<Writer, Malformed> {
    if !call.api.serves(call.version) {
        return Ok(of_unknown_version());
    }
    let code = check(&mut call, guest)?;
    let mut body = call.writer();
    body.i16(code.number());
    body.structs(Api::ALL, |body, api| write(body, *api));
    if call.version >= 1 {
        body.i32(0);
    }
    if call.version >= 3 {
        write_features(&mut body, guest.feature_level());
    }
    Ok(body)
}

/// Writes the supported features, the epoch of the finalized ones, and those. All follow from the feature level.
fn write_features(body: &mut Writer, level: FeatureLevel) {
    let features = |level: FeatureLevel| {
        let own = ("highwater.version", i16::try_from(level.get()).unwrap_or(i16::MAX));
        let transactions = ("transaction.version", if level >= FeatureLevel::FIVE { 2 } else { 0 });
        let [groups, share] =
            ["group.version", "share.version"].map(|name| (name, i16::from(level >= FeatureLevel::TEN)));
        // Older clients refuse a feature with the version 0.
        [groups, own, share, transactions].into_iter().filter(|(_, version)| *version > 0).collect::<Vec<_>>()
    };
    let [mut supported, mut epoch, mut finalized] = [true; 3].map(Writer::new);
    supported.structs(features(FeatureLevel::NEWEST), |body, (name, newest)| {
        body.text(name);
        body.i16(1);
        body.i16(newest);
    });
    epoch.i64(level.get().into());
    finalized.structs(features(level), |body, (name, version)| {
        body.text(name);
        body.i16(version);
        body.i16(version);
    });
    body.tagged([supported, epoch, finalized]);
}

/// Checks the client's name and version, and that it has reached the node that it meant (KIP-1242).
fn check(call: &mut Call, guest: &Guest) -> Result<KafkaCode, Malformed> {
    if call.version < 3 {
        return Ok(KafkaCode::NONE);
    }
    let name = call.body.text()?;
    let version = call.body.text()?;
    let cluster = if call.version >= 5 { call.body.nullable_text()? } else { None };
    let node = if call.version >= 5 { call.body.i32()? } else { ANY_NODE };
    call.body.tags()?;
    if !is_plain(&name) || !is_plain(&version) || cluster.is_none() != (node == ANY_NODE) {
        return Ok(KafkaCode::INVALID_REQUEST);
    }
    if cluster.is_some_and(|cluster| guest.is_misrouted(&cluster, node)) {
        return Ok(KafkaCode::REBOOTSTRAP_REQUIRED);
    }
    Ok(KafkaCode::NONE)
}

/// Returns whether the text has only letters, digits, hyphens and dots, with a letter or digit at both ends.
fn is_plain(text: &str) -> bool {
    let is_edge = |end: Option<char>| end.is_some_and(|end| end.is_ascii_alphanumeric());
    is_edge(text.chars().next())
        && is_edge(text.chars().next_back())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '.'))
}

/// Answers in the oldest version, which every client can read, with the served versions of this API.
fn of_unknown_version() -> Writer {
    let mut body = Writer::new(false);
    body.i16(KafkaCode::UNSUPPORTED_VERSION.number());
    body.array([Api::ApiVersions], write);
    body
}

fn write(body: &mut Writer, api: Api) {
    let (first, last) = api.advertised();
    body.i16(api.key());
    body.i16(first);
    body.i16(last);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_clients_are_plain() {
        for name in ["librdkafka", "apache-kafka-java", "a", "2.16.0-beta.1"] {
            assert!(is_plain(name), "{name}");
        }
        for name in ["", "-a", "a.", "a b", "ä", "a_b"] {
            assert!(!is_plain(name), "{name}");
        }
    }
}
