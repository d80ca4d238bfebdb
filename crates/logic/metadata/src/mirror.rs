//! Mirrors: live copies of the topics of another cluster, at the same offsets.
//!
//! ```text
//!   Paused ◄──► Copying ──► Promoting ──► Closing ──► Open
//!                ▲   │                      ▲
//!                └─ Failed                  └── a failover, from any earlier stage
//! ```
//!
//! Invariant: a topic never returns from `Closing`. So a leader that has seen that stage can tell where the copy ends.

mod command;
mod definitions;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use highwater_types::access::{ANY, ROLE_PREFIX};
use highwater_types::{AccessRule, Offset, Timestamp, TopicId, TopicName, codes, message};

pub use self::command::{Action, MirrorCommand, SourceTopic, Steering};
pub(crate) use self::definitions::inverse;
pub use self::settings::{SourceSetting, TakenSettings};
use crate::{MetadataImage, QueueRetention, Setting, Topic, TopicSettings};

/// The most mirrors of a cluster.
pub const MIRRORS_MAX: usize = 16;
/// The failure of a topic that its source no longer has.
pub const DELETED_AT_SOURCE: &str = "the source has deleted it";
/// The lowest limit on the rate, in bytes per second.
const RATE_MIN: u64 = 1 << 10;
/// The mechanisms of SASL with which a mirror can log in.
const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mirror {
    pub name: String,
    pub config: MirrorConfig,
    /// The id that the source gives itself.
    pub source_cluster: String,
    /// True if it also copies the queues and definitions of a Highwater cluster, and this one has none of its own.
    pub is_standby: bool,
    pub phase: Phase,
    /// The users of a standby that its source does not have. They stay, with their rules, tokens and keys.
    pub own_users: Vec<String>,
    /// The rules that it has added, and removes when the source does.
    pub rules: Vec<AccessRule>,
    /// The topics that it has opened. They are not copied again, even if they are deleted here.
    pub released: Vec<TopicName>,
    /// The share groups of the source, and its other groups that have settings. Needs feature level 23.
    pub groups: BTreeMap<String, TakenGroup>,
}

message! {
    Mirror {
        name = 1, config = 2, source_cluster = 3, is_standby = 4, phase = 5, own_users = 6, rules = 7, released = 8,
        groups = 9,
    }
}

/// A group as it was last taken from the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TakenGroup {
    pub is_share: bool,
    /// A change here lasts until the source changes the same setting.
    pub settings: BTreeMap<String, String>,
}

message! { TakenGroup { is_share = 1, settings = 2 } }

/// What an operator can change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MirrorConfig {
    /// Some brokers of the source, as `HOST:PORT`.
    pub addresses: Vec<String>,
    pub login: SourceLogin,
    pub topics: Patterns,
    pub groups: Patterns,
    /// The most bytes that all nodes together fetch in a second; 0 for no limit.
    pub rate: u64,
    pub skips_rules: bool,
}

message! { MirrorConfig { addresses = 1, login = 2, topics = 3, groups = 4, rate = 5, skips_rules = 6 } }

/// Names with `*` and `?`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Patterns {
    /// An empty list includes everything.
    pub included: Vec<String>,
    pub excluded: Vec<String>,
}

message! { Patterns { included = 1, excluded = 2 } }

/// How a mirror encrypts and logs in. Certificates and the key are in PEM.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SourceLogin {
    pub uses_tls: bool,
    /// The CA certificates; those of the system if empty.
    pub authorities: String,
    pub certificate: String,
    pub key: String,
    pub skips_name_check: bool,
    /// The mechanism of SASL, or empty.
    pub mechanism: String,
    pub user: String,
    pub password: String,
}

message! {
    SourceLogin {
        uses_tls = 1, authorities = 2, certificate = 3, key = 4, skips_name_check = 5, mechanism = 6, user = 7, password = 8,
    }
}

impl std::fmt::Debug for SourceLogin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SourceLogin").field("user", &self.user).finish_non_exhaustive()
    }
}

/// What a mirror does about the source as a whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It takes new topics, rules and definitions.
    #[default]
    Following,
    Paused,
    /// It follows, and promotes new topics with the others.
    Promoting,
    /// It only watches the source for writes.
    Finished,
}

