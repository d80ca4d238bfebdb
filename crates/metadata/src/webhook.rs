//! Webhooks: queue groups whose worker is an HTTP address.

use bytes::Bytes;
use highwater_types::{TopicName, message};

/// The most webhooks of a cluster.
pub const WEBHOOKS_MAX: usize = 1_000;

/// A webhook. It ends with its topic.
#[derive(Clone, PartialEq, Eq)]
pub struct Webhook {
    /// Its name.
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
}

message! { Webhook { name = 1, topic = 2, group = 3, url = 4, secret = 5, parallel = 6, timeout_ms = 7 } }

impl std::fmt::Debug for Webhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Webhook").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Webhook {
    /// Returns why the webhook cannot exist; `None` if it can.
    #[must_use]
    pub fn invalid(&self) -> Option<&'static str> {
        let rules = [
            (
                self.name.len() <= 128 && TopicName::new(&self.name).is_ok(),
                "name must be between 1 and 128 characters long and contain only letters, digits, '.', '_' and '-'",
            ),
            (self.url.len() <= 2_048, "url exceeds the limit of 2,048 bytes"),
            ((24..=64).contains(&self.secret.len()), "secret must be between 24 and 64 bytes long"),
            ((1..=256).contains(&self.parallel), "parallel must be between 1 and 256"),
            ((100..=900_000).contains(&self.timeout_ms), "timeout must be between 100ms and 15m"),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map(|(_, rule)| rule)
    }
}
