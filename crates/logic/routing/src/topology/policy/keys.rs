//! The settings that a policy can have: their values, and which one counts where two of them meet.

use highwater_types::limits::TOPIC_PARTITIONS_MAX;
use highwater_types::queue::settings::BACKOFF_MS_MAX;

use self::Winner::{First, Higher, Lower, LowerLimit, Second};
use crate::table::{NAME_BYTES_MAX, Table, Value};
use crate::topology::QueueKind::{self, Classic, Quorum, Stream};
use crate::topology::age_ms;
use crate::topology::arguments::{DURATION_MS_MAX, is_known_to};

#[derive(Clone, Copy)]
enum Values {
    Between(i64, i64),
    Name,
    Age,
    Words(&'static [&'static str]),
}

/// Which of two values counts.
#[derive(Clone, Copy)]
enum Winner {
    First,
    Second,
    Lower,
    Higher,
    /// The lower one, where a negative number stands for no limit.
    LowerLimit,
}

struct Key {
    name: &'static str,
    values: Values,
    /// The kinds of queues to which a policy with this key does not apply.
    excluded: &'static [QueueKind],
    /// Between an argument and a policy.
    of_argument: Winner,
    /// Between a policy and an operator policy; `None` if the latter cannot have the key.
    of_operator: Option<Winner>,
}

const fn key(
    name: &'static str,
    values: Values,
    excluded: &'static [QueueKind],
    of_argument: Winner,
    of_operator: Option<Winner>,
) -> Key {
    Key { name, values, excluded, of_argument, of_operator }
}

/// The only setting that RabbitMQ does not have. Needs feature level 25.
pub(in crate::topology) const INITIAL_PARTITIONS_KEY: &str = "initial-partitions";

const COUNT: Values = Values::Between(0, i64::MAX);
const WAIT: Values = Values::Between(1, BACKOFF_MS_MAX.cast_signed());
const LOCATORS: Values = Values::Words(&["client-local", "balanced", "random", "least-leaders"]);
const OVERFLOWS: Values = Values::Words(&["drop-head", "reject-publish", "reject-publish-dlx"]);
const RETRIES: Values = Values::Words(&["all", "failed", "returned", "disabled"]);

const KEYS: [Key; 26] = [
    key("alternate-exchange", Values::Name, &[], First, None),
    key("dead-letter-exchange", Values::Name, &[Stream], First, None),
    key("dead-letter-routing-key", Values::Name, &[Stream], First, None),
    key("dead-letter-strategy", Values::Words(&["at-most-once", "at-least-once"]), &[Classic, Stream], First, None),
    key("message-ttl", Values::Between(0, DURATION_MS_MAX.cast_signed()), &[Stream], Lower, Some(Lower)),
    key("expires", Values::Between(1, DURATION_MS_MAX.cast_signed()), &[Stream], Lower, Some(Lower)),
    key("max-length", COUNT, &[Stream], Lower, Some(Lower)),
    key("max-length-bytes", COUNT, &[], Lower, Some(Lower)),
    key("overflow", OVERFLOWS, &[Stream], First, Some(Second)),
    key("delivery-limit", Values::Between(i64::MIN, i64::MAX), &[Classic, Stream], LowerLimit, Some(LowerLimit)),
    key("consumer-timeout", COUNT, &[], Lower, None),
    key("delayed-retry-type", RETRIES, &[], Second, Some(Second)),
    key("delayed-retry-min", WAIT, &[], Lower, Some(Higher)),
    key("delayed-retry-max", WAIT, &[], Lower, Some(Lower)),
    key("max-age", Values::Age, &[Classic, Quorum], Second, None),
    key("stream-max-segment-size-bytes", COUNT, &[Classic, Quorum], Second, None),
    key("initial-cluster-size", Values::Between(1, i64::MAX), &[Classic, Quorum], Second, None),
    key(INITIAL_PARTITIONS_KEY, Values::Between(1, TOPIC_PARTITIONS_MAX as i64), &[], First, None),
    // These have nothing to control here.
    key("consumer-disconnected-timeout", COUNT, &[], First, None),
    key("max-in-memory-bytes", COUNT, &[Classic, Stream], First, Some(Lower)),
    key("max-in-memory-length", COUNT, &[Classic, Stream], First, Some(Lower)),
    key("queue-leader-locator", LOCATORS, &[], First, None),
    key("queue-mode", Values::Words(&["default", "lazy"]), &[Quorum, Stream], First, None),
    key("queue-version", Values::Between(1, 2), &[], First, Some(Second)),
    key("stream-filter-size-bytes", Values::Between(16, 255), &[], First, None),
    key("target-group-size", Values::Between(1, i64::MAX), &[Classic, Stream], First, Some(Higher)),
];

fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

/// Returns whether a policy can have this setting. These are the settings of RabbitMQ 4.3 without plugins, and our own.
pub fn is_policy_key(name: &str) -> bool {
    find(name).is_some()
}

/// Checks the definition of a policy. The error is the reason.
pub(super) fn check(definition: &Table, is_operator: bool) -> Result<(), String> {
    if definition.is_empty() {
        return Err("no policy provided; the definition needs a setting such as message-ttl".to_owned());
    }
    for (name, value) in definition.iter() {
        let Some(key) = find(name).filter(|key| !is_operator || key.of_operator.is_some()) else {
            let advice = if is_policy_key(name) { "set it in an ordinary policy" } else { "remove it" };
            return Err(format!("[{name}] are not recognised policy settings; {advice}"));
        };
        let shown = || value.as_str().map_or_else(|| value.to_string(), |text| format!("{text:?}"));
        key.values.check(value).map_err(|rule| format!("{} is not a valid {name}: it must be {rule}", shown()))?;
    }
    let retries = definition.get("delayed-retry-type").filter(|kind| kind.as_str() != Some("disabled"));
    match retries.filter(|_| definition.get("delayed-retry-min").is_none()) {
        Some(kind) => Err(format!("delayed-retry-min is required when delayed-retry-type is {kind}")),
        None => Ok(()),
    }
}

impl Values {
    fn check(self, value: &Value) -> Result<(), String> {
        let (is_valid, rule) = match self {
            Self::Between(min, max) => {
                let rule = match (min, max) {
                    (i64::MIN, _) => "an integer".to_owned(),
                    (_, i64::MAX) => format!("an integer of at least {min}"),
                    _ => format!("an integer between {min} and {max}"),
                };
                (value.as_i64().is_some_and(|number| (min..=max).contains(&number)), rule)
            }
            Self::Name => (
                value.as_str().is_some_and(|name| name.len() <= NAME_BYTES_MAX),
                format!("a string of at most {NAME_BYTES_MAX} bytes"),
            ),
            Self::Age => (value.as_str().and_then(age_ms).is_some(), "an age such as 12h or 7D".to_owned()),
            Self::Words(words) => {
                (value.as_str().is_some_and(|word| words.contains(&word)), format!("one of {}", words.join(", ")))
            }
        };
        if is_valid { Ok(()) } else { Err(rule) }
    }
}

impl Winner {
    fn prefers_second(self, first: &Value, second: &Value) -> bool {
        let (first, second) = (first.as_i64(), second.as_i64());
        match self {
            First => false,
            Second => true,
            LowerLimit if first.min(second) < Some(0) => second > first,
            Lower | LowerLimit => second < first,
            Higher => second > first,
        }
    }

    fn merge(self, table: &mut Table, name: &str, second: &Value) {
        if table.get(name).is_none_or(|first| self.prefers_second(first, second)) {
            table.insert(name, second.clone());
        }
    }
}

/// Returns whether a kind of queue has all settings of a definition.
pub(super) fn fit(definition: &Table, kind: QueueKind) -> bool {
    definition.iter().all(|(name, _)| find(name).is_none_or(|key| !key.excluded.contains(&kind)))
}

/// Adds the settings of an operator policy to those of a policy.
pub(super) fn with_operator(mut definition: Table, of_operator: &Table) -> Table {
    for (name, value) in of_operator.iter() {
        find(name).and_then(|key| key.of_operator).unwrap_or(Second).merge(&mut definition, name, value);
    }
    definition
}

/// Adds the settings of a queue's policies to its arguments.
pub(super) fn with_arguments(mut arguments: Table, definition: &Table, kind: QueueKind) -> Table {
    for (name, value) in definition.iter() {
        let (argument, Some(key)) = (format!("x-{name}"), find(name)) else { continue };
        let winner = match (name, kind) {
            ("consumer-timeout", Classic) => continue,
            _ if !is_known_to(&argument, kind) => continue,
            ("overflow", Quorum) | ("max-length-bytes", Stream) => Second,
            _ => key.of_argument,
        };
        winner.merge(&mut arguments, &argument, value);
    }
    arguments
}
