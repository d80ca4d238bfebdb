//! The elections that the replicas of a node have won, until the node has announced them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use highwater_storage::LogKey;
use highwater_types::Term;
use tokio::sync::Notify;

use super::network::PeerNetwork;
use crate::sync::lock;

/// Cheap to clone; clones share state.
#[derive(Clone, Default)]
pub(super) struct Elections(Arc<(Mutex<BTreeMap<LogKey, Term>>, Notify)>);

/// Notes the elections of one Raft group.
pub(super) struct OwnElections(Elections, LogKey);

impl Elections {
    pub(super) fn of(&self, key: LogKey) -> OwnElections {
        OwnElections(self.clone(), key)
    }
}

impl OwnElections {
    pub(super) fn note_won(&self, term: Term) {
        let (won, has_some) = &*self.0.0;
        lock(won).insert(self.1, term);
        has_some.notify_one();
    }
}

impl PeerNetwork {
    /// Waits until replicas of this node have begun to serve, and returns their terms. Only one task may call it.
    pub async fn won_elections(&self) -> BTreeMap<LogKey, Term> {
        let (won, has_some) = &*self.elections.0;
        has_some.notified().await;
        std::mem::take(&mut lock(won))
    }
}
