//! Events that a client reports: the servers it waits for, and the leaders it reaches only through another node.
//!
//! Owns: the listener, and the memory of what was reported, so that nothing is repeated over and over.
//!
//! Invariant: an operation that makes no progress is reported within two seconds, and then not again until it has
//! worked for a while.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::clock::{self, Instant};
use crate::error::Failure;

/// The time that an operation may take before the client reports that it is waiting.
pub(crate) const REPORT_AFTER: Duration = Duration::from_millis(1_200);
const _: () = assert!(REPORT_AFTER.as_millis() < 2_000, "delays are reported within two seconds");
/// A problem that has not occurred for this long is reported again when it returns.
const REPORT_AGAIN_AFTER: Duration = Duration::from_secs(60);
/// With this many remembered problems, all are forgotten.
const REPORTED_MAX: usize = 1_024;

/// A problem that explains why a client is slow. Its text is for people.
///
/// Delivered to the function set with [`ClientBuilder::on_event`](crate::ClientBuilder::on_event), and logged through
/// `tracing`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientEvent {
    /// An operation has made no progress for more than a second; the client keeps retrying.
    #[non_exhaustive]
    Waiting {
        /// The thing that the client waits for, such as "partition 3 of topic orders".
        what: String,
        /// The server that the client sends the request to, as `HOST:PORT`.
        server: Arc<str>,
        /// The node that named `server` as the leader; `None` if the address comes from the program.
        named_by: Option<Arc<str>>,
        /// The reason for the delay.
        reason: String,
    },
    /// The client cannot reach a leader, but another node can. That node forwards requests to the leader until the
    /// client reaches the leader itself.
    #[non_exhaustive]
    PassedOn {
        /// The thing that the leader leads, such as a partition.
        what: String,
        /// The leader, as `HOST:PORT`.
        leader: Arc<str>,
        /// The node that named the leader and forwards requests to it.
        through: Arc<str>,
        /// The reason why the client cannot reach the leader.
        reason: String,
    },
}

impl fmt::Display for ClientEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Waiting { what, server, named_by: None, reason } => {
                write!(f, "waiting for {what}: {server}: {reason}")
            }
            Self::Waiting { what, server, named_by: Some(named_by), reason } => {
                write!(f, "waiting for {what}: {server}, which {named_by} names as its leader: {reason}")
            }
            Self::PassedOn { what, leader, through, reason } => write!(
                f,
                "{leader}, which {through} names as the leader of {what}, cannot be reached from here ({reason}); \
                 {through} forwards the requests to it"
            ),
        }
    }
}

/// The kind of a problem. Operations with the same kind of problem report it once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ProblemKind {
    NoAnswer,
    NoConnection,
    Refused(i32),
    NoLeader,
    Forwarded,
}

/// A function of the program that the client calls with a value.
#[derive(Clone)]
pub(crate) struct Callback<T>(pub(crate) Arc<dyn Fn(&T) + Send + Sync>);

impl<T> fmt::Debug for Callback<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Callback")
    }
}

/// Reports events. Cheap to clone; clones share the listener and the memory of reported problems.
#[derive(Clone, Debug, Default)]
pub(crate) struct Events {
    listener: Option<Callback<ClientEvent>>,
    /// The time of the latest occurrence of each problem.
    reported: Arc<Mutex<HashMap<(String, ProblemKind), Instant>>>,
}

/// The thing that an operation waits for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Subject {
    /// The thing that related subjects have in common, such as a topic or a consumer group. A problem is reported once
    /// per scope.
    pub(crate) scope: String,
    /// The name of the thing itself, for people.
    pub(crate) name: String,
}

impl Subject {
    pub(crate) fn partition(topic: &impl fmt::Display, partition: impl fmt::Display) -> Self {
        Self { scope: format!("topic {topic}"), name: format!("partition {partition} of topic {topic}") }
    }

    /// Creates a subject that is alone in its scope.
    pub(crate) fn whole(name: impl Into<String>) -> Self {
        let name = name.into();
        Self { scope: name.clone(), name }
    }
}

impl Events {
    pub(crate) fn new(listener: Option<Callback<ClientEvent>>) -> Self {
        Self { listener, reported: Arc::default() }
    }

    /// Reports a failed attempt of an operation that has made no progress for a while.
    pub(crate) fn failed(&self, subject: &Subject, server: &Arc<str>, named_by: Option<&Arc<str>>, failure: &Failure) {
        let kind = match failure {
            Failure::Server(error) => ProblemKind::Refused(error.code.number()),
            Failure::Unsent(_) | Failure::Broken(_) | Failure::Rejected(_) => ProblemKind::NoConnection,
        };
        self.waiting(subject, kind, server, named_by, failure.reason());
    }

    /// Reports that a server has not answered yet.
    pub(crate) fn unanswered(&self, subject: &Subject, server: &Arc<str>, named_by: Option<&Arc<str>>) {
        self.waiting(subject, ProblemKind::NoAnswer, server, named_by, "no answer yet".to_owned());
    }

