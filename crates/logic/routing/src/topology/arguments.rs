//! The arguments of a declaration: their checks, with RabbitMQ's texts, and their meaning.
//!
//! An unknown argument is stored and has no effect, as in RabbitMQ.

use std::fmt::Display;

use highwater_types::queue::PRIORITY_LEVEL_MAX;
use highwater_types::queue::settings::{ATTEMPTS_MAX, BACKOFF_MS_MAX};
use highwater_types::{codes, message};

use self::QueueKind::{Classic, Quorum, Stream};
use super::equivalence::type_name;
use super::{failed, limits};
use crate::extensions::{CONSUMER_TIMEOUT, INITIAL_PARTITIONS, QUEUE_TYPE};
use crate::refusal::Refusal;
use crate::table::{Table, Value};

/// RabbitMQ's longest time to live: ten years.
pub(super) const DURATION_MS_MAX: u64 = 3_650 * DAY_MS;
const DAY_MS: u64 = 86_400_000;

/// The `x-delivery-limit` of a quorum queue that has none.
const DELIVERY_LIMIT_DEFAULT: u32 = 20;

/// The arguments of queues that RabbitMQ knows, with the kinds of queues that take them.
const KNOWN: [(&str, &[QueueKind]); 23] = [
    ("x-expires", &[Classic, Quorum]),
    ("x-message-ttl", &[Classic, Quorum]),
    ("x-dead-letter-exchange", &[Classic, Quorum]),
    ("x-dead-letter-routing-key", &[Classic, Quorum]),
    ("x-dead-letter-strategy", &[Quorum]),
    ("x-max-length", &[Classic, Quorum]),
    ("x-max-length-bytes", &[Classic, Quorum, Stream]),
    ("x-max-priority", &[Classic]),
    ("x-overflow", &[Classic, Quorum]),
    ("x-queue-mode", &[Classic]),
    ("x-queue-version", &[Classic]),
    ("x-single-active-consumer", &[Classic, Quorum]),
    ("x-delivery-limit", &[Quorum]),
    // RabbitMQ took it for classic queues until 4.2.
    (CONSUMER_TIMEOUT, &[Classic, Quorum]),
    ("x-delayed-retry-type", &[Quorum]),
    ("x-delayed-retry-min", &[Quorum]),
    ("x-delayed-retry-max", &[Quorum]),
    ("x-quorum-initial-group-size", &[Quorum]),
    ("x-max-age", &[Stream]),
    ("x-stream-max-segment-size-bytes", &[Stream]),
    ("x-stream-filter-size-bytes", &[Stream]),
    ("x-initial-cluster-size", &[Stream]),
    ("x-queue-leader-locator", &[Classic, Quorum, Stream]),
];

/// Returns whether an argument means something to a kind of queue.
pub(super) fn is_known_to(name: &str, kind: QueueKind) -> bool {
    name == INITIAL_PARTITIONS || KNOWN.iter().any(|(known, kinds)| *known == name && kinds.contains(&kind))
}

/// Returns the arguments in which two declarations of a queue have to agree.
pub(super) fn known() -> impl Iterator<Item = &'static str> {
    KNOWN.into_iter().map(|(name, _)| name)
}

/// The `x-queue-type` of a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QueueKind {
    #[default]
    Classic,
    /// A durable queue that counts deliveries.
    Quorum,
    /// A log that each consumer reads from a position of its own.
    Stream,
}

codes! { QueueKind { Classic = 0, Quorum = 1, Stream = 2 } }

impl QueueKind {
    pub const ALL: [Self; 3] = [Classic, Quorum, Stream];

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Returns the value of `x-queue-type`.
    pub const fn name(self) -> &'static str {
        match self {
            Classic => "classic",
            Quorum => "quorum",
            Stream => "stream",
        }
    }
}

/// What a full queue does with a further message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overflow {
    /// It dead-letters the oldest messages.
    #[default]
    DropHead,
    /// It refuses the new message.
    RejectPublish,
    /// It refuses the new message and dead-letters it.
    RejectPublishDlx,
}

codes! { Overflow { DropHead = 0, RejectPublish = 1, RejectPublishDlx = 2 } }