codes! { Phase { Following = 0, Paused = 1, Promoting = 2, Finished = 3 } }

impl Phase {
    pub const fn follows(self) -> bool {
        matches!(self, Self::Following | Self::Promoting)
    }
}

/// The stage of a mirrored topic. All but the last refuse writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    #[default]
    Copying,
    Paused,
    /// The source no longer continues the copy.
    Failed,
    /// It is copied until the source is quiet and nothing is left.
    Promoting,
    /// The leaders stop copying.
    Closing,
    Open,
}

codes! { Stage { Copying = 0, Paused = 1, Failed = 2, Promoting = 3, Closing = 4, Open = 5 } }

impl Stage {
    pub const fn copies(self) -> bool {
        matches!(self, Self::Copying | Self::Promoting)
    }

    /// Returns whether the topic can no longer be copied.
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Closing | Self::Open)
    }
}

/// The part of a topic that says how it is mirrored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mirrored {
    /// The name of the mirror.
    pub mirror: String,
    /// The id of the topic at the source, if the source has ids.
    pub source_id: Option<TopicId>,
    pub stage: Stage,
    /// The settings that were last taken from the source. A change here lasts until the source changes the same setting.
    pub settings: BTreeMap<String, String>,
    /// The reason for [`Stage::Failed`].
    pub failure: String,
    /// True if the source may have removed tombstones before they were copied.
    pub may_lack_tombstones: bool,
    /// Until this time, records that cannot be copied are skipped.
    pub skips_until: Timestamp,
    /// Where the copy of each partition ended, once the topic is open.
    pub ends: Vec<CopyEnd>,
    /// True if it was opened without waiting for the source.
    pub is_failed_over: bool,
    /// True if the copy can go on after its failure, without some records.
    pub is_skippable: bool,
    /// The share groups whose queues an operator has reset or replayed here. Needs feature level 23.
    pub kept_queues: Vec<String>,
    /// Where the partitions of the source began when this copy was created; empty if unknown. Needs feature level 23.
    pub starts: Vec<Offset>,
}

message! {
    Mirrored {
        mirror = 1, source_id = 2, stage = 3, settings = 4, failure = 5, may_lack_tombstones = 6, skips_until = 7, ends = 8,
        is_failed_over = 9, is_skippable = 10, kept_queues = 11, starts = 12,
    }
}

/// The end of the copy of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyEnd {
    /// The offset from which the records of the source are missing here.
    pub copied: Offset,
    /// The offset of the first record that is written here. It is higher if the state of queues was ahead of the records.
    pub next: Offset,
}

message! { CopyEnd { copied = 1, next = 2 } }

impl MirrorConfig {
    /// Returns why a mirror cannot have these settings. No reason quotes a value, because it may be a secret.
    pub fn invalid(&self) -> Option<&'static str> {
        let Self { addresses, login, topics, groups, rate, .. } = self;
        let is_address = |text: &String| {
            let is_host = |host: &str| (1..256).contains(&host.len()) && !host.contains(['/', '@', ' ']);
            text.rsplit_once(':').is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok())
        };
        let lists = [&topics.included, &topics.excluded, &groups.included, &groups.excluded];
        let is_for_topics = |text: &String| TopicName::new(&text.replace(['*', '?'], "x")).is_ok() && text != ".*";
        let has_user = !login.user.is_empty() && !login.password.is_empty();
        let rules = [
            (
                (1..=32).contains(&addresses.len()) && addresses.iter().all(is_address),
                "give 1 to 32 addresses, each as HOST:PORT",
            ),
            (
                lists.iter().all(|list| list.len() <= 256 && list.iter().all(|text| (1..=256).contains(&text.len()))),
                "give at most 256 patterns of each kind, each of 1 to 256 bytes",
            ),
            (
                topics.included.iter().chain(&topics.excluded).all(is_for_topics),
                "a pattern of topics is a name in which '*' stands for any text and '?' for one character, and not a \
                 regular expression",
            ),
            (*rate == 0 || *rate >= RATE_MIN, "the rate must be at least 1 KiB per second"),
            (
                login.mechanism.is_empty() || MECHANISMS.contains(&login.mechanism.as_str()),
                "the SASL mechanism must be PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
            ),
            (has_user != login.mechanism.is_empty(), "a SASL mechanism, a user and a password must be given together"),
            (login.user.len() + login.password.len() <= 8 << 10, "the user and the password exceed the limit of 8 KiB"),
            (
                login.authorities.len() + login.certificate.len() + login.key.len() <= 512 << 10,
                "the certificates and the key exceed the limit of 512 KiB; give only the CA certificate of the source",
            ),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map(|(_, rule)| rule)
    }
}

