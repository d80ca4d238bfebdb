//! The clients behind a worker that leases for many of them, as the host of a named queue does. The engine knows only that
//! worker, so operators learn here who really has a message.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use highwater_groups::queue::lease_table::Holder;
use highwater_groups::queue::{AckToken, GroupId};
use highwater_types::Offset;
use tokio::time::Instant;

use super::{Activity, Group};

/// The messages that one client has.
#[derive(Debug, Default)]
pub struct Loans {
    pub client: String,
    /// The token of each, and the number of the client's consumer that has it.
    pub messages: BTreeMap<Offset, (AckToken, u64)>,
    /// The time of its last outcome, or that of its first message if that came later.
    pub settled_at: Option<Instant>,
}

/// The same, shared between the worker and those who look. Operators no longer see the client when this is dropped.
#[derive(Debug, Default)]
pub struct Lent(Arc<Mutex<Loans>>);

impl Lent {
    pub fn new(client: String) -> Self {
        Self(Arc::new(Mutex::new(Loans { client, ..Loans::default() })))
    }

    pub fn lock(&self) -> MutexGuard<'_, Loans> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Group {
    pub(super) fn has_borrowers(&self) -> bool {
        self.borrowers.iter().any(|borrower| borrower.strong_count() > 0)
    }
}

impl Activity {
    /// Shows a client among the holders of a queue group.
    pub fn add_borrower(&self, group: &GroupId, lent: &Lent) {
        let mut groups = self.groups.lock();
        let borrowers = &mut groups.entry(group.clone()).or_default().borrowers;
        if borrowers.len() == borrowers.capacity() {
            borrowers.retain(|borrower| borrower.strong_count() > 0);
        }
        borrowers.push(Arc::downgrade(&lent.0));
    }

    /// Returns the clients that have messages.
    pub fn borrowers(&self, group: &GroupId) -> Vec<Holder> {
        let now = self.clock.instant();
        let holder = |lent: &Lent| {
            let loans = lent.lock();
            let silent = now.duration_since(loans.settled_at.filter(|_| !loans.messages.is_empty())?);
            let silent_ms = u64::try_from(silent.as_millis()).unwrap_or(u64::MAX);
            Some(Holder { name: loans.client.clone(), messages: loans.messages.len(), silent_ms })
        };
        self.loans(group).iter().filter_map(holder).collect()
    }

    /// Returns the client that has a message.
    pub fn borrower_of(&self, group: &GroupId, offset: Offset) -> Option<String> {
        let client =
            |lent: &Lent| Some(lent.lock()).filter(|it| it.messages.contains_key(&offset)).map(|it| it.client.clone());
        self.loans(group).iter().find_map(client)
    }

    fn loans(&self, group: &GroupId) -> Vec<Lent> {
        let groups = self.groups.lock();
        groups.get(group).iter().flat_map(|group| &group.borrowers).filter_map(Weak::upgrade).map(Lent).collect()
    }
}
