//! A replay, as both the API and the console ask for it.

use highwater_notation::text::list;
use highwater_proto::v1::{self, MessageEnding};
use serde::Deserialize;
use utoipa::ToSchema;

use crate::client::Client;
use crate::problem::{Problem, Result};

/// Proxies commonly wait for 30 seconds.
const TIME_MS_MAX: u32 = 24_000;

/// The finished messages for which all given conditions hold.
#[derive(Clone, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Replay {
    /// `start`, an offset, or a time such as `2026-01-31T08:00:00Z` or `-1d`.
    pub from: String,
    /// The first position that is not replayed. By default, the end.
    pub until: Option<String>,
    /// Such as `key=anna`, `header.type=refund`, `value~text` or `.order.total>100`.
    #[serde(default, rename = "where")]
    pub conditions: Vec<String>,
    /// Messages besides the acked ones: `dropped`, `cancelled`, `expired` or `skipped`.
    #[serde(default)]
    pub include: Vec<String>,
    pub partition: Option<u32>,
    /// The most messages of this request.
    pub max: Option<u32>,
    /// The maximum number of messages per second.
    pub rate: Option<u32>,
    /// Only counts them.
    #[serde(default)]
    pub dry_run: bool,
    /// The `next` of the previous answer.
    pub cursor: Option<String>,
}

impl Replay {
    pub fn request(&self, client: &Client, topic: String, group: String) -> Result<v1::ReplayRequest> {
        if [self.max, self.rate].contains(&Some(0)) {
            return Err(Problem::invalid("max and rate must be at least 1"));
        }
        Ok(v1::ReplayRequest {
            topic,
            group,
            partition: self.partition,
            from: Some(client.position(&self.from)?),
            until: self.until.as_deref().map(|until| client.position(until)).transpose()?,
            conditions: self.conditions.clone(),
            endings: self.include.iter().map(|name| ending(name).map(i32::from)).collect::<Result<_>>()?,
            messages_max: self.max.unwrap_or(0),
            rate: self.rate.unwrap_or(0),
            validate_only: self.dry_run,
            cursor: self.cursor.as_deref().map(parse_cursor).transpose()?,
            time_ms_max: TIME_MS_MAX,
        })
    }
}

fn ending(name: &str) -> Result<MessageEnding> {
    match name {
        "dropped" => Ok(MessageEnding::Dropped),
        "cancelled" => Ok(MessageEnding::Cancelled),
        "expired" => Ok(MessageEnding::Expired),
        "skipped" => Ok(MessageEnding::Skipped),
        _ => Err(Problem::invalid(format!("include takes dropped, cancelled, expired and skipped, not {name:?}"))),
    }
}

/// Writes the ranges, and then `@FROM@UNTIL` if the replay has times.
pub fn cursor_text(cursor: &v1::ReplayCursor) -> String {
    let ranges = list(cursor.ranges.iter().map(|it| format!("{}:{}-{}", it.partition, it.start, it.end)));
    if cursor.from_ms.or(cursor.until_ms).is_none() {
        return ranges;
    }
    format!("{ranges}@{}@{}", cursor.from_ms.unwrap_or(i64::MIN), cursor.until_ms.unwrap_or(i64::MAX))
}

fn parse_cursor(text: &str) -> Result<v1::ReplayCursor> {
    let invalid = || Problem::invalid("cursor must be the 'next' of an answer");
    let range = |text: &str| {
        let (partition, (start, end)) =
            text.split_once(':').and_then(|(partition, rest)| Some((partition, rest.split_once('-')?)))?;
        Some(v1::ReplayRange { partition: partition.parse().ok()?, start: start.parse().ok()?, end: end.parse().ok()? })
    };
    let mut parts = text.splitn(3, '@');
    let ranges = parts.next().unwrap_or_default().split(',').map(range).collect::<Option<_>>().ok_or_else(invalid)?;
    let mut next_time = || parts.next().map(str::parse).transpose().map_err(|_| invalid());
    Ok(v1::ReplayCursor { ranges, from_ms: next_time()?, until_ms: next_time()? })
}
