//! The table of this node's Raft groups by their keys: it leads the requests of other nodes to a replica.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, RwLock, Weak};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use highwater_storage::LogKey;
use highwater_types::NodeId;
use tokio::time::Instant;

use super::coalesced_heartbeats;
use super::inbox::Stopped;
use super::raft_group::RaftGroup;
use super::sleepers::Sleepers;
use super::wire::{self, Received};
use crate::peer::{Frame, RaftRequests};
use crate::sync::{read, write};

#[derive(Default)]
struct Groups {
    all: BTreeMap<LogKey, SharedGroup>,
    /// Those that may have to campaign or send heartbeats.
    timed: BTreeMap<LogKey, SharedGroup>,
    /// The followers that sleep, by the nodes of their leaders.
    sleepers: BTreeMap<NodeId, Sleepers>,
}

impl Groups {
    fn remove(&mut self, key: LogKey) {
        self.all.remove(&key);
        self.timed.remove(&key);
    }
}

type Table = RwLock<Groups>;

/// A shared Raft group. It is a trait object so that the code that drops openraft's types is compiled into this crate
/// alone, and not into every crate that drops a replica or the network.
#[derive(Clone)]
pub(super) struct SharedGroup(Arc<dyn Borrow<RaftGroup> + Send + Sync>);

impl Deref for SharedGroup {
    type Target = RaftGroup;

    fn deref(&self) -> &RaftGroup {
        (*self.0).borrow()
    }
}

/// The Raft groups of a node. Cheap to clone; clones share state.
#[derive(Clone, Default)]
pub(crate) struct RaftGroups(Arc<Table>);

/// A reference that does not keep the table. The links to the peers may outlive a node that was not stopped in order,
/// but the logs in the table must not, because they keep the data directory locked.
#[derive(Clone)]
pub(crate) struct WeakRaftGroups(Weak<Table>);

impl WeakRaftGroups {
    pub(super) fn upgrade(&self) -> Option<RaftGroups> {
        self.0.upgrade().map(RaftGroups)
    }
}

/// A Raft group's place in the table, free again when this is dropped.
pub(crate) struct Registration {
    table: RaftGroups,
    key: LogKey,
    pub(super) group: SharedGroup,
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut groups = write(&self.table.0);
        // Another replica of the Raft group may have been opened since.
        if groups.all.get(&self.key).is_some_and(|group| Arc::ptr_eq(&group.0, &self.group.0)) {
            groups.remove(self.key);
        }
    }
}

impl RaftGroups {
    /// Leads requests for `key` to `group` until the result is dropped.
    pub(super) fn register(&self, key: LogKey, group: RaftGroup) -> Registration {
        let group = SharedGroup(Arc::new(group));
        write(&self.0).all.insert(key, group.clone());
        self.set_timed(key, true);
        Registration { table: self.clone(), key, group }
    }

    /// Refuses requests for `key` from now on.
    pub(crate) fn remove(&self, key: LogKey) {
        write(&self.0).remove(key);
    }

    /// Sets whether [`Self::for_each_timed`] visits a Raft group.
    pub(super) fn set_timed(&self, key: LogKey, is_timed: bool) {
        let mut groups = write(&self.0);
        match groups.all.get(&key).filter(|_| is_timed).cloned() {
            Some(group) => groups.timed.insert(key, group),
            None => groups.timed.remove(&key),
        };
    }

    /// Stops visiting those of these Raft groups that still rest. A replica that wakes asks for visits afterwards.
    pub(super) fn let_rest(&self, keys: &[LogKey], now: Instant) {
        let mut groups = write(&self.0);
        for key in keys {
            if groups.timed.get(key).is_some_and(|group| group.timer.lock().is_resting(now)) {
                groups.timed.remove(key);
            }
        }
    }

    pub(super) fn sleepers_behind(&self, leader: NodeId) -> Sleepers {
        write(&self.0).sleepers.entry(leader).or_default().clone()
    }

    /// Visits the sleeping followers again whose leaders' nodes have fallen silent.
    pub(super) fn watch_pulses(&self, now: Instant) {
        let silent: Vec<LogKey> = read(&self.0).sleepers.values().flat_map(|list| list.take_silent(now)).collect();
        silent.into_iter().for_each(|key| self.set_timed(key, true));
    }

    pub(crate) fn downgrade(&self) -> WeakRaftGroups {
        WeakRaftGroups(Arc::downgrade(&self.0))
    }

    pub(super) fn get(&self, key: LogKey) -> Option<SharedGroup> {
        read(&self.0).all.get(&key).cloned()
    }

    /// Visits the Raft groups that need a timer, in the order of their keys. `visit` must not register any.
    pub(super) fn for_each_timed(&self, mut visit: impl FnMut(LogKey, &RaftGroup)) {
        read(&self.0).timed.iter().for_each(|(key, group)| visit(*key, group));
    }
}

impl RaftRequests for WeakRaftGroups {
    fn handle(&self, from: NodeId, body: Frame) -> BoxFuture<'static, Result<Frame, String>> {
        let Some(groups) = self.upgrade() else {
            return Box::pin(std::future::ready(Err("it stops".to_owned())));
        };
        let (key, request) = match wire::decode_request(body) {
            Ok(Received::Request(key, request)) => (key, request),
            Ok(Received::Heartbeat(heartbeat)) => {
                // Without a replica, nothing sleeps here that would need the time.
                let now = read(&groups.0).all.values().next().map(|group| group.timer.now());
                let reply = wire::encode_reply(&coalesced_heartbeats::answer(&groups, from, &heartbeat, now));
                return Box::pin(std::future::ready(Ok(reply)));
            }
            Err(error) => {
                tracing::warn!(node = %from, %error, "a request of another node is not understood");
                return Box::pin(std::future::ready(Err(error.to_string())));
            }
        };
        let Some(group) = groups.get(key) else {
            return Box::pin(std::future::ready(Err(format!("it has no replica of group {key}"))));
        };
        Box::pin(async move {
            // A panic would end the link, which all Raft groups share.
            let answered = AssertUnwindSafe(group.answer(from, request)).catch_unwind().await;
            group.scope.note(answered).ok_or(Stopped)?.map(|reply| wire::encode_reply(&reply))
        })
    }
}
