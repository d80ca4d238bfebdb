//! The audit: who changed something and how that ended, or who was refused, as records of a topic.
//!
//! Owns: the records, which are JSON, and their queue. `guard` keeps clients from changing them.
//!
//! Never: delays a client, or lets one event hold back the others. Events that come faster than they may be stored, or that
//! the topic refuses for their size, are counted, and the next record has their number.

mod guard;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use highwater_metadata::Access;
use highwater_runtime::admission::{BytePermit, Holder};
use highwater_types::{ErrorCode, ResourceKind};
use serde::Serialize;
use tokio::sync::mpsc;

use crate::login::{Login, looks_like_token};
use crate::permissions::is_change;
use crate::{ApiError, Budget, Result, Service, shorten};

/// The longest text in a field. Clients choose the texts, also those without any permission.
const FIELD_BYTES_MAX: usize = 4_096;

/// Takes events. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct Audit(Option<Arc<Sender>>);

#[derive(Debug)]
struct Sender {
    events: mpsc::Sender<(Event, BytePermit)>,
    skipped: AtomicU64,
    topic: String,
}

/// The events that are not stored yet.
#[derive(Debug)]
pub struct AuditTrail {
    events: mpsc::Receiver<(Event, BytePermit)>,
    sender: Arc<Sender>,
}

#[derive(Debug, Serialize)]
struct Event {
    time_ms: i64,
    user: String,
    address: String,
    operation: &'static str,
    resource: String,
    /// What changes, if that is more than the resource.
    #[serde(skip_serializing_if = "String::is_empty")]
    about: String,
    #[serde(rename = "allowed")]
    is_allowed: bool,
    /// The name of the operation of the service.
    action: &'static str,
    outcome: Outcome,
    /// The code of the error with which an allowed operation ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'static str>,
    /// The number of events before this one that are not recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    skipped: Option<u64>,
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Ok,
    /// The client may not do it.
    Denied,
    /// It was allowed, and ended with an error.
    Failed,
    /// It may have taken effect: the node could not tell, or the client left before the end.
    Unknown,
}

impl Audit {
    /// Creates the audit that a topic records, and the events to store.
    pub fn new(topic: String, waiting_max: usize) -> (Self, AuditTrail) {
        let (events, receiver) = mpsc::channel(waiting_max);
        let sender = Arc::new(Sender { events, skipped: AtomicU64::new(0), topic });
        (Self(Some(Arc::clone(&sender))), AuditTrail { events: receiver, sender })
    }

    /// Returns the name of its topic, unless the audit is off.
    pub fn topic(&self) -> Option<&str> {
        self.0.as_ref().map(|sender| sender.topic.as_str())
    }
}

/// The record of one event.
#[derive(Debug)]
pub struct AuditEntry {
    pub user: String,
    pub json: String,
    /// The number of events that it tells of: its own, and the skipped ones before it.
    events: u64,
    _place: BytePermit,
}

impl AuditTrail {
    pub fn topic(&self) -> &str {
        &self.sender.topic
    }

    pub async fn next(&mut self) -> Option<AuditEntry> {
        loop {
            let (mut event, place) = self.events.recv().await?;
            let skipped = self.sender.skipped.swap(0, Ordering::Relaxed);
            event.skipped = (skipped > 0).then_some(skipped);
            if let Ok(json) = serde_json::to_string(&event) {
                return Some(AuditEntry { user: event.user, json, events: 1 + skipped, _place: place });
            }
        }
    }

    /// Has the next record count the events of one that cannot be stored.
    pub fn skip(&self, entry: AuditEntry) {
        self.sender.skipped.fetch_add(entry.events, Ordering::Relaxed);
    }
}

/// The permission for one operation. The audit records a change when it ends, and as unknown if it is dropped before.
#[derive(Debug)]
#[must_use = "the audit needs the outcome"]
pub struct Grant<'a> {
    service: &'a Service,
    /// One event for each thing that the operation changes; empty without an audit.
    changes: Vec<Event>,
}