    /// Reports that the subject has no leader.
    pub(crate) fn leaderless(&self, subject: &Subject, server: &Arc<str>) {
        let reason = "it has no leader: a majority of its replicas must be running".to_owned();
        self.waiting(subject, ProblemKind::NoLeader, server, None, reason);
    }

    fn waiting(
        &self,
        subject: &Subject,
        kind: ProblemKind,
        server: &Arc<str>,
        named_by: Option<&Arc<str>>,
        reason: String,
    ) {
        let (what, server, named_by) = (subject.name.clone(), Arc::clone(server), named_by.cloned());
        self.report(&subject.scope, kind, || ClientEvent::Waiting { what, server, named_by, reason });
    }

    /// Reports that another node forwards requests to a leader.
    pub(crate) fn forwarded(&self, subject: &Subject, leader: &Arc<str>, through: &Arc<str>, reason: &str) {
        // Reported once for the whole client: the first unreachable leader explains the others.
        self.report("", ProblemKind::Forwarded, || ClientEvent::PassedOn {
            what: subject.name.clone(),
            leader: Arc::clone(leader),
            through: Arc::clone(through),
            reason: reason.to_owned(),
        });
    }

    fn report(&self, scope: &str, kind: ProblemKind, event: impl FnOnce() -> ClientEvent) {
        let now = clock::now();
        {
            let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
            if reported.len() >= REPORTED_MAX {
                reported.clear();
            }
            let before = reported.insert((scope.to_owned(), kind), now);
            if before.is_some_and(|before| now.duration_since(before) < REPORT_AGAIN_AFTER) {
                return;
            }
        }
        let event = event();
        tracing::warn!("{event}");
        if let Some(listener) = &self.listener {
            listener.0(&event);
        }
    }

    /// Returns a reporter for a request to a server that has not finished at `due`.
    pub(crate) fn delay_reporter(
        &self,
        subject: Subject,
        server: &Arc<str>,
        named_by: Option<Arc<str>>,
        due: Instant,
    ) -> DelayReporter {
        DelayReporter { events: self.clone(), subject, server: Arc::clone(server), named_by, due }
    }
}

/// Reports a late answer.
#[derive(Debug)]
#[must_use = "it reports nothing until `observe` is called"]
pub(crate) struct DelayReporter {
    events: Events,
    subject: Subject,
    server: Arc<str>,
    named_by: Option<Arc<str>>,
    due: Instant,
}

impl DelayReporter {
    /// Moves the report later by `wait`, for requests that ask the server itself to wait.
    pub(crate) fn later_by(self, wait: Duration) -> Self {
        Self { due: self.due + wait, ..self }
    }

    /// Runs `work` to its end, and reports it if it takes too long.
    pub(crate) async fn observe<T>(self, work: impl Future<Output = T>) -> T {
        tokio::pin!(work);
        if let Ok(done) = tokio::time::timeout_at(self.due, &mut work).await {
            return done;
        }
        self.events.unanswered(&self.subject, &self.server, self.named_by.as_ref());
        work.await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorded_events() -> (Events, Arc<Mutex<Vec<String>>>) {
        let recorded: Arc<Mutex<Vec<String>>> = Arc::default();
        let listener = Arc::clone(&recorded);
        let callback = Callback(Arc::new(move |event: &ClientEvent| listener.lock().unwrap().push(event.to_string())));
        (Events::new(Some(callback)), recorded)
    }

    #[tokio::test(start_paused = true)]
    async fn a_problem_is_reported_once_and_again_when_it_comes_back() {
        let (events, recorded) = recorded_events();
        let (server, named_by): (Arc<str>, Arc<str>) = ("node-2:7400".into(), "localhost:7400".into());
        let failure = Failure::unsent(&server, "no such name");
        let fail = |partition| events.failed(&Subject::partition(&"t", partition), &server, Some(&named_by), &failure);
        (0..3).for_each(fail);
        let text =
            "waiting for partition 0 of topic t: node-2:7400, which localhost:7400 names as its leader: no such name";
        assert_eq!(*recorded.lock().unwrap(), [text]);
        for _ in 0..10 {
            tokio::time::advance(REPORT_AGAIN_AFTER / 2).await;
            fail(0);
        }
        assert_eq!(recorded.lock().unwrap().len(), 1, "the problem was there all the time");
        tokio::time::advance(REPORT_AGAIN_AFTER).await;
        fail(0);
        assert_eq!(recorded.lock().unwrap().len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn late_work_continues_and_is_reported() {
        let (events, recorded) = recorded_events();
        let due = clock::now() + REPORT_AFTER;
        let reporter = || events.delay_reporter(Subject::whole("a connection"), &Arc::from("a:1"), None, due);
        assert_eq!(reporter().observe(async { 1 }).await, 1);
        assert!(recorded.lock().unwrap().is_empty());
        reporter().observe(tokio::time::sleep(3 * REPORT_AFTER)).await;
        assert_eq!(*recorded.lock().unwrap(), ["waiting for a connection: a:1: no answer yet"]);
    }
}