/// The wait of a returned message, which grows with its failed deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DelayedRetry {
    /// Whether it applies after `basic.reject`, and when a channel closes.
    pub after_failure: bool,
    /// Whether it applies to a message that is only put back.
    pub after_return: bool,
    /// The first wait, and the step for each further failure.
    pub min_ms: u64,
    pub max_ms: u64,
}

message! { DelayedRetry { after_failure = 1, after_return = 2, min_ms = 3, max_ms = 4 } }

/// The behaviour that the arguments of a queue and its policies ask for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueOptions {
    pub kind: QueueKind,
    /// The time after which a waiting message expires.
    pub message_ttl_ms: Option<u64>,
    /// The time without use after which the queue is deleted.
    pub expires_ms: Option<u64>,
    /// The most messages that wait.
    pub max_length: Option<u64>,
    /// The largest size of the bodies that wait. A stream has the retention of its topic instead.
    pub max_length_bytes: Option<u64>,
    /// What happens at these two limits.
    pub overflow: Overflow,
    /// The exchange that gets dead messages.
    pub dead_letter_exchange: Option<String>,
    /// The routing key that replaces those of a dead message.
    pub dead_letter_routing_key: Option<String>,
    /// The highest priority that the queue distinguishes.
    pub max_priority: Option<u8>,
    /// Whether only one consumer at a time gets messages.
    pub is_single_active: bool,
    /// The most times that a message is delivered again.
    pub delivery_limit: Option<u32>,
    /// The longest time for which a message may stay unacked.
    pub consumer_timeout_ms: Option<u64>,
    pub retry: Option<DelayedRetry>,
}

message! {
    QueueOptions {
        kind = 1, message_ttl_ms = 2, expires_ms = 3, max_length = 4, max_length_bytes = 5, overflow = 6,
        dead_letter_exchange = 7, dead_letter_routing_key = 8, max_priority = 9, is_single_active = 10,
        delivery_limit = 11, consumer_timeout_ms = 12, retry = 13,
    }
}

impl QueueOptions {
    /// Returns those of the arguments that need feature level 17.
    pub(super) fn newer_argument(&self) -> Option<&'static str> {
        let newer = [
            (self.max_priority > Some(PRIORITY_LEVEL_MAX), "an x-max-priority above 31"),
            (self.delivery_limit.map(u64::from) >= Some(ATTEMPTS_MAX.max), "an x-delivery-limit above 999"),
            (self.consumer_timeout_ms.is_some(), CONSUMER_TIMEOUT),
            (self.retry.is_some(), "a delayed retry"),
        ];
        newer.into_iter().find_map(|(is_used, what)| is_used.then_some(what))
    }
}

/// What the arguments of a durable queue ask of its topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicOptions {
    /// The most replicas; a smaller cluster has one on each node.
    pub replicas: Option<u64>,
    /// The number of partitions with which the topic is created.
    pub partitions: Option<u64>,
    /// The age up to which a stream retains messages.
    pub retention_ms: Option<u64>,
    /// The size up to which a stream retains messages.
    pub retention_bytes: Option<u64>,
    /// The size of a stream's segments.
    pub segment_bytes: Option<u64>,
}

/// The arguments of one declaration.
pub(super) struct Arguments<'a> {
    pub(super) table: &'a Table,
    /// The queue or exchange, as refusals name it.
    pub(super) of: &'a str,
}

impl<'a> Arguments<'a> {
    /// Checks the arguments of a declaration, and returns their meaning.
    pub(super) fn queue_options(&self) -> Result<QueueOptions, Refusal> {
        let kinds = QueueKind::ALL.map(|kind| (kind.name(), kind));
        let kind = self.one_of(QUEUE_TYPE, &kinds, |word| format!("\"unsupported queue type '{word}'\""))?;
        let kind = kind.unwrap_or_default();
        self.check_supported(kind)?;
        self.check_mode()?;
        self.is_at_least_once()?;
        self.topic_options(kind)?;
        let options = self.options_of(kind)?;
        if options.dead_letter_routing_key.is_some() && options.dead_letter_exchange.is_none() {
            return Err(self.invalid("x-dead-letter-routing-key", "routing_key_but_no_dlx_defined"));
        }
        Ok(options)
    }

