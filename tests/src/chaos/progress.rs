//! Records the progress of clients while it is required.
//!
//! Never: judges; the invariant `clients_make_progress` does.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::history::{Kind, Recorder};

/// The shortest time between two events of one client, which keeps the history of a long run small.
const NOTE_EVERY_US: u64 = 100_000;

/// The progress of all clients. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    history: Recorder,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// The clients that work during the whole run.
    regular: Vec<String>,
    clients: BTreeMap<String, Client>,
    is_watched: bool,
}

/// The times of a client, in microseconds of the history.
#[derive(Debug, Default)]
struct Client {
    last_us: u64,
    noted_us: u64,
    /// The longest standstill since progress is required; `None` while it is not.
    longest_us: Option<u64>,
}

/// A client that has to make progress in each partition of a topic.
#[derive(Clone, Debug)]
pub(super) struct ByPartition {
    progress: Progress,
    names: Vec<String>,
}

impl ByPartition {
    /// Records progress in one partition.
    pub(super) fn made(&self, partition: u32) {
        if let Some(name) = self.names.get(partition as usize) {
            self.progress.made(name);
        }
    }
}

impl Progress {
    pub(super) fn new(history: Recorder) -> Self {
        Self { history, state: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a client that works during the whole run.
    pub(super) fn add(&self, name: &str) {
        let mut state = self.state();
        state.regular.push(name.to_owned());
        state.clients.entry(name.to_owned()).or_default();
    }

    /// Adds a client that works on several partitions during the whole run.
    pub(super) fn add_by_partition(&self, name: &str, partitions: u32) -> ByPartition {
        let names: Vec<String> = (0..partitions).map(|partition| format!("{name}, partition {partition}")).collect();
        names.iter().for_each(|name| self.add(name));
        ByPartition { progress: self.clone(), names }
    }

    /// Returns the clients that work during the whole run.
    pub(super) fn regular(&self) -> Vec<String> {
        self.state().regular.clone()
    }

    /// Tells whether progress is required, or is about to be. Clients do not disturb each other on purpose meanwhile.
    pub(super) fn set_watched(&self, is_watched: bool) {
        self.state().is_watched = is_watched;
    }

    /// See [`Progress::set_watched`].
    pub(super) fn is_watched(&self) -> bool {
        self.state().is_watched
    }

    /// Records that a client did what it is there for.
    pub(super) fn made(&self, name: &str) {
        let mut state = self.state();
        let Some(client) = state.clients.get_mut(name) else { return };
        let now_us = self.history.now_us();
        let before_us = std::mem::replace(&mut client.last_us, now_us);
        let Some(longest_us) = &mut client.longest_us else { return };
        *longest_us = (*longest_us).max(now_us - before_us);
        if now_us - client.noted_us >= NOTE_EVERY_US {
            client.noted_us = now_us;
            self.history.note(Kind::Progress { client: name.to_owned() });
        }
    }

    /// Requires progress of these clients from now on.
    pub(super) fn require(&self, names: &[String]) {
        let mut state = self.state();
        let last_us = self.history.now_us();
        let fresh = |name: &String| (name.clone(), Client { last_us, noted_us: 0, longest_us: Some(0) });
        state.clients.extend(names.iter().map(fresh));
        self.history.note(Kind::ProgressRequired { clients: names.to_vec() });
    }

    /// Ends the requirement, and returns the longest standstill of each client.
    pub(super) fn excuse(&self, names: &[String]) -> Vec<(Duration, String)> {
        let mut state = self.state();
        let now_us = self.history.now_us();
        self.history.note(Kind::ProgressExcused { clients: names.to_vec() });
        let longest = |name: &String| {
            let client = state.clients.get_mut(name)?;
            Some((Duration::from_micros(client.longest_us.take()?.max(now_us - client.last_us)), name.clone()))
        };
        names.iter().filter_map(longest).collect()
    }

    /// Waits until each of these clients has made progress again, or the time is up.
    pub(super) async fn until_all_advance(&self, names: &[String], timeout: Duration) {
        let (since_us, deadline) = (self.history.now_us(), Instant::now() + timeout);
        let has_advanced = |name: &String| self.state().clients.get(name).is_some_and(|it| it.last_us > since_us);
        while !names.iter().all(has_advanced) && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}