impl Topic {
    /// Returns how the topic is mirrored, unless it is open for writes.
    pub fn as_copy(&self) -> Option<&Mirrored> {
        self.mirrored.as_deref().filter(|mirrored| mirrored.stage != Stage::Open)
    }

    /// Returns why nothing can be written to the topic.
    pub fn read_only_reason(&self) -> Option<String> {
        let (name, Mirrored { mirror, .. }) = (&self.name, self.as_copy()?);
        Some(format!(
            "topic '{name}' is a read-only copy by mirror '{mirror}'; write to its source, or open it with 'highwater \
             mirror promote {mirror}'"
        ))
    }
}

impl TopicSettings {
    /// Returns whether the consumers or clients of a topic remove records from it, so that missing ones are no sign of a loss.
    pub fn frees_records(&self) -> bool {
        self.retention_queues() != QueueRetention::None || self.stream_name().is_some()
    }

    /// Returns whether a copy seldom misses freed records, and finds the unfinished ones among them in the state of the queues.
    pub fn is_freed_by_queues(&self) -> bool {
        self.frees_records() && (self.stream_name().is_none() || self.stores_values())
    }
}

impl Mirrored {
    /// Returns the first offset that the copy of a partition has to have, if it is known. A later partition begins at 0.
    pub fn first_offset(&self, partition: u32) -> Option<Offset> {
        if self.starts.is_empty() {
            return None;
        }
        Some(self.starts.get(partition as usize).copied().unwrap_or(Offset::ZERO))
    }

    /// Returns the settings that the topic has at the source, as far as they were taken.
    pub fn source_settings(&self) -> TopicSettings {
        let mut settings = TopicSettings::default();
        let known = self.settings.iter().filter_map(|(name, text)| Some((Setting::from_name(name).ok()?, text)));
        known
            .filter_map(|(setting, text)| Some((setting, setting.read(text)?)))
            .for_each(|(it, value)| settings.set(it, value));
        settings
    }
}

impl Mirror {
    /// Returns why a rule of the source cannot exist here.
    pub fn refuses_rule(rule: &AccessRule) -> Option<&'static str> {
        crate::decide::invalid_rule(rule)
    }
}

impl MetadataImage {
    pub fn mirror(&self, name: &str) -> Option<&Arc<Mirror>> {
        self.mirrors().find(|mirror| mirror.name == name)
    }

    /// Returns the topics of a mirror, open ones included.
    pub fn mirrored_topics<'a>(&'a self, mirror: &'a str) -> impl Iterator<Item = (&'a Arc<Topic>, &'a Mirrored)> {
        self.topics()
            .filter_map(move |topic| Some((topic, topic.mirrored.as_deref().filter(|it| it.mirror == mirror)?)))
    }

    /// Returns the mirror whose source this cluster stands by for.
    pub fn standby(&self) -> Option<&Arc<Mirror>> {
        self.mirrors().find(|mirror| mirror.is_standby && mirror.phase != Phase::Finished)
    }

    /// Returns whether the queues of a topic are copies, on which nothing may work.
    pub fn is_on_standby(&self, topic: TopicId) -> bool {
        let copy = self.topic_by_id(topic).and_then(|topic| topic.as_copy());
        copy.and_then(|copy| self.mirror(&copy.mirror)).is_some_and(|mirror| mirror.is_standby)
    }

    /// Returns the users that some rules name, and that do not exist here.
    pub fn missing_users<'a>(&self, rules: impl IntoIterator<Item = &'a AccessRule>) -> BTreeSet<String> {
        let is_missing = |name: &&String| *name != ANY && !name.starts_with(ROLE_PREFIX) && self.user(name).is_none();
        rules.into_iter().map(|rule| &rule.user).filter(is_missing).cloned().collect()
    }
}
