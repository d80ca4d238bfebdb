//! The audit: who changed something and how that ended, or who was refused, as records of a topic.
//!
//! Owns: the records, which are JSON, and the task that stores them. `guard` keeps clients from changing them.
//!
//! Never: delays a client, or lets one event hold back the others. Events that come faster than they may be stored, or that
//! the topic refuses for their size, are counted, and the next record has their number.

mod guard;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_runtime::Backoff;
use highwater_runtime::admission::{BytePermit, Holder};
use highwater_types::{ErrorCode, ResourceKind, TopicName};
use serde::Serialize;
use tokio::sync::mpsc;

use super::login::{Login, looks_like_token};
use super::permissions::is_change;
use super::{ApiError, ProduceCall, Result, Service};
use crate::{Budget, shorten};

/// The pause after a record, which bounds their rate to 200 a second and node.
const PAUSE: Duration = Duration::from_millis(5);
const BACKOFF: Backoff = Backoff::from_millis(100, 5_000);
/// The longest text in a field. Clients choose the texts, also those without any permission.
const FIELD_BYTES_MAX: usize = 4_096;

/// Takes events. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Audit(Option<Arc<Sender>>);

#[derive(Debug)]
struct Sender {
    events: mpsc::Sender<(Event, BytePermit)>,
    skipped: AtomicU64,
    topic: String,
}

/// The events that are not stored yet.
#[derive(Debug)]
pub(crate) struct AuditTrail {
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
    pub(crate) fn new(topic: String, waiting_max: usize) -> (Self, AuditTrail) {
        let (events, receiver) = mpsc::channel(waiting_max);
        let sender = Arc::new(Sender { events, skipped: AtomicU64::new(0), topic });
        (Self(Some(Arc::clone(&sender))), AuditTrail { events: receiver, sender })
    }

    /// Returns the name of its topic, unless the audit is off.
    pub(crate) fn topic(&self) -> Option<&str> {
        self.0.as_ref().map(|sender| sender.topic.as_str())
    }
}

/// The permission for one operation. The audit records a change when it ends, and as unknown if it is dropped before.
#[derive(Debug)]
#[must_use = "the audit needs the outcome"]
pub(crate) struct Grant<'a> {
    service: &'a Service,
    /// One event for each thing that the operation changes; empty without an audit.
    changes: Vec<Event>,
}

impl Grant<'_> {
    /// Ends the operation with its result, and returns that for the client.
    pub(crate) fn end<T>(mut self, result: Result<T>) -> Result<T> {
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
    pub(crate) fn grant(&self, action: &'static str, needs: &[Access<'_>], about: &dyn Fn() -> String) -> Grant<'_> {
        let changes = needs.iter().filter(|access| is_change(action, access));
        let changes = changes.filter_map(|access| self.event_of(action, access, about, Outcome::Unknown));
        Grant { service: self, changes: changes.collect() }
    }

    /// Records something that the client may not do.
    pub(crate) fn audit_refusal(&self, action: &'static str, access: &Access<'_>, about: &dyn Fn() -> String) {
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

    /// Stores the events until the node stops. The topic is created with the first one, with the defaults of topics.
    pub(crate) async fn keep_audit(self, trail: AuditTrail) {
        // Also ends a write that waits for a leader, which would keep the logs open after the node has stopped.
        tokio::select! {
            () = self.shutdown.requested() => {}
            () = self.store_all(trail) => {}
        }
    }

    async fn store_all(&self, trail: AuditTrail) {
        let AuditTrail { mut events, sender } = trail;
        'events: while let Some((mut event, _place)) = events.recv().await {
            event.skipped = Some(sender.skipped.swap(0, Ordering::Relaxed)).filter(|skipped| *skipped > 0);
            let Ok(value) = serde_json::to_string(&event) else { continue };
            let mut backoff = BACKOFF;
            while let Err(error) = self.store(&sender.topic, &event, &value).await {
                self.note_audit_failure(&sender.topic, &error);
                if error.code == ErrorCode::BatchTooLarge {
                    sender.skipped.fetch_add(1 + event.skipped.unwrap_or(0), Ordering::Relaxed);
                    tokio::time::sleep(PAUSE).await;
                    continue 'events;
                }
                backoff.wait().await;
            }
            self.cluster_description.set_audit_failure(None);
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Reports a failure in the health of the cluster, and logs the first one of a series.
    fn note_audit_failure(&self, topic: &str, error: &ApiError) {
        if self.cluster_description.set_audit_failure(Some(error.message.clone())).is_none() {
            tracing::warn!(topic, %error, "cannot write the audit log; events beyond 1,000 are only counted");
        }
    }

    async fn store(&self, topic: &str, event: &Event, value: &str) -> Result<()> {
        if self.router.topic(&TopicName::new(topic)?).is_err() {
            let request = v1::CreateTopicRequest { name: topic.to_owned(), ..v1::CreateTopicRequest::default() };
            // Another node may have been faster.
            let _exists = self.create_topic(request).await;
        }
        let record = v1::Record {
            key: Some(event.user.clone().into()),
            value: Some(value.to_owned().into()),
            ..v1::Record::default()
        };
        let records = v1::PlainRecords { records: vec![record] };
        let payload = Some(v1::produce_request::Payload::Records(records));
        let request = v1::ProduceRequest { topic: topic.to_owned(), payload, ..v1::ProduceRequest::default() };
        let permit = self.budget(Budget::ProduceRequests).acquire(value.len()).await?;
        self.produce(ProduceCall { request, permit }).await.map(drop)
    }
}