    pub(super) fn options_of(&self, kind: QueueKind) -> Result<QueueOptions, Refusal> {
        let overflows = [
            ("drop-head", Overflow::DropHead),
            ("reject-publish", Overflow::RejectPublish),
            ("reject-publish-dlx", Overflow::RejectPublishDlx),
        ];
        Ok(QueueOptions {
            kind,
            message_ttl_ms: self.number("x-message-ttl", 0, DURATION_MS_MAX)?,
            expires_ms: self.number("x-expires", 1, DURATION_MS_MAX)?,
            max_length: self.number("x-max-length", 0, u64::MAX)?,
            max_length_bytes: self.number("x-max-length-bytes", 0, u64::MAX)?.filter(|_| kind != Stream),
            overflow: self.one_of("x-overflow", &overflows, |_| "invalid_overflow".into())?.unwrap_or_default(),
            dead_letter_exchange: self.exchange("x-dead-letter-exchange")?.map(str::to_owned),
            dead_letter_routing_key: self.text("x-dead-letter-routing-key")?.map(str::to_owned),
            max_priority: self.at_most("x-max-priority", u8::MAX)?.filter(|max| *max > 0),
            is_single_active: self.typed("x-single-active-consumer", Value::as_bool)?.unwrap_or(false),
            delivery_limit: match self.integer("x-delivery-limit")? {
                None => (kind == Quorum).then_some(DELIVERY_LIMIT_DEFAULT),
                Some(..0) => None,
                // No message lives to see four billion deliveries.
                Some(limit) => Some(u32::try_from(limit).unwrap_or(u32::MAX)),
            },
            consumer_timeout_ms: self.number(CONSUMER_TIMEOUT, 0, u64::MAX)?,
            retry: self.retry()?,
        })
    }

    /// As in RabbitMQ, the type and the minimum are both needed. A policy may give one of them.
    fn retry(&self) -> Result<Option<DelayedRetry>, Refusal> {
        let types = [
            ("disabled", (false, false)),
            ("all", (true, true)),
            ("failed", (true, false)),
            ("returned", (false, true)),
        ];
        let occasions =
            self.one_of("x-delayed-retry-type", &types, |_| "use all, failed, returned or disabled".into())?;
        let wait = |name| Ok::<_, Refusal>(self.at_most(name, BACKOFF_MS_MAX)?.filter(|ms| *ms > 0));
        let (min_ms, max_ms) = (wait("x-delayed-retry-min")?, wait("x-delayed-retry-max")?);
        let ((after_failure, after_return), min_ms) = match (occasions, min_ms) {
            (Some(occasions @ ((true, _) | (_, true))), Some(min_ms)) => (occasions, min_ms),
            _ => return Ok(None),
        };
        Ok(Some(DelayedRetry { after_failure, after_return, min_ms, max_ms: max_ms.unwrap_or(min_ms) }))
    }

    pub(super) fn topic_options(&self, kind: QueueKind) -> Result<TopicOptions, Refusal> {
        let partitions = self.number(INITIAL_PARTITIONS, 1, u64::MAX)?;
        if kind != Stream {
            let replicas = self.number("x-quorum-initial-group-size", 1, u64::MAX)?;
            return Ok(TopicOptions { replicas, partitions, ..TopicOptions::default() });
        }
        let age = |text| age_ms(text).ok_or_else(|| self.invalid("x-max-age", "invalid_max_age"));
        Ok(TopicOptions {
            replicas: self.number("x-initial-cluster-size", 1, u64::MAX)?,
            partitions,
            retention_ms: self.text("x-max-age")?.map(age).transpose()?,
            retention_bytes: self.number("x-max-length-bytes", 0, u64::MAX)?,
            segment_bytes: self.number("x-stream-max-segment-size-bytes", 0, u64::MAX)?,
        })
    }

