//! Watches requests: limits their time, backs off, counts them, and remembers what went wrong for the health of the cluster.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use crate::threads::now;
use crate::{Bucket, Result};

/// The wait for an answer, or for its next bytes, that is slow. An upload has a second more for each MiB.
const SLOW: Duration = Duration::from_secs(5);
/// A request fails when it has taken so many times as long as a slow one.
const TIMEOUT_FACTOR: u32 = 4;
/// The first and the longest pause before a request to an overloaded server is repeated, and the time after which it fails.
const BACKOFF_FIRST: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
const OVERLOAD_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for which a failed or slow request is reported, unless a later one of its kind does better.
const REQUEST_KEPT: Duration = Duration::from_mins(1);
/// The time for which damage is reported after it was last met.
const DAMAGE_KEPT: Duration = Duration::from_hours(1);
const DAMAGED_MAX: usize = 16;

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// A download.
    Get,
    /// An upload.
    Put,
    /// A list of keys.
    List,
    /// A deletion.
    Delete,
}

impl Operation {
    /// All of them, with their names.
    pub const ALL: [(Self, &'static str); 4] =
        [(Self::Get, "get"), (Self::Put, "put"), (Self::List, "list"), (Self::Delete, "delete")];
}

/// The requests of one kind so far. Immediate retries and further pages of a list are not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The requests that were begun.
    pub requests: u64,
    /// Those that failed.
    pub failures: u64,
    /// The bytes of objects that they transferred.
    pub bytes: u64,
}

#[derive(Default)]
pub(crate) struct Monitor(Mutex<Notes>);

#[derive(Default)]
struct Notes {
    counts: BTreeMap<Operation, Counts>,
    failed: BTreeMap<Operation, (Instant, String)>,
    slow: BTreeMap<Operation, (Instant, String)>,
    damaged: BTreeMap<String, (Instant, String)>,
    failing_work: BTreeMap<&'static str, String>,
    /// Whether the last upload got a version.
    is_versioned: bool,
}

/// Forgets old notes, and returns the texts of the others.
fn recent<K: Ord>(notes: &mut BTreeMap<K, (Instant, String)>, kept: Duration) -> Vec<String> {
    notes.retain(|_, (at, _)| at.elapsed() < kept);
    notes.values().map(|(_, text)| text.clone()).collect()
}

fn patience(bytes: usize) -> Duration {
    SLOW + Duration::from_secs(bytes as u64 >> 20)
}

impl Bucket {
    fn notes(&self) -> MutexGuard<'_, Notes> {
        // Each change is a single step.
        self.0.monitor.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Repeats an attempt with ever longer pauses while the server is overloaded. The immediate retries within each
    /// attempt have random pauses, which keep concurrent callers apart.
    pub(crate) async fn backing_off<T, F: Future<Output = Result<T>>>(&self, attempt: impl Fn() -> F) -> Result<T> {
        let (began, mut pause) = (now(), BACKOFF_FIRST);
        loop {
            match attempt().await {
                Err(error) if error.is_overload() && began.elapsed() < OVERLOAD_TIMEOUT => {}
                result => return result,
            }
            sleep(pause).await;
            pause = BACKOFF_MAX.min(2 * pause);
        }
    }

    /// Makes a request that sends so many bytes.
    pub(crate) async fn request<T>(
        &self,
        operation: Operation,
        bytes: usize,
        answer: BoxFuture<'_, object_store::Result<T>>,
    ) -> Result<T> {
        self.notes().counts.entry(operation).or_default().requests += 1;
        let (began, result) = (now(), self.wait(operation, bytes, answer).await);
        if !result.as_ref().is_err_and(|error| error.is_failure()) {
            let mut notes = self.notes();
            notes.failed.remove(&operation);
            notes.slow.retain(|slow, (at, _)| *slow != operation || *at >= began);
        }
        result
    }

    /// Waits for an answer, or for its next part.
    pub(crate) async fn wait<T>(
        &self,
        operation: Operation,
        bytes: usize,
        mut answer: impl Future<Output = object_store::Result<T>> + Unpin,
    ) -> Result<T> {
        let slow = patience(bytes);
        let mut outcome = timeout(slow, &mut answer).await;
        if outcome.is_err() {
            let text = format!("the bucket {self} is slow: a request has taken more than {} s", slow.as_secs());
            self.notes().slow.insert(operation, (now(), text));
            outcome = timeout(slow * (TIMEOUT_FACTOR - 1), answer).await;
        }
        let error = match outcome {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => self.explain(&error),
            Err(_) => {
                let seconds = (slow * TIMEOUT_FACTOR).as_secs();
                self.error(format!("did not answer within {seconds} s: check its server and the network"))
            }
        };
        if error.is_failure() {
            let mut notes = self.notes();
            notes.counts.entry(operation).or_default().failures += 1;
            notes.failed.insert(operation, (now(), error.to_string()));
        }
        Err(error)
    }

    pub(crate) fn count_bytes(&self, operation: Operation, bytes: usize) {
        self.notes().counts.entry(operation).or_default().bytes += bytes as u64;
    }

    /// Returns the requests of one kind so far.
    pub fn counts(&self, operation: Operation) -> Counts {
        self.notes().counts.get(&operation).copied().unwrap_or_default()
    }

    /// Reports a missing or damaged object, until it is deleted or has not been met for an hour.
    pub fn note_damage(&self, key: &str, text: String) {
        let damaged = &mut self.notes().damaged;
        if damaged.len() >= DAMAGED_MAX && !damaged.contains_key(key) {
            damaged.pop_last();
        }
        damaged.insert(key.to_owned(), (now(), text));
    }

    pub(crate) fn forget_damage(&self, is_deleted: impl Fn(&str) -> bool) {
        self.notes().damaged.retain(|key, _| !is_deleted(key));
    }

    /// Reports why some regular work fails, or with `None` that it does not.
    pub fn note_failure(&self, work: &'static str, text: Option<String>) {
        match text {
            Some(text) => self.notes().failing_work.insert(work, text),
            None => self.notes().failing_work.remove(work),
        };
    }

    /// Describes the work and the requests that fail. A reason that another text includes is left out.
    pub fn failures(&self) -> Vec<String> {
        let notes = &mut *self.notes();
        let mut all = recent(&mut notes.failed, REQUEST_KEPT);
        all.extend(notes.failing_work.values().cloned());
        all.sort_unstable();
        all.dedup();
        all.iter().filter(|text| !all.iter().any(|other| other != *text && other.contains(*text))).cloned().collect()
    }

    /// Describes the objects that were found missing or damaged.
    pub fn damage(&self) -> Vec<String> {
        recent(&mut self.notes().damaged, DAMAGE_KEPT)
    }

    /// Describes a recent request that was slow.
    pub fn slowness(&self) -> Option<String> {
        recent(&mut self.notes().slow, REQUEST_KEPT).pop()
    }

    pub(crate) fn note_versioning(&self, is_versioned: bool) {
        self.notes().is_versioned = is_versioned;
    }

    /// Says that deletions free no space, if the last upload has shown it and the operator has not taken care of it.
    pub fn versioning(&self) -> Option<String> {
        (self.notes().is_versioned && !self.0.versions_expire)
            .then(|| format!("the bucket {self} keeps versions of deleted objects, so retention frees no space there"))
    }

    /// Describes everything that is wrong.
    pub fn problems(&self) -> Vec<String> {
        self.failures().into_iter().chain(self.damage()).chain(self.slowness()).chain(self.versioning()).collect()
    }
}
