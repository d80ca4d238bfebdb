//! Finds dead letters for a page or an export: by their reason, which the service compares, and by a text anywhere in them.
//!
//! Bounded: the messages, the bytes and the time of one search. A search that stops says where to go on.

use std::time::Duration;

use highwater_proto::v1;
use highwater_service::reasons::main_line;
use highwater_web::dead_letters::{parse_place, place_text};
use highwater_web::problem::Result;
use prost::Message as _;
use serde::Deserialize;

use super::needle::Needle;
use super::search::FOUND_BYTES_MAX;
use crate::client::Client;

/// The dead letters of one request.
const STEP: u32 = 500;

/// The dead letters of a queue that have a reason. At most one condition applies.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Reasons {
    /// Only messages whose last failure reason contains this text.
    pub(super) reason: String,
    /// Only messages whose last failure reason has this pattern.
    pub(super) pattern: String,
    /// Only messages that expired.
    pub(super) expired: String,
}

impl Reasons {
    pub(super) fn filter(&self) -> v1::DeadFilter {
        let reason_is_pattern = !self.pattern.is_empty();
        let reason = if reason_is_pattern { &self.pattern } else { &self.reason };
        let cause = if self.expired.is_empty() { v1::DeathCause::Unspecified } else { v1::DeathCause::Expired };
        v1::DeadFilter { reason: reason.clone(), reason_is_pattern, cause: cause.into(), ..Default::default() }
    }

    pub(super) fn fields(&self) -> [(&'static str, &str); 3] {
        [("reason", &self.reason), ("pattern", &self.pattern), ("expired", &self.expired)]
    }

    pub(super) fn is_all(&self) -> bool {
        self.fields().iter().all(|(_, value)| value.is_empty())
    }
}

#[derive(Deserialize)]
pub(super) struct DeadSearch {
    pub(super) topic: String,
    pub(super) group: String,
    #[serde(flatten)]
    pub(super) reasons: Reasons,
    /// A text in the key, the value, a header, or the reason of any attempt.
    #[serde(default)]
    pub(super) search: String,
    /// The place at which an earlier search stopped.
    #[serde(default)]
    pub(super) cursor: String,
}

#[derive(Default)]
pub(super) struct FoundDead {
    pub(super) messages: Vec<v1::DeadMessage>,
    pub(super) scanned: u64,
    /// Continues the search; empty if it has reached the end.
    pub(super) cursor: String,
}

impl DeadSearch {
    pub(super) fn request(&self, filter: v1::DeadFilter, messages_max: u32, with_records: bool) -> v1::ListDeadRequest {
        let (topic, group) = (self.topic.clone(), self.group.clone());
        v1::ListDeadRequest { topic, group, filter: Some(filter), messages_max, with_records, from: None }
    }

    /// Returns the topic that has the record of a dead letter.
    pub(super) fn topic_of<'a>(&'a self, dead: &'a v1::DeadMessage) -> &'a str {
        if dead.topic.is_empty() { &self.topic } else { &dead.topic }
    }

    /// Returns up to `count` dead letters with their records: as pages show them, or with `is_raw` as they are stored.
    pub(super) async fn run(
        &self,
        is_raw: bool,
        client: &Client,
        count: usize,
        time_limit: Duration,
    ) -> Result<FoundDead> {
        let _turn = client.budget(highwater_service::Budget::Searches).acquire(1).await;
        let deadline = client.clock().instant() + time_limit;
        let needle = Needle::new(&self.search)?;
        let mut from = parse_place(&self.cursor);
        let mut found = FoundDead::default();
        let mut found_bytes = 0;
        loop {
            let listed = client
                .list_dead(v1::ListDeadRequest { from, ..self.request(self.reasons.filter(), STEP, true) })
                .await?;
            for mut dead in listed.messages {
                if found.messages.len() >= count || found_bytes >= FOUND_BYTES_MAX {
                    return Ok(FoundDead { cursor: place_text(&dead.topic, dead.partition, dead.offset), ..found });
                }
                found.scanned += 1;
                let stored = dead.record.clone().filter(|_| is_raw);
                let topic = self.topic_of(&dead).to_owned();
                client.decode(&topic, dead.record.as_mut()).await;
                if has(&dead, &needle).await? {
                    dead.record = stored.or(dead.record);
                    found_bytes += dead.encoded_len();
                    found.messages.push(dead);
                }
            }
            from = match listed.next {
                None => return Ok(found),
                Some(next) if client.clock().instant() > deadline => {
                    return Ok(FoundDead { cursor: place_text(&next.topic, next.partition, next.offset), ..found });
                }
                next => next,
            };
        }
    }
}

async fn has(dead: &v1::DeadMessage, needle: &Needle) -> Result<bool> {
    if needle.finds(dead.record.as_ref().unwrap_or(&v1::Record::default())).await? {
        return Ok(true);
    }
    let mut attempts = dead.status.iter().flat_map(|status| &status.journal);
    Ok(attempts.any(|attempt| needle.is_in(attempt.reason.as_bytes())))
}

/// Why a message is dead.
#[derive(Clone, Copy)]
pub(super) enum Reason<'a> {
    /// The main line of the reason of its last attempt.
    Given(&'a str),
    Expired,
    Missing,
}

impl<'a> Reason<'a> {
    pub(super) fn of(status: Option<&'a v1::MessageStatus>) -> Self {
        let Some(status) = status else { return Self::Missing };
        if status.death.is_some_and(|death| death.cause() == v1::DeathCause::Expired) {
            return Self::Expired;
        }
        let line = status.journal.last().map(|last| main_line(&last.reason));
        line.filter(|line| !line.is_empty()).map_or(Self::Missing, Self::Given)
    }

    pub(super) const fn text(self) -> &'a str {
        match self {
            Self::Given(line) => line,
            Self::Expired => "Expired",
            Self::Missing => "No reason given",
        }
    }
}

pub(super) fn died_at_ms(dead: &v1::DeadMessage) -> i64 {
    dead.status.as_ref().and_then(|status| status.death).unwrap_or_default().at_ms
}
