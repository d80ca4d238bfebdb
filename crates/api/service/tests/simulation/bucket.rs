//! The simulated bucket: objects in memory, behind requests that take time and fail.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt, TryStreamExt};
use highwater_bucket::object_store::memory::InMemory;
use highwater_bucket::object_store::path::Path;
use highwater_bucket::object_store::{
    CopyOptions, Error, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use highwater_bucket::{Bucket, BucketOptions, Operation};
use highwater_tests::Dice;
use highwater_tier::Tier;
use tokio::time::sleep;

use crate::network::Machine;
use crate::trace::{note, now};

const OPTIONS: BucketOptions = BucketOptions {
    interval: Duration::from_millis(400),
    grace: Duration::from_secs(1),
    stop_timeout: Duration::from_secs(1),
};
/// So small that readers keep downloading.
const CACHE_BYTES: usize = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Requests wait until the fault ends.
    Slow,
    Down,
    Full,
    RefusesKey,
    LosesAnswers,
    /// A write or a deletion fails, and takes effect seconds later.
    WritesLate,
    StoresShort,
    StoresDamaged,
    /// A download of records has a wrong bit.
    SendsDamaged,
}

impl Fault {
    /// All of them, each with words that health must have for it.
    pub const ALL: [(Self, &str); 9] = [
        (Self::Slow, "is slow"),
        (Self::Down, "connection refused"),
        (Self::Full, "is full"),
        (Self::StoresShort, "other bytes"),
        (Self::RefusesKey, "refuses the key"),
        (Self::StoresDamaged, "other bytes"),
        (Self::LosesAnswers, "connection reset"),
        (Self::WritesLate, "timed out"),
        (Self::SendsDamaged, "is damaged"),
    ];
}

/// The moment before or after a request for a key with this directory takes effect.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub operation: Operation,
    pub directory: &'static str,
    pub is_done: bool,
}

pub struct State {
    /// The fault, and the percentage of requests that it hits.
    pub fault: Option<(Fault, u64)>,
    /// The step for which a schedule waits, and then the machine that has reached it.
    pub awaited: Option<Step>,
    pub reached_by: Option<Machine>,
    /// The time of the last request.
    pub used_at: u64,
    /// Set when the objects change.
    pub is_changed: bool,
    /// Late writes with their times; one without content is a deletion.
    pub late: Vec<(u64, Path, Option<Bytes>)>,
    dice: Dice,
}

/// The bucket, as one machine reaches it. Clones share the objects.
#[derive(Clone)]
pub struct SimBucket {
    objects: Arc<InMemory>,
    state: Arc<Mutex<State>>,
    machine: Machine,
}

