//! Webhooks: queue groups whose worker is an HTTP address.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_types::{FeatureLevel, Timestamp, TopicName, message};

use crate::MetadataImage;

/// The most webhooks of a cluster.
pub const WEBHOOKS_MAX: usize = 1_000;

/// The headers that frame a request, and the beginnings of those that each call sets itself.
const RESERVED_HEADERS: [&str; 9] =
    ["connection", "content-length", "expect", "host", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade"];
const RESERVED_PREFIXES: [&str; 2] = ["highwater-", "webhook-"];

/// A webhook. It ends with its topic.
#[derive(Clone, PartialEq, Eq)]
pub struct Webhook {
    pub name: String,
    /// The topic of its messages.
    pub topic: TopicName,
    /// The queue group that it works for.
    pub group: String,
    /// The address that it calls, which may contain a secret.
    pub url: String,
    /// The key of its signatures.
    pub secret: Bytes,
    /// The most calls at the same time.
    pub parallel: u32,
    /// The time limit for one call.
    pub timeout_ms: u64,
    /// The headers that it adds to each call, by their names in lower case. The values are secret.
    pub headers: BTreeMap<String, String>,
    /// The keys that rotations have replaced, newest first, each with the time until which it also signs.
    pub earlier_secrets: Vec<(Bytes, Timestamp)>,
}

message! {
    Webhook {
        name = 1, topic = 2, group = 3, url = 4, secret = 5, parallel = 6, timeout_ms = 7, headers = 8,
        earlier_secrets = 9,
    }
}

impl std::fmt::Debug for Webhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Webhook").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Webhook {
    /// Returns why the webhook cannot exist; `None` if it can. No reason quotes a value, because it may be a secret.
    pub fn invalid(&self) -> Option<&'static str> {
        let header_bytes: usize = self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        let rules = [
            (
                self.name.len() <= 128 && TopicName::new(&self.name).is_ok(),
                "name must be between 1 and 128 characters long and contain only letters, digits, '.', '_' and '-'",
            ),
            (self.url.len() <= 2_048, "url exceeds the limit of 2,048 bytes"),
            ((24..=64).contains(&self.secret.len()), "secret must be between 24 and 64 bytes long"),
            ((1..=256).contains(&self.parallel), "parallel must be between 1 and 256"),
            ((100..=900_000).contains(&self.timeout_ms), "timeout must be between 100ms and 15m"),
            (self.headers.len() <= 16 && header_bytes <= 4_096, "headers exceed the limit of 16, or of 4,096 bytes"),
            (
                self.headers.keys().all(|name| is_header_name(name)),
                "the name of a header must contain only letters, digits, '.', '_' and '-'",
            ),
            (
                !self.headers.keys().any(|name| is_reserved(name)),
                "headers must not begin with 'highwater-' or 'webhook-', or be Host, Content-Length or another \
                 header that controls the connection",
            ),
            (
                self.headers.values().all(|value| is_header_value(value)),
                "the value of a header must be printable ASCII, not empty, and without a space at either end",
            ),
            (
                self.earlier_secrets.len() <= 4,
                "four earlier secrets still sign; wait for the end of an overlap, or rotate with an overlap of 0s",
            ),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map(|(_, rule)| rule)
    }

    /// Does the same for a cluster.
    pub fn invalid_in(&self, image: &MetadataImage) -> Option<&'static str> {
        let is_taken = image.is_for_endpoint(&self.name) || image.is_for_endpoint(self.topic.as_str());
        self.invalid().or(is_taken.then_some("it belongs to a subscription of SNS; change that with a client of SNS"))
    }

    /// Returns the feature level that nodes need to run this webhook, and the name of what needs it.
    pub fn needed_level(&self) -> (FeatureLevel, &'static str) {
        match (self.headers.is_empty(), self.earlier_secrets.is_empty()) {
            (true, true) => (FeatureLevel::FOUR, "a webhook"),
            (false, _) => (FeatureLevel::SEVEN, "a webhook with headers"),
            (true, false) => (FeatureLevel::SEVEN, "a webhook with several secrets"),
        }
    }

    /// Returns the earlier secrets that still sign at this time, with the ends of their overlaps.
    pub fn overlapping(&self, now: Timestamp) -> impl Iterator<Item = &(Bytes, Timestamp)> {
        self.earlier_secrets.iter().filter(move |(_, until)| now < *until)
    }

    /// Returns the webhook with a new secret. No other secret signs for longer than `overlap_ms` from now.
    #[must_use]
    pub fn rotated(&self, secret: &Bytes, overlap_ms: u64, now: Timestamp) -> Self {
        let end = now.plus_ms(overlap_ms);
        let replaced = [(self.secret.clone(), end)].into_iter().chain(self.earlier_secrets.iter().cloned());
        let replaced = replaced.map(|(earlier, until)| (earlier, until.min(end)));
        let earlier_secrets = replaced.filter(|(earlier, until)| earlier != secret && now < *until).collect();
        Self { secret: secret.clone(), earlier_secrets, ..self.clone() }
    }
}

fn is_header_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'-'))
}

fn is_reserved(name: &str) -> bool {
    RESERVED_HEADERS.contains(&name) || RESERVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn is_header_value(value: &str) -> bool {
    !value.is_empty() && value.trim() == value && value.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

#[cfg(test)]
mod tests {
    use highwater_types::wire::{Raw, Value as _};

    use super::*;

    /// Returns a webhook as feature level 4 stores it.
    fn of_level_four() -> (Vec<u8>, Webhook) {
        let bytes =
            [b"\x0a\x01n\x12\x01t\x1a\x01g\x22\x01u\x2a\x18".as_slice(), &[7; 24], b"\x30\x08\x38\x64"].concat();
        let webhook = Webhook::decode(Raw::Bytes(&bytes)).unwrap();
        (bytes, webhook)
    }

    #[test]
    fn a_webhook_without_newer_fields_keeps_its_bytes() {
        let ((bytes, webhook), mut written) = (of_level_four(), Vec::new());
        webhook.encode(&mut written);
        assert_eq!((written, webhook.invalid(), webhook.needed_level().0), (bytes, None, FeatureLevel::FOUR));
    }

    #[test]
    fn a_rotation_shortens_earlier_overlaps_and_never_lengthens_them() {
        let rotate = |webhook: &Webhook, key: u8, overlap_ms, now| {
            webhook.rotated(&vec![key; 24].into(), overlap_ms, Timestamp::from_ms(now))
        };
        let ends = |webhook: &Webhook, now| -> Vec<_> {
            webhook.overlapping(Timestamp::from_ms(now)).map(|(key, until)| (key[0], until.as_ms())).collect()
        };
        let once = rotate(&of_level_four().1, 8, 100, 0);
        assert_eq!([ends(&once, 99), ends(&once, 100)], [vec![(7, 100)], vec![]]);
        assert_eq!(ends(&rotate(&once, 9, 100, 50), 50), [(8, 150), (7, 100)]);
        assert_eq!(ends(&rotate(&once, 9, 10, 50), 50), [(8, 60), (7, 60)]);
        assert!(rotate(&once, 9, 0, 50).earlier_secrets.is_empty());
        assert_eq!(rotate(&once, 8, 100, 50), once, "a repeated request changes nothing");
    }
}
