//! The bucket of a cluster: a prefix on an S3 server, or a directory.
//!
//! Owns: requests with their timeouts and threads, credentials, the right to write (`owner`), and what health and metrics
//! say about the bucket (`monitor`).
//!
//! Never: knows what an object contains.
//!
//! Invariants:
//! - Every write and deletion follows a recent check that the bucket belongs to this cluster, and a write succeeds
//!   only if a check after it finds the same.
//! - No error contains a credential.

mod directory;
mod error;
mod location;
mod monitor;
mod objects;
mod owner;
mod s3;
mod store;
#[cfg(test)]
mod tests;
mod threads;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
pub use object_store;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use object_store::path::Path;
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;

use self::directory::Directory;
pub use self::error::BucketError;
pub use self::location::{Checksum, Location, S3Options, is_endpoint};
use self::monitor::Monitor;
pub use self::monitor::{Counts, Operation};
use self::owner::Ownership;
use self::store::{Server, Store};
use self::threads::Threads;
pub use self::threads::now;

type Result<T> = std::result::Result<T, BucketError>;

/// A call to the bucket. Dropping it ends the call, but a write may still take effect.
pub type Call<T> = BoxFuture<'static, Result<T>>;

/// The times that apply to everything in a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BucketOptions {
    /// The longest time that records and metadata wait for their upload, and positions for their snapshot.
    pub interval: Duration,
    /// The time for which the objects of a deleted topic are kept.
    pub grace: Duration,
    /// The longest time by which a stop is delayed for the uploads of what waits.
    pub stop_timeout: Duration,
}

impl BucketOptions {
    /// Returns the pause of a task that looks for work at least after each `usual` pause, and has to keep the interval.
    pub fn pause(&self, usual: Duration) -> Duration {
        if self.interval.is_zero() { usual } else { usual.min(self.interval) }
    }

    /// Returns whether something that has waited so long would exceed the interval during a further pause.
    pub fn is_due(&self, waited: Duration, pause: Duration) -> bool {
        waited.saturating_add(pause) >= self.interval
    }
}

impl Default for BucketOptions {
    fn default() -> Self {
        Self {
            interval: Duration::from_mins(5),
            grace: Duration::from_hours(7 * 24),
            stop_timeout: Duration::from_secs(10),
        }
    }
}

/// A bucket. Keys are relative to its prefix. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct Bucket(Arc<Shared>, Identity);

/// Whether a request fails if it can tell that it has reached another bucket than that of the cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Identity {
    Checked,
    Unchecked,
}

struct Shared {
    store: Box<dyn Store>,
    name: String,
    options: BucketOptions,
    directory: Option<Directory>,
    /// Set if it need not be reported that the server keeps versions.
    versions_expire: bool,
    /// Without them, the work is done on the caller's runtime.
    threads: Option<Threads>,
    ownership: Ownership,
    monitor: Monitor,
}

impl Shared {
    fn new(store: Box<dyn Store>, name: String, options: BucketOptions) -> Self {
        let (ownership, monitor) = (Ownership::undecided(), Monitor::default());
        Self { store, name, options, directory: None, versions_expire: false, threads: None, ownership, monitor }
    }

    fn on(store: Arc<dyn ObjectStore>, options: BucketOptions) -> Self {
        let name = store.to_string();
        Self::new(Box::new(Server { store, prefix: Path::default() }), name, options)
    }
}

impl Bucket {
    /// Finds the credentials and starts the bucket's threads. Makes no request, and creates no directory.
    pub fn open(location: &Location, options: BucketOptions) -> Result<Self> {
        Self::open_with(location, options, &|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    }

    fn open_with(location: &Location, options: BucketOptions, variables: s3::Variables<'_>) -> Result<Self> {
        let open = || -> std::result::Result<Self, Box<dyn std::error::Error>> {
            let (store, directory): (Box<dyn Store>, _) = match location {
                Location::Directory(path) => {
                    let directory = Directory::new(path)?;
                    (Box::new(directory.clone()), Some(directory))
                }
                Location::S3 { bucket, prefix, options } => {
                    (Box::new(Server { store: s3::store(bucket, options, variables)?, prefix: prefix.clone() }), None)
                }
            };
            let shared = Shared::new(store, location.to_string(), options);
            let versions_expire = matches!(location, Location::S3 { options, .. } if options.versions_expire);
            Ok(Self::of(Shared { directory, versions_expire, threads: Some(Threads::start()?), ..shared }))
        };
        open().map_err(|error| BucketError::new(format!("cannot use the bucket {location}: {error}")))
    }

    /// Returns a bucket that uses only the caller's runtime and its clock, as a simulation needs it.
    pub fn on(store: Arc<dyn ObjectStore>, options: BucketOptions) -> Self {
        Self::of(Shared::on(store, options))
    }

    /// Returns an empty bucket for tests, which needs no owner and has no interval.
    pub fn in_memory() -> Self {
        let options = BucketOptions { interval: Duration::ZERO, ..BucketOptions::default() };
        Self::of(Shared { ownership: Ownership::private(), ..Shared::on(Arc::new(InMemory::new()), options) })
    }

    fn of(shared: Shared) -> Self {
        Self(Arc::new(shared), Identity::Checked)
    }

    /// Returns a clone that reads whatever is at the location, in order to find out whose it is.
    #[must_use]
    pub fn unidentified(&self) -> Self {
        Self(Arc::clone(&self.0), Identity::Unchecked)
    }

    /// Returns its times.
    pub fn options(&self) -> &BucketOptions {
        &self.0.options
    }

    /// Runs a task on the bucket's threads, where it does not delay the requests of clients.
    pub fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        // Boxed, so that the code of a task is compiled once for each type of result.
        let task: BoxFuture<'static, T> = Box::pin(task);
        match &self.0.threads {
            Some(threads) => threads.handle.spawn(task),
            None => tokio::spawn(task),
        }
    }

    fn call<T: Send + 'static, F>(&self, work: impl FnOnce(Self) -> F) -> Call<T>
    where
        F: Future<Output = Result<T>> + Send + 'static,
    {
        self.on_own_threads(Box::pin(work(self.clone())))
    }

    fn on_own_threads<T: Send + 'static>(&self, work: Call<T>) -> Call<T> {
        let Some(handle) = self.0.threads.as_ref().map(|threads| threads.handle.clone()) else { return work };
        let bucket = self.clone();
        Box::pin(
            async move { AbortOnDropHandle::new(handle.spawn(work)).await.map_err(|error| bucket.explain(&error))? },
        )
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.name)
    }
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bucket({self})")
    }
}
