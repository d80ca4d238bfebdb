//! Tracks which stream serves which member.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use highwater_api_core::locked;
use highwater_groups::consumer::{GroupId, MemberId};
use tokio_util::sync::CancellationToken;

type Table = BTreeMap<(GroupId, MemberId), (u64, CancellationToken)>;

/// The members that streams of this node serve. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemberClaims {
    table: Arc<Mutex<Table>>,
    last: Arc<AtomicU64>,
}

/// A stream's claim on a member, valid until another stream claims the member.
#[derive(Debug)]
pub(super) struct Claim {
    claims: MemberClaims,
    group: GroupId,
    member: MemberId,
    serial: u64,
    superseded: CancellationToken,
}

impl MemberClaims {
    /// Claims a member; an older claim on it is cancelled.
    pub(super) fn claim(&self, group: GroupId, member: MemberId) -> Claim {
        let serial = self.last.fetch_add(1, Ordering::Relaxed);
        let superseded = CancellationToken::new();
        let before = self.lock().insert((group.clone(), member.clone()), (serial, superseded.clone()));
        if let Some((_, before)) = before {
            before.cancel();
        }
        Claim { claims: self.clone(), group, member, serial, superseded }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        // Each change of the table is a single step, so it is consistent even after a panic.
        locked(&self.table)
    }
}

impl Claim {
    pub(super) fn member(&self) -> &MemberId {
        &self.member
    }

    /// Resolves when another stream claims the member.
    pub(super) async fn superseded(&self) {
        self.superseded.cancelled().await;
    }

    /// Returns whether this claim is still valid.
    pub(super) fn is_current(&self) -> bool {
        !self.superseded.is_cancelled()
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let key = (self.group.clone(), self.member.clone());
        let mut table = self.claims.lock();
        if table.get(&key).is_some_and(|(serial, _)| *serial == self.serial) {
            table.remove(&key);
        }
    }
}