    pub(super) fn exchange(&self, name: &str) -> Result<Option<&'a str>, Refusal> {
        match self.table.get(name) {
            Some(value) if value.as_str().is_none() => {
                Err(failed(format!("invalid type '{}' for arg '{name}' in {}", type_name(value), self.of)))
            }
            _ => self.text(name),
        }
    }

    fn check_supported(&self, kind: QueueKind) -> Result<(), Refusal> {
        for (name, _) in self.table.iter() {
            if KNOWN.iter().any(|(known, kinds)| *known == name && !kinds.contains(&kind)) {
                let (of, kind) = (self.of, kind.name());
                return Err(failed(format!("invalid arg '{name}' for {of} of queue type rabbit_{kind}_queue")));
            }
        }
        Ok(())
    }

    /// The mode has nothing to control, because a backlog is always on disk.
    fn check_mode(&self) -> Result<(), Refusal> {
        let modes = [("default", ()), ("lazy", ())];
        self.one_of("x-queue-mode", &modes, |word| format!("\"unsupported queue mode '{word}'\"")).map(drop)
    }

    /// This is not among the [`QueueOptions`], because earlier releases have stored those without it.
    pub(super) fn is_at_least_once(&self) -> Result<bool, Refusal> {
        let strategies = [("at-most-once", false), ("at-least-once", true)];
        Ok(self.one_of("x-dead-letter-strategy", &strategies, |_| "invalid_dlx_strategy".into())?.unwrap_or(false))
    }

    fn one_of<T: Copy>(&self, name: &str, words: &[(&str, T)], why: fn(&str) -> String) -> Result<Option<T>, Refusal> {
        let Some(given) = self.text(name)? else { return Ok(None) };
        let found = words.iter().find(|(word, _)| *word == given);
        found.map(|(_, meaning)| Some(*meaning)).ok_or_else(|| self.invalid(name, why(given)))
    }

    pub(super) fn text(&self, name: &str) -> Result<Option<&'a str>, Refusal> {
        let text = self.typed(name, Value::as_str)?;
        limits::check_name(&format!("argument '{name}'"), text.unwrap_or_default())?;
        Ok(text)
    }

    fn typed<T>(&self, name: &str, read: fn(&'a Value) -> Option<T>) -> Result<Option<T>, Refusal> {
        let wrong = |value| self.invalid(name, format!("{{unacceptable_type,{}}}", type_name(value)));
        self.table.get(name).map(|value| read(value).ok_or_else(|| wrong(value))).transpose()
    }

    fn integer(&self, name: &str) -> Result<Option<i64>, Refusal> {
        let wrong = |value| self.invalid(name, format!("\"expected integer, got {}\"", type_name(value)));
        self.table.get(name).map(|value| value.as_i64().ok_or_else(|| wrong(value))).transpose()
    }

    /// Returns a number within RabbitMQ's range, which begins at 0 or 1.
    fn number(&self, name: &str, min: u64, max: u64) -> Result<Option<u64>, Refusal> {
        let Some(given) = self.integer(name)? else { return Ok(None) };
        let fault = match u64::try_from(given) {
            Err(_) => "value_negative",
            Ok(number) if number < min => "value_zero",
            Ok(number) if number > max => "value_too_large",
            Ok(number) => return Ok(Some(number)),
        };
        Err(self.invalid(name, format!("{{{fault},{given}}}")))
    }

    /// Returns a number up to a limit that the refusal names.
    fn at_most<T: TryFrom<u64> + Ord + Display>(&self, name: &str, max: T) -> Result<Option<T>, Refusal> {
        let Some(given) = self.number(name, 0, u64::MAX)? else { return Ok(None) };
        match T::try_from(given) {
            Ok(number) if number <= max => Ok(Some(number)),
            _ => Err(self.invalid(name, format!("{{max_value_exceeded,{given}}}; use at most {max}"))),
        }
    }

    fn invalid(&self, name: &str, why: impl Display) -> Refusal {
        failed(format!("invalid arg '{name}' for {}: {why}", self.of))
    }
}

/// Reads an age such as `7D`.
pub fn age_ms(text: &str) -> Option<u64> {
    let units = [('Y', 365 * DAY_MS), ('M', 30 * DAY_MS), ('D', DAY_MS), ('h', 3_600_000), ('m', 60_000), ('s', 1_000)];
    let (count, unit_ms) = units.into_iter().find_map(|(unit, ms)| Some((text.strip_suffix(unit)?, ms)))?;
    count.parse::<u64>().ok()?.checked_mul(unit_ms).filter(|ms| *ms > 0)
}
