//! Dead letters with their attempts, as the API lists them and the console exports them.

use highwater_proto::v1;
use serde::Serialize;
use utoipa::ToSchema;

use crate::message::{Message, time};

#[derive(Serialize, ToSchema)]
pub struct DeadLetter<'a> {
    /// The topic of the dead-letter queue that has it. Missing for the topic of the request.
    #[serde(skip_serializing_if = "str::is_empty")]
    topic: &'a str,
    partition: u32,
    offset: i64,
    #[serde(flatten)]
    history: Option<History<'a>>,
    /// Null if the topic no longer has it.
    message: Option<Message<'a>>,
}

impl<'a> DeadLetter<'a> {
    pub fn of(dead: &'a v1::DeadMessage, form: fn(u32, &'a v1::Record) -> Message<'a>) -> Self {
        let (history, message) =
            (dead.status.as_ref().map(History::of), dead.record.as_ref().map(|it| form(dead.partition, it)));
        Self { topic: &dead.topic, partition: dead.partition, offset: dead.offset, history, message }
    }
}

/// Writes a place among dead letters as `PARTITION:OFFSET`, followed by `:TOPIC` in a dead-letter queue.
pub fn place_text(topic: &str, partition: u32, offset: i64) -> String {
    format!("{partition}:{offset}{}{topic}", if topic.is_empty() { "" } else { ":" })
}

pub fn parse_place(text: &str) -> Option<v1::DeadCursor> {
    let mut parts = text.splitn(3, ':');
    let (partition, offset) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    Some(v1::DeadCursor { topic: parts.next().unwrap_or_default().to_owned(), partition, offset, started_at_ms: 0 })
}

/// The failure history of a message.
#[derive(Serialize, ToSchema)]
pub struct History<'a> {
    /// Why it is dead: `attempts`, `rejected` or `expired`.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    died_at: Option<String>,
    /// The queue in which it died, if it waits in a dead-letter queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    died_in: Option<&'a str>,
    /// The newest 16 failed attempts, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attempts: Vec<Attempt<'a>>,
}

#[derive(Serialize, ToSchema)]
struct Attempt<'a> {
    number: u32,
    worker: &'a str,
    started_at: String,
    duration_ms: u64,
    reason: &'a str,
}

impl<'a> History<'a> {
    pub fn of(status: &'a v1::MessageStatus) -> Self {
        let attempts = status.journal.iter().map(|v1::QueueAttempt { worker, at_ms, duration_ms, reason, number }| {
            Attempt { number: *number, worker, started_at: time(*at_ms), duration_ms: *duration_ms, reason }
        });
        let (cause, died_at) = status.death.map(|death| (cause_name(death.cause()), time(death.at_ms))).unzip();
        Self {
            cause,
            died_at,
            died_in: status.died_in.as_deref().filter(|name| !name.is_empty()),
            attempts: attempts.collect(),
        }
    }
}

const fn cause_name(cause: v1::DeathCause) -> &'static str {
    match cause {
        v1::DeathCause::Unspecified => "unknown",
        v1::DeathCause::Attempts => "attempts",
        v1::DeathCause::Rejected => "rejected",
        v1::DeathCause::Expired => "expired",
    }
}
