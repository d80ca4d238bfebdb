//! The names that queues, exchanges and virtual hosts have among topics. A durable queue's topic has this name, and the rules
//! about permissions use all of them, beside the names that users know.
//!
//! Invariants:
//! - These names are stored, so the mapping never changes.
//! - A name keeps its beginning, so a rule about a prefix covers it.
//! - The names of other virtual hosts than `/` begin with `amq.`, which no client can give to a queue of `/`.

use std::borrow::Cow;

use highwater_routing::extensions::REPLY_TO;
use highwater_routing::topology::{DEFAULT_VHOST, RESERVED_PREFIX};
use highwater_types::limits::TOPIC_NAME_BYTES_MAX;

use crate::topic::is_internal_name;

/// The most bytes that the name of a virtual host takes in that of a topic.
const VHOST_BYTES_MAX: usize = 64;
/// The digits of the hash in a name that had to be changed.
const HASH_DIGITS: usize = 16;
/// End the names of exchanges and channels in rules.
pub const OF_EXCHANGE: &str = ":exchange";
pub const OF_CHANNEL: &str = ":channel";
/// Ends the names of the streams for locks and sorted sets. No other name of a stream has a space.
pub const OF_VALUES: &str = " values";
/// The beginning of a key that stands for a partition of any topic.
pub const OF_PARTITION: &str = "highwater:";
/// The name of the default exchange in permissions.
pub const DEFAULT_EXCHANGE: &str = "amq.default";

/// Returns the prefix of all names of a virtual host. That of `/` is empty.
pub fn of_vhost(vhost: &str) -> String {
    match vhost {
        DEFAULT_VHOST => String::new(),
        // With a dot in it, the prefix of one virtual host could cover another one.
        _ => format!("{RESERVED_PREFIX}{}.", fitted(vhost, "_-", VHOST_BYTES_MAX)),
    }
}

/// Returns the prefix by which a rule names all queues and exchanges of one virtual host, and those of no other.
pub fn whole_vhost(vhost: &str) -> String {
    if vhost == DEFAULT_VHOST { DEFAULT_VHOST.to_owned() } else { of_vhost(vhost) }
}

/// Returns whether a name belongs to the virtual host `/`; with `is_prefix`, whether all that begin with it do.
pub fn is_of_default_vhost(name: &str, is_prefix: bool) -> bool {
    match name.strip_prefix(RESERVED_PREFIX) {
        Some(_) if is_prefix => false,
        // The built-in exchanges, generated names, and the names that would otherwise be internal.
        Some(rest) => !rest.contains('.') || rest.starts_with('.') || name.starts_with(REPLY_TO),
        None if is_prefix => !RESERVED_PREFIX.starts_with(name) && !name.starts_with('_'),
        None => !is_internal_name(name),
    }
}

/// Returns the name of a queue's topic.
pub fn of_queue(vhost: &str, queue: &str) -> String {
    let joined = |prefix: &str| [prefix, &fitted(queue, "._-", TOPIC_NAME_BYTES_MAX - prefix.len())].concat();
    match joined(&of_vhost(vhost)) {
        // No virtual host has an empty name, so this prefix is free.
        name if is_internal_name(&name) || matches!(name.as_str(), "." | "..") => joined(&of_vhost("")),
        name => name,
    }
}

/// Returns how the topics of the virtual host `/` begin whose queues begin with a prefix.
pub fn of_prefix(prefix: &str) -> String {
    prefix.chars().map(|it| if it.is_ascii_alphanumeric() || "._-".contains(it) { it } else { '_' }).collect()
}

/// Returns the name of an exchange in rules. No topic has such a name.
pub fn of_exchange(vhost: &str, exchange: &str) -> String {
    of_queue(vhost, exchange) + OF_EXCHANGE
}

/// Returns whether a name in a rule is that of an exchange or of a channel.
pub(crate) fn has_suffix(name: &str) -> bool {
    name.ends_with(OF_EXCHANGE) || name.ends_with(OF_CHANNEL)
}

/// Returns whether a name among topics has the form of one that differs from what users know.
pub fn is_rewritten(name: &str) -> bool {
    let has_hash = |text: &str| match text.as_bytes().split_last_chunk::<HASH_DIGITS>() {
        Some((start, hash)) => start.ends_with(b"-") && hash.iter().all(u8::is_ascii_hexdigit),
        None => false,
    };
    has_hash(name) || split_vhost(name).is_some_and(|(vhost, _)| vhost.is_empty() || has_hash(vhost))
}

/// Splits a name outside `/` into that of its virtual host and the rest.
pub(crate) fn split_vhost(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix(RESERVED_PREFIX)?.split_once('.')
}

/// Returns a name of letters, digits and `signs`. One that has to be changed or cut ends with a hash of the original.
fn fitted<'a>(name: &'a str, signs: &str, bytes_max: usize) -> Cow<'a, str> {
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || signs.contains(character);
    if name.len() <= bytes_max && name.chars().all(is_allowed) {
        return name.into();
    }
    let suffix = format!("-{:016x}", fnv_1a(name));
    let readable = name.chars().map(|character| if is_allowed(character) { character } else { '_' });
    readable.take(bytes_max - suffix.len()).chain(suffix.chars()).collect()
}

/// Need not resist a collision on purpose: a topic belongs to one queue, and a second one is refused.
fn fnv_1a(text: &str) -> u64 {
    text.bytes().fold(0xCBF2_9CE4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01B3))
}
