//! The history of a dead-lettered message, in the headers in which RabbitMQ's clients expect it.

use highwater_types::Timestamp;

use super::Message;
use crate::table::{NAME_BYTES_MAX, Table, Value};

/// The header with one entry for each queue and reason, the most recent first.
const HISTORY: &str = "x-death";

/// The reason why a queue gave up a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeathReason {
    /// A consumer rejected it without requeueing.
    Rejected,
    /// Its time to live ended.
    Expired,
    /// The queue was full.
    MaxLength,
    /// It was delivered too often.
    DeliveryLimit,
}

impl DeathReason {
    /// Returns the name that the headers use.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Rejected => "rejected",
            Self::Expired => "expired",
            Self::MaxLength => "maxlen",
            Self::DeliveryLimit => "delivery_limit",
        }
    }
}

/// The latest death of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Death<'a> {
    pub queue: &'a str,
    pub reason: DeathReason,
    /// How often it has died there for this reason.
    pub count: u32,
}

impl Message {
    /// Returns the latest death of a message that the cluster has dead-lettered.
    pub fn last_death(&self) -> Option<Death<'_>> {
        use DeathReason::{DeliveryLimit, Expired, MaxLength, Rejected};
        let death = self.deaths().next()?;
        let reason =
            [Rejected, Expired, MaxLength, DeliveryLimit].into_iter().find(|it| has(death, "reason", it.as_str()))?;
        let count = death.get("count").and_then(Value::as_i64).and_then(|count| count.try_into().ok()).unwrap_or(1);
        Some(Death { queue: death.get("queue")?.as_str()?, reason, count })
    }

    /// Returns whether the cluster has ever dead-lettered the message from this queue.
    pub fn has_died_in(&self, queue: &str) -> bool {
        self.deaths().any(|death| has(death, "queue", queue))
    }

    /// Returns the message with the exchange and the routing key that it had before its latest death. It keeps its history.
    #[must_use]
    pub fn revived(&self) -> Self {
        let mut message = self.clone();
        if let Some(death) = self.deaths().next() {
            let key = if let Some(Value::Array(keys)) = death.get("routing-keys") { keys.first() } else { None };
            let name = |value: Option<&Value>| value?.as_str().filter(|it| it.len() <= NAME_BYTES_MAX).map(Into::into);
            message.exchange = name(death.get("exchange")).unwrap_or(message.exchange);
            message.routing_key = name(key).unwrap_or(message.routing_key);
        }
        message
    }

    /// Returns the message that `queue` publishes to its dead-letter exchange in place of this one.
    ///
    /// A `routing_key` replaces all keys of the message, including those in the header `CC`.
    #[must_use]
    pub fn dead_lettered(
        &self,
        queue: &str,
        reason: DeathReason,
        exchange: &str,
        routing_key: Option<&str>,
        now: Timestamp,
    ) -> Self {
        let mut history: Vec<Table> = self.deaths().cloned().collect();
        let occasions: &[&str] = if history.is_empty() { &["first", "last"] } else { &["last"] };
        let earlier =
            history.iter().position(|death| has(death, "queue", queue) && has(death, "reason", reason.as_str()));
        let mut death = earlier.map_or_else(|| self.new_death(queue, reason, now), |index| history.remove(index));
        let count = death.get("count").and_then(Value::as_i64).unwrap_or(0);
        death.insert("count", Value::I64(count.saturating_add(1)));
        history.insert(0, death);

        let mut dead = self.clone();
        dead.exchange = exchange.into();
        // Otherwise the message would expire again in the next queue.
        dead.properties.expiration = None;
        dead.properties.is_dead_lettered = true;
        let headers = dead.properties.headers.get_or_insert_default();
        headers.insert(HISTORY, Value::Array(history.into_iter().map(Value::Table).collect()));
        for occasion in occasions {
            for (name, value) in [("exchange", &*self.exchange), ("queue", queue), ("reason", reason.as_str())] {
                headers.insert(&format!("x-{occasion}-death-{name}"), value.into());
            }
        }
        if let Some(routing_key) = routing_key {
            dead.routing_key = routing_key.into();
            headers.remove("CC");
            headers.remove("BCC");
        }
        dead
    }

    /// Returns whether this dead-lettered message has died in `queue` before, and no consumer has rejected it since.
    /// It would go round for ever if it entered that queue again.
    pub fn would_cycle(&self, queue: &str) -> bool {
        self.deaths()
            .take_while(|death| !has(death, "reason", DeathReason::Rejected.as_str()))
            .any(|death| has(death, "queue", queue))
    }

    fn deaths(&self) -> impl Iterator<Item = &Table> {
        self.array_header(HISTORY).iter().filter_map(|death| match death {
            Value::Table(death) if self.properties.is_dead_lettered => Some(death),
            _ => None,
        })
    }

    fn array_header(&self, name: &str) -> &[Value] {
        match self.properties.headers.as_ref().and_then(|headers| headers.get(name)) {
            Some(Value::Array(values)) => values,
            _ => &[],
        }
    }

    fn new_death(&self, queue: &str, reason: DeathReason, now: Timestamp) -> Table {
        let mut keys = vec![Value::from(&*self.routing_key)];
        keys.extend(self.array_header("CC").iter().filter_map(Value::as_str).map(Value::from));
        let mut death = Table::from([
            ("count", Value::I64(0)),
            ("reason", reason.as_str().into()),
            ("queue", queue.into()),
            ("time", Value::Timestamp(u64::try_from(now.as_ms() / 1_000).unwrap_or(0))),
            ("exchange", Value::from(&*self.exchange)),
            ("routing-keys", Value::Array(keys)),
        ]);
        if let Some(expiration) = &self.properties.expiration {
            death.insert("original-expiration", Value::Text(expiration.clone()));
        }
        death
    }
}

fn has(death: &Table, name: &str, text: &str) -> bool {
    death.get(name).and_then(Value::as_str) == Some(text)
}
