//! The state of a message in a queue group, as text and as JSON, for `queue peek`, `dlq` and `message where`.
//!
//! The names of the JSON keys are a contract.

use highwater_client::{DeathCause, MessageState, MessageStatus, QueueAttempt};
use highwater_types::queue::settings::LEASE_MS_MAX;
use serde::Serialize;

use crate::names::Names;
use crate::output::row;
use crate::text::{ms, rounded_duration, time};

/// The causes of death, with the names that `dlq --where cause=` accepts.
pub(crate) static CAUSES: Names<DeathCause> = Names(&[
    (DeathCause::Attempts, "attempts", "It failed too often"),
    (DeathCause::Rejected, "rejected", "A worker rejected it"),
    (DeathCause::Expired, "expired", "Its time to live expired"),
]);

row! {
    /// A failed attempt.
    pub(crate) struct AttemptRow(attempt: &QueueAttempt) {
        pub(crate) number: u32 = attempt.number,
        pub(crate) worker: String = attempt.worker.clone(),
        /// The start of the attempt.
        pub(crate) at: String = time(attempt.at),
        pub(crate) duration_ms: u64 = ms(attempt.duration),
        pub(crate) reason: String = attempt.reason.clone(),
    }
}

#[cfg(test)]
impl AttemptRow {
    /// Returns an attempt for tests.
    pub(crate) fn example(number: u32, duration_ms: u64, reason: &str) -> Self {
        let (worker, at) = ("w-1".to_owned(), "2026-01-31T08:00:00.000Z".to_owned());
        Self { number, worker, at, duration_ms, reason: reason.to_owned() }
    }
}

/// The state of a message; fields that do not apply to the state are `null`.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct StatusRow {
    pub(crate) state: &'static str,
    /// The number of failed attempts that count towards the limit.
    pub(crate) failed_attempts: u32,
    pub(crate) worker: Option<String>,
    pub(crate) held_ms: Option<u64>,
    pub(crate) left_ms: Option<u64>,
    pub(crate) deliver_at: Option<String>,
    pub(crate) cause: Option<&'static str>,
    pub(crate) dead_at: Option<String>,
    /// Only for a message that waits in a dead-letter queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) died_in: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replaced_by: Option<u64>,
    pub(crate) attempts: Vec<AttemptRow>,
}

impl StatusRow {
    pub(crate) fn new(status: &MessageStatus) -> Self {
        let mut row = Self {
            failed_attempts: status.attempts,
            died_in: status.died_in.clone(),
            replaced_by: status.replaced_by.map(highwater_client::Offset::get),
            attempts: status.journal.iter().map(AttemptRow::new).collect(),
            ..Self::default()
        };
        row.state = match &status.state {
            MessageState::Done => "done",
            MessageState::Dropped => "dropped",
            MessageState::Cancelled => "cancelled",
            MessageState::Expired => "expired",
            MessageState::Trimmed => "trimmed",
            MessageState::Skipped => "skipped",
            MessageState::Forgotten => "forgotten",
            MessageState::Dead(death) => {
                row.cause = Some(CAUSES.name(death.cause));
                row.dead_at = Some(time(death.at));
                "dead"
            }
            MessageState::Unseen => "unseen",
            MessageState::Ready => "ready",
            MessageState::WaitsForKey => "waits-for-key",
            MessageState::Delayed { until } => {
                row.deliver_at = Some(time(*until));
                "delayed"
            }
            MessageState::Resting { left } => {
                row.left_ms = Some(ms(*left));
                "resting"
            }
            MessageState::Leased { worker, held, left } => {
                (row.worker, row.held_ms, row.left_ms) = (Some(worker.clone()), Some(ms(*held)), Some(ms(*left)));
                "leased"
            }
            MessageState::Settling => "settling",
            _ => "unknown",
        };
        row
    }

    /// Returns the details of the state.
    pub(crate) fn detail(&self) -> String {
        let text = |text: &Option<String>| text.clone().unwrap_or_else(|| "?".to_owned());
        let left = rounded_duration(self.left_ms.unwrap_or_default());
        if let Some(offset) = self.replaced_by {
            return format!("replaced by offset {offset}");
        }
        match self.state {
            "leased" => {
                let held = rounded_duration(self.held_ms.unwrap_or_default());
                // That is how the server reports a message which a consumer keeps without a limit.
                let left = if self.left_ms == Some(LEASE_MS_MAX) { String::new() } else { format!(", {left} left") };
                format!("with {} for {held}{left}", text(&self.worker))
            }
            "resting" => format!("retried in {left}"),
            "delayed" => format!("until {}", text(&self.deliver_at)),
            "dead" => {
                let place = self.died_in.as_ref().map(|queue| format!(" in {queue}")).unwrap_or_default();
                format!("{}{place}, since {}", self.cause.unwrap_or("unknown"), text(&self.dead_at))
            }
            "dropped" => "dead, and then dropped or moved to another queue".to_owned(),
            "trimmed" => "deleted from the topic before it was finished".to_owned(),
            "skipped" => "not for this queue group".to_owned(),
            "forgotten" => "finished too long ago to say how".to_owned(),
            _ => "-".to_owned(),
        }
    }

    /// Returns the reason why the last attempt failed.
    pub(crate) fn last_reason(&self) -> Option<&str> {
        self.attempts.last().map(|attempt| attempt.reason.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(state: &'static str) -> StatusRow {
        StatusRow {
            state,
            worker: Some("w-1".to_owned()),
            held_ms: Some(5_000),
            left_ms: Some(90_000),
            deliver_at: Some("2026-01-31T08:00:00.000Z".to_owned()),
            cause: Some("rejected"),
            dead_at: Some("2026-01-31T09:00:00.000Z".to_owned()),
            ..StatusRow::default()
        }
    }

    #[test]
    fn each_state_says_what_belongs_to_it() {
        for (state, detail) in [
            ("leased", "with w-1 for 5s, 1m 30s left"),
            ("resting", "retried in 1m 30s"),
            ("delayed", "until 2026-01-31T08:00:00.000Z"),
            ("dead", "rejected, since 2026-01-31T09:00:00.000Z"),
            ("ready", "-"),
        ] {
            assert_eq!(row(state).detail(), detail);
        }
        assert_eq!(StatusRow { left_ms: Some(LEASE_MS_MAX), ..row("leased") }.detail(), "with w-1 for 5s");
    }

    #[test]
    fn the_names_of_the_keys_are_a_contract() {
        let row = StatusRow { attempts: vec![AttemptRow::example(1, 12, "no paper")], ..row("dead") };
        let json = serde_json::to_string(&row).unwrap();
        let expected = concat!(
            r#"{"state":"dead","failed_attempts":0,"worker":"w-1","held_ms":5000,"left_ms":90000,"#,
            r#""deliver_at":"2026-01-31T08:00:00.000Z","cause":"rejected","dead_at":"2026-01-31T09:00:00.000Z","#,
            r#""attempts":[{"number":1,"worker":"w-1","at":"2026-01-31T08:00:00.000Z","duration_ms":12,"#,
            r#""reason":"no paper"}]}"#
        );
        assert_eq!(json, expected);
        assert_eq!(row.last_reason(), Some("no paper"));
    }
}