impl SimBucket {
    pub fn new(dice: Dice) -> Self {
        let state = State {
            fault: None,
            awaited: None,
            reached_by: None,
            used_at: 0,
            is_changed: false,
            late: Vec::new(),
            dice,
        };
        Self { objects: Arc::default(), state: Arc::new(Mutex::new(state)), machine: 0 }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Returns the bucket for one start of a machine.
    pub fn tier(&self, machine: Machine) -> Tier {
        Tier::new(Bucket::on(Arc::new(Self { machine, ..self.clone() }), OPTIONS), CACHE_BYTES)
    }

    /// Returns the bucket without delays and faults.
    pub fn direct(&self) -> Tier {
        Tier::new(Bucket::on(self.objects.clone(), OPTIONS), CACHE_BYTES)
    }

    /// Returns the keys that contain a text.
    pub fn keys(&self, text: &str) -> Vec<String> {
        let keys = self.objects.list(None).map(|object| object.unwrap().location.to_string());
        keys.filter(|key| std::future::ready(key.contains(text))).collect().now_or_never().unwrap()
    }

    /// Carries out the late writes that are due.
    pub fn catch_up(&self) {
        let due: Vec<_> = self.state().late.extract_if(.., |(at, ..)| *at <= now()).collect();
        for (_, key, content) in due {
            note!("bucket: a late request for {key} arrives");
            match content {
                Some(content) => drop(self.objects.put(&key, content.into()).now_or_never().unwrap()),
                None => self.objects.delete(&key).now_or_never().unwrap().unwrap(),
            }
            self.state().is_changed = true;
        }
    }

    /// Lets a request or its answer travel.
    async fn travel(&self, operation: Operation, key: &Path, is_done: bool) {
        let delay = {
            let mut state = self.state();
            let is_here = |step: &mut Step| {
                (step.operation, step.is_done) == (operation, is_done) && key.as_ref().contains(step.directory)
            };
            if state.awaited.take_if(is_here).is_some() {
                state.reached_by = Some(self.machine);
            }
            state.used_at = now();
            state.is_changed |= is_done && matches!(operation, Operation::Put | Operation::Delete);
            state.dice.millis(2, 8)
        };
        sleep(delay).await;
    }

    /// Brings a request to the server, and returns the fault that it meets there.
    async fn arrive(&self, operation: Operation, key: &Path) -> Result<Option<Fault>> {
        self.travel(operation, key, false).await;
        let current = self.state().fault;
        let fault = current.filter(|(_, percent)| self.state().dice.percent(*percent)).map(|(fault, _)| fault);
        while fault == Some(Fault::Slow) && self.state().fault == current {
            sleep(Duration::from_millis(20)).await;
        }
        note!("bucket: {operation:?} {key} by machine {}, fault: {fault:?}", self.machine);
        match fault {
            Some(Fault::Down) => Err(failure(io::ErrorKind::ConnectionRefused)),
            Some(Fault::Full) if operation == Operation::Put => Err(failure(io::ErrorKind::StorageFull)),
            Some(Fault::RefusesKey) => Err(Error::PermissionDenied { path: key.to_string(), source: "denied".into() }),
            _ => Ok(fault),
        }
    }

    async fn answer<T>(&self, operation: Operation, key: &Path, fault: Option<Fault>, result: Result<T>) -> Result<T> {
        self.travel(operation, key, true).await;
        if fault == Some(Fault::LosesAnswers) { Err(failure(io::ErrorKind::ConnectionReset)) } else { result }
    }

    fn postpone(&self, key: &Path, content: Option<Bytes>) -> Error {
        let state = &mut *self.state();
        state.late.push((now() + state.dice.between(100..=4_000), key.clone(), content));
        failure(io::ErrorKind::TimedOut)
    }

    fn damaged(&self, content: &[u8]) -> Bytes {
        let mut damaged = content.to_vec();
        damaged[self.state().dice.index(content.len())] ^= 4;
        damaged.into()
    }

    async fn delete_one(self, key: Path) -> Result<Path> {
        match self.arrive(Operation::Delete, &key).await? {
            Some(Fault::WritesLate) => Err(self.postpone(&key, None)),
            fault => self.answer(Operation::Delete, &key, fault, self.objects.delete(&key).await).await.map(|()| key),
        }
    }

    async fn list_all(self, prefix: Path) -> Result<BoxStream<'static, Result<ObjectMeta>>> {
        let fault = self.arrive(Operation::List, &prefix).await?;
        self.answer(Operation::List, &prefix, fault, Ok(self.objects.list(Some(&prefix)))).await
    }
}

fn failure(kind: io::ErrorKind) -> Error {
    Error::Generic { store: "simulated", source: Box::new(io::Error::from(kind)) }
}

#[async_trait::async_trait]
impl ObjectStore for SimBucket {
    async fn put_opts(&self, key: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        let (fault, content) = (self.arrive(Operation::Put, key).await?, Bytes::from(payload));
        let content = match fault {
            Some(Fault::WritesLate) => return Err(self.postpone(key, Some(content))),
            Some(Fault::StoresShort) => content.slice(..self.state().dice.index(content.len())),
            Some(Fault::StoresDamaged) => self.damaged(&content),
            _ => content,
        };
        self.answer(Operation::Put, key, fault, self.objects.put_opts(key, content.into(), options).await).await
    }

    async fn get_opts(&self, key: &Path, options: GetOptions) -> Result<GetResult> {
        let (fault, range) = (self.arrive(Operation::Get, key).await?, options.range.clone());
        let mut found = self.objects.get_opts(key, options).await;
        if let (Some(Fault::SendsDamaged), Some(_), Ok(found)) = (fault, range, &mut found) {
            let content = self.damaged(&self.objects.get_range(key, found.range.clone()).await?);
            found.payload = GetResultPayload::Stream(stream::iter([Ok(content)]).boxed());
        }
        self.answer(Operation::Get, key, fault, found).await
    }

    fn delete_stream(&self, keys: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let bucket = self.clone();
        keys.and_then(move |key| bucket.clone().delete_one(key)).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        stream::once(self.clone().list_all(prefix.cloned().unwrap_or_default())).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.arrive(Operation::List, &prefix.cloned().unwrap_or_default()).await?;
        self.objects.list_with_delimiter(prefix).await
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        unreachable!("a node uploads each object in one request")
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        unreachable!("a node copies no object")
    }
}

impl fmt::Display for SimBucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("of the simulation")
    }
}

impl fmt::Debug for SimBucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimBucket({})", self.machine)
    }
}