impl Grant<'_> {
    /// Ends the operation with its result, and returns that for the client.
    pub fn end<T>(mut self, result: Result<T>) -> Result<T> {
        self.note(result.as_ref().err());
        result.map_err(|error| self.service.located(error))
    }

    fn note(&mut self, error: Option<&ApiError>) {
        for change in &mut self.changes {
            change.error = error.map(|error| error.code.name());
            change.outcome = match error {
                None => Outcome::Ok,
                Some(error) if error.code == ErrorCode::OutcomeUnknown => Outcome::Unknown,
                Some(_) => Outcome::Failed,
            };
        }
    }
}

impl Drop for Grant<'_> {
    fn drop(&mut self) {
        self.changes.drain(..).for_each(|change| self.service.send_to_audit(change));
    }
}

impl Service {
    /// Returns the grant for an operation that is allowed. The audit records every change that is not about records.
    pub fn grant(&self, action: &'static str, needs: &[Access<'_>], about: &dyn Fn() -> String) -> Grant<'_> {
        let changes = needs.iter().filter(|access| is_change(action, access));
        let changes = changes.filter_map(|access| self.event_of(action, access, about, Outcome::Unknown));
        Grant { service: self, changes: changes.collect() }
    }

    /// Records something that the client may not do.
    pub fn audit_refusal(&self, action: &'static str, access: &Access<'_>, about: &dyn Fn() -> String) {
        self.event_of(action, access, about, Outcome::Denied).into_iter().for_each(|event| self.send_to_audit(event));
    }

    /// Records a login that failed.
    pub(crate) fn audit_failed_login(&self, user: &str) {
        if let Some(event) = self.event("login", Outcome::Denied) {
            // `curl -u TOKEN:` sends a valid token as the name.
            let is_token = looks_like_token(user) && self.router.image().user(user).is_none();
            let user = if is_token { "(a token)" } else { user };
            self.send_to_audit(Event { resource: format!("user:{user}"), ..event });
        }
    }

    /// Queues an event within the share of the client's user, or of its address if it has none.
    fn send_to_audit(&self, mut event: Event) {
        let Some(sender) = &self.audit.0 else { return };
        for text in [&mut event.user, &mut event.resource, &mut event.about] {
            shorten(text, FIELD_BYTES_MAX);
        }
        let holder = self.holder().cloned().or_else(|| self.address().map(Holder::at));
        let place = self.budgets.share(Budget::AuditEvents, holder.as_ref()).try_acquire(1);
        if place.is_none_or(|place| sender.events.try_send((event, place)).is_err()) {
            sender.skipped.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn event_of(
        &self,
        action: &'static str,
        access: &Access<'_>,
        about: &dyn Fn() -> String,
        outcome: Outcome,
    ) -> Option<Event> {
        let event = self.event(action, outcome)?;
        let resource = match access.resource {
            ResourceKind::Cluster => access.resource.to_string(),
            kind => format!("{kind}:{}", access.name),
        };
        Some(Event { operation: access.operation.name(), resource, about: about(), ..event })
    }

    /// Returns an event of this client without a resource, unless there is nothing to record.
    fn event(&self, action: &'static str, outcome: Outcome) -> Option<Event> {
        self.audit.0.as_ref()?;
        let user = match self.login() {
            // The node that the client reached has recorded it.
            Login::Node => return None,
            Login::Local => "(local socket)",
            login => login.name().unwrap_or_default(),
        };
        Some(Event {
            time_ms: self.clock.now().as_ms(),
            user: user.to_owned(),
            address: self.address().map(|address| address.to_canonical().to_string()).unwrap_or_default(),
            operation: action,
            resource: String::new(),
            about: String::new(),
            is_allowed: outcome != Outcome::Denied,
            action,
            outcome,
            error: None,
            skipped: None,
        })
    }
}
