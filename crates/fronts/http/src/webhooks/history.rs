//! The last calls of each webhook that this node runs, in memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use highwater_notation::text;
use highwater_proto::v1;
use highwater_runtime::clock::Clock;
use tokio::time::Instant;

use super::lease;
use super::request::Call;

/// The calls that are kept for one webhook.
const CALLS_MAX: usize = 50;

type Calls = BTreeMap<String, VecDeque<v1::WebhookCall>>;

#[derive(Debug, Default)]
pub(super) struct History(Mutex<Calls>);

/// A call in progress. It enters the history when it is dropped, as cancelled unless it has ended.
pub(super) struct Entry<'a> {
    history: &'a History,
    name: &'a str,
    clock: &'a Clock,
    began: Instant,
    call: v1::WebhookCall,
    has_ended: bool,
}

impl History {
    pub(super) fn begin<'a>(&'a self, call: &Call<'a>, clock: &'a Clock) -> Entry<'a> {
        let begun = v1::WebhookCall {
            id: call.id.clone(),
            at_ms: clock.now().as_ms(),
            partition: call.message.map(|message| message.partition),
            offset: call.message.map(|message| message.record.offset),
            attempt: call.message.map(|message| message.attempt),
            ..Default::default()
        };
        Entry { history: self, name: &call.webhook.name, clock, began: clock.instant(), call: begun, has_ended: false }
    }

    /// Returns the calls of a webhook, the one that ended last first.
    pub(super) fn of(&self, name: &str) -> Vec<v1::WebhookCall> {
        self.calls().get(name).into_iter().flatten().cloned().collect()
    }

    /// Forgets the calls of all other webhooks.
    pub(super) fn retain(&self, is_kept: impl Fn(&str) -> bool) {
        self.calls().retain(|name, _| is_kept(name));
    }

    fn calls(&self) -> MutexGuard<'_, Calls> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entry<'_> {
    pub(super) fn end(mut self, status: Option<u16>, error: Option<String>) -> v1::WebhookCall {
        self.finish(status, error);
        self.call.clone()
    }

    fn finish(&mut self, status: Option<u16>, error: Option<String>) {
        self.call.duration_ms = text::ms(self.clock.instant().saturating_duration_since(self.began));
        (self.call.status, self.call.error, self.has_ended) = (status.map(u32::from), error, true);
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        if !self.has_ended {
            let reason = if self.call.offset.is_some() { lease::LOST } else { "the test call was cancelled" };
            self.finish(None, Some(reason.to_owned()));
        }
        let mut all = self.history.calls();
        let calls = all.entry(self.name.to_owned()).or_default();
        calls.truncate(CALLS_MAX - 1);
        calls.push_front(std::mem::take(&mut self.call));
    }
}
