//! The exchanges that give each message to one of their bindings, by a hash.
//!
//! `x-consistent-hash` uses weighted rendezvous hashing. The choice does not depend on the order in which the bindings were
//! made, and a binding that comes or goes moves only its own share of the keys.
//!
//! Invariant: the hash never changes, because the order of the messages with one key depends on it.

use std::borrow::Cow;
use std::sync::Arc;

use super::vhost::Source;
use super::{Binding, Envelope, ExchangeKind, failed};
use crate::refusal::Refusal;
use crate::table::{Table, Value};

const HEADER: &str = "hash-header";
const PROPERTY: &str = "hash-property";
const WEIGHT_MAX: u32 = 10_000;

/// Checks the arguments of an exchange of the type `x-consistent-hash`.
pub(super) fn check_arguments(arguments: &Table) -> Result<(), Refusal> {
    match (arguments.get(HEADER), arguments.get(PROPERTY)) {
        (Some(_), Some(_)) => Err(failed(format!("{HEADER} and {PROPERTY} are mutually exclusive"))),
        (Some(header), None) if header.as_str().is_none() => Err(failed(format!("{HEADER} must be a string"))),
        (None, Some(name)) if !matches!(name.as_str(), Some("correlation_id" | "message_id" | "timestamp")) => {
            Err(failed(format!("Unsupported property: {name}; use correlation_id, message_id or timestamp")))
        }
        _ => Ok(()),
    }
}

/// Reads the key of a binding to such an exchange.
pub(super) fn weight_of(key: &str) -> Result<u32, Refusal> {
    match key.parse::<i64>().map(u32::try_from) {
        Ok(Ok(weight @ 1..=WEIGHT_MAX)) => Ok(weight),
        Ok(_) => Err(failed(format!("The binding key must be greater than 0, and must not exceed {WEIGHT_MAX}"))),
        Err(_) => Err(failed(format!("The binding key must be an integer: '{key}'; it is the weight of the binding"))),
    }
}

/// Returns the binding that gets a message.
pub(super) fn chosen<'a>(source: &'a Source, envelope: &Envelope<'_>) -> Option<&'a Arc<Binding>> {
    if source.exchange.kind == ExchangeKind::ModulusHash {
        let place = hash(0, envelope.key.as_bytes()).checked_rem(source.bindings.size() as u64)?;
        return source.bindings.iter().nth(usize::try_from(place).ok()?);
    }
    let of_message = hash(0, &hashed(&source.exchange.arguments, envelope));
    let score = |binding: &Binding| {
        let bits = hash(of_message, binding.destination.name().as_bytes()) >> 11;
        let uniform = (bits as f64 + 0.5) / (1_u64 << 53) as f64;
        f64::from(weight_of(&binding.key).unwrap_or(1)) / -uniform.ln()
    };
    let scored = source.bindings.iter().map(|binding| (score(binding), binding));
    scored.max_by(|(one, _), (other, _)| one.total_cmp(other)).map(|(_, binding)| binding)
}

/// Returns the part of a message that is hashed. All messages without it go to one binding.
fn hashed<'a>(arguments: &Table, envelope: &Envelope<'a>) -> Cow<'a, [u8]> {
    let text = |name| arguments.get(name).and_then(Value::as_str);
    let value = match (text(HEADER), text(PROPERTY), envelope.properties) {
        (None, None, _) => Some(envelope.key.as_bytes().into()),
        (Some(header), ..) => envelope.headers.and_then(|it| it.get(header)).map(|value| match value {
            Value::Text(bytes) | Value::Bytes(bytes) => Cow::from(&bytes[..]),
            other => other.to_string().into_bytes().into(),
        }),
        (_, Some("correlation_id"), Some(it)) => it.correlation_id.as_deref().map(Cow::from),
        (_, Some("message_id"), Some(it)) => it.message_id.as_deref().map(Cow::from),
        (_, _, properties) => properties.and_then(|it| it.timestamp).map(|it| it.to_string().into_bytes().into()),
    };
    value.unwrap_or_default()
}

/// FNV-1a, followed by the finalizer of SplitMix64, without which similar names would get similar scores.
fn hash(seed: u64, bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01B3);
    let hash = bytes.iter().fold(0xCBF2_9CE4_8422_2325 ^ seed, step);
    let hash = (hash ^ (hash >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    hash ^ (hash >> 31)
}
