//! Share sessions: which partitions of this node a member reads, and the order of its requests.
//!
//! Never: knows the locked records; the queues do, under the session's name as a worker.
//!
//! Invariant: when a session ends, by a request or with the connection that opened it, its records are released.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use highwater_api_core::{ApiError, Budget, Rejection, Subject, locked};
use highwater_api_queues::{LocalQueue, Presence};
use highwater_broker::partition::PartitionHandle;
use highwater_broker::router::Router;
use highwater_groups::queue::{GroupId, WorkerId};
use highwater_groups::share::MEMBER_ID_BYTES_MAX;
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_runtime::shutdown::Shutdown;
use highwater_types::{ErrorCode, TopicPartition};

use super::request::{ShareEpoch, ShareFetch, SharePartition, ShareRequest};
use crate::GroupService;

/// The most sessions of a connection.
const CONNECTION_SESSIONS_MAX: usize = 8;
/// The most partitions of a session.
const SESSION_PARTITIONS_MAX: usize = 12_000;

/// The group, the member and the user, so that no user can act in the session of another.
type Key = (GroupId, String, Option<String>);

/// The share sessions of a node.
#[derive(Debug, Default)]
pub(crate) struct Registry(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    entries: BTreeMap<Key, Entry>,
    openings: u64,
}

#[derive(Debug)]
struct Entry {
    session: Arc<ShareSession>,
    /// The number of the request that opened the session last. Its connection owns the session.
    opening: u64,
    next_epoch: i32,
    fetches: usize,
    partitions: BTreeSet<SharePartition>,
    _place: BytePermit,
    partitions_budget: ByteBudget,
    places_of_partitions: BytePermit,
}

/// The share sessions that one connection has opened. They end when this is dropped.
#[derive(Debug, Default)]
pub struct ShareSessions {
    registry: Option<Arc<Registry>>,
    openings: Vec<(Key, u64)>,
}

/// A session as a worker of queues. It lives until the last request in it has ended.
#[derive(Debug)]
pub struct ShareSession {
    pub(crate) group: GroupId,
    pub(crate) worker: WorkerId,
    /// The partitions in which it may have locks. It counts as a worker of those that it still reads.
    _listed: Arc<highwater_api_core::connections::Work>,
    visited: Mutex<BTreeMap<TopicPartition, Option<Presence>>>,
    router: Router,
    shutdown: Shutdown,
}

/// A request that was admitted to its session.
pub struct Entered {
    pub session: Arc<ShareSession>,
    /// The partitions to read. Each request begins with another one.
    pub partitions: Vec<SharePartition>,
}

impl ShareSessions {
    /// Opens, continues or closes the session of a request.
    pub fn enter(
        &mut self,
        service: &GroupService,
        group: GroupId,
        request: &ShareRequest,
    ) -> Result<Entered, Rejection> {
        if !(1..=MEMBER_ID_BYTES_MAX).contains(&request.member.len()) {
            return Err(
                ApiError::invalid(format!("a member id must have between 1 and {MEMBER_ID_BYTES_MAX} bytes")).into()
            );
        }
        let key = (group, request.member.clone(), service.login().name().map(str::to_owned));
        let mut table = locked(&service.state().share_sessions.0);
        let epoch = match request.epoch {
            ShareEpoch::Close => {
                return Ok(Entered { session: table.remove(&key).ok_or_else(unknown)?, partitions: Vec::new() });
            }
            ShareEpoch::Next(epoch) => epoch,
            ShareEpoch::Open if request.fetch.is_none() => {
                return Err(wrong_epoch("only a fetch can open a share session".into()));
            }
            ShareEpoch::Open if !request.acks.is_empty() => {
                return Err(
                    ApiError::invalid("the request that opens a share session cannot acknowledge records").into()
                );
            }
            ShareEpoch::Open => self.open(service, &mut table, &key).map(|()| 0)?,
        };
        table.advance(&key, epoch, request.fetch.as_ref())
    }

    fn open(&mut self, service: &GroupService, table: &mut Table, key: &Key) -> Result<(), Rejection> {
        // A member that opens its session again keeps its locks.
        let earlier = table.remove(key);
        self.openings.retain(|opening| table.is_current(opening));
        let [sessions, partitions_budget] =
            [Budget::ShareSessions, Budget::SharePartitions].map(|it| service.budget(it));
        let place = sessions.try_acquire(1).filter(|_| self.openings.len() < CONNECTION_SESSIONS_MAX);
        let Some((_place, places_of_partitions)) = place.zip(partitions_budget.try_acquire(0)) else {
            return Err(over_limit(format!(
                "a client has at most {} share sessions on a node, and {CONNECTION_SESSIONS_MAX} on a connection; close some consumers",
                sessions.total()
            )));
        };
        table.openings += 1;
        let opening = table.openings;
        let session = earlier.map_or_else(|| ShareSession::new(service, key, opening), Ok)?;
        table.entries.insert(
            key.clone(),
            Entry {
                session,
                opening,
                next_epoch: 0,
                fetches: 0,
                partitions: BTreeSet::new(),
                _place,
                partitions_budget,
                places_of_partitions,
            },
        );
        self.openings.push((key.clone(), opening));
        self.registry = Some(Arc::clone(&service.state().share_sessions));
        Ok(())
    }
}

impl Drop for ShareSessions {
    fn drop(&mut self) {
        let Some(registry) = &self.registry else { return };
        let mut table = locked(&registry.0);
        for opening in &self.openings {
            if table.is_current(opening) {
                table.remove(&opening.0);
            }
        }
    }
}

impl Table {
    fn is_current(&self, (key, opening): &(Key, u64)) -> bool {
        self.entries.get(key).is_some_and(|entry| entry.opening == *opening)
    }

    fn remove(&mut self, key: &Key) -> Option<Arc<ShareSession>> {
        Some(self.entries.remove(key)?.session)
    }

    fn advance(&mut self, key: &Key, epoch: i32, fetch: Option<&ShareFetch>) -> Result<Entered, Rejection> {
        let entry = self.entries.get_mut(key).ok_or_else(unknown)?;
        if epoch != entry.next_epoch {
            return Err(wrong_epoch(format!(
                "the share session expects epoch {}, not {epoch}; open it again",
                entry.next_epoch
            )));
        }
        entry.next_epoch = epoch.checked_add(1).unwrap_or(1);
        let session = Arc::clone(&entry.session);
        let Some(fetch) = fetch else { return Ok(Entered { session, partitions: Vec::new() }) };
        entry.partitions.extend(&fetch.added);
        fetch.forgotten.iter().for_each(|partition| _ = entry.partitions.remove(partition));
        let count = entry.partitions.len();
        let places = &mut entry.places_of_partitions;
        places.shrink_to(count);
        if count > SESSION_PARTITIONS_MAX || !entry.partitions_budget.try_grow(places, count - places.bytes()) {
            self.remove(key);
            return Err(over_limit(format!(
                "a share session has at most {SESSION_PARTITIONS_MAX} partitions, and the node has limited room for those of all sessions; subscribe to fewer"
            )));
        }
        let mut partitions: Vec<_> = entry.partitions.iter().copied().collect();
        partitions.rotate_left(entry.fetches.checked_rem(entry.partitions.len()).unwrap_or(0));
        entry.fetches = entry.fetches.wrapping_add(1);
        Ok(Entered { session, partitions })
    }
}

impl ShareSession {
    fn new(service: &GroupService, (group, member, _): &Key, opening: u64) -> Result<Arc<Self>, ApiError> {
        // The number keeps the release of an earlier session from ending the locks of this one.
        let worker = WorkerId::new(&format!("{member}/share-{opening}"))?;
        let router = service.router.clone();
        let shutdown = service.shutdown.clone();
        let _listed = service.note_worker(None, group.as_str(), worker.as_str());
        Ok(Arc::new(Self { group: group.clone(), worker, _listed, visited: Mutex::default(), router, shutdown }))
    }

    pub fn queue_in(&self, partition: PartitionHandle) -> LocalQueue {
        LocalQueue::new(partition, self.group.clone(), self.worker.clone())
    }

    /// Notes which partitions the session reads from now on.
    pub(super) fn visit(&self, streams: Vec<(TopicPartition, Option<Presence>)>) {
        let mut visited = locked(&self.visited);
        visited.retain(|id, stream| stream.take().is_some() || self.router.is_open(*id));
        visited.extend(streams);
    }

    /// Releases all records. Where that fails, the locks have ended with their leader, or they expire.
    pub fn release(&self) -> impl Future<Output = ()> + use<> {
        let visited = std::mem::take(&mut *locked(&self.visited));
        let queues: Vec<_> =
            visited.into_keys().filter_map(|id| Some(self.queue_in(self.router.open_partition(id)?))).collect();
        async move {
            join_all(queues.iter().map(LocalQueue::end_locks)).await;
        }
    }
}

impl Drop for ShareSession {
    fn drop(&mut self) {
        // The stop of a node is no failure of its consumers, so it counts no attempt.
        if !self.shutdown.is_requested() {
            self.shutdown.spawn_background(self.release());
        }
    }
}

fn unknown() -> Rejection {
    Subject::UnknownShareSession.with(ApiError::invalid("the member has no share session on this node; open one"))
}

fn wrong_epoch(message: String) -> Rejection {
    Subject::ShareSessionEpoch.with(ApiError::invalid(message))
}

fn over_limit(message: String) -> Rejection {
    Subject::ShareSessionLimit.with(ApiError::new(ErrorCode::Overloaded, message))
}
