//! The memory of a lease table, and what the table does without when its [`Supply`] is exhausted.

use super::LeaseTable;
use super::step::View;
use crate::queue::memory::{LEASE_BYTES, SLOT_BYTES, WORKER_BYTES};
use crate::queue::{Assignment, Attempt, Command, Reason, Supply, TenantLimits, WorkerId, limits};

/// The longest reason, and the longest name of a worker, in an attempt for which there is no memory.
const TEXT_BYTES_MAX: usize = 64;

impl View<'_> {
    pub(super) fn lacks_memory(&self) -> bool {
        self.context.memory == Supply::Exhausted
    }

    pub(super) fn look_ahead(&self) -> usize {
        match self.context.memory {
            Supply::Enough => self.config().look_ahead,
            Supply::Short | Supply::Exhausted => self.config().look_ahead.min(limits::SCAN_OFFSETS_MIN),
        }
    }

    /// Half of a window is always free for scanned messages.
    pub(super) fn entries_max(&self) -> usize {
        let max = self.config().entries_max;
        if self.lacks_memory() { max.min(2 * Supply::ALLOWANCE) } else { max }
    }

    pub(super) fn in_flight_max(&self) -> usize {
        let max = self.config().in_flight_max;
        if self.lacks_memory() { max.min(Supply::ALLOWANCE) } else { max }
    }

    /// Returns an attempt as it is recorded. Without memory, a journal gets only the first failure and the first death.
    pub(super) fn affordable(&self, mut attempt: Attempt, is_first: bool) -> Attempt {
        if !self.lacks_memory() {
            return attempt;
        }
        if !is_first {
            attempt.number = Attempt::UNRECORDED;
        }
        if attempt.reason.as_str().len() > TEXT_BYTES_MAX {
            attempt.reason = Reason::new("the node had no memory for the reason");
        }
        if attempt.worker.as_str().len() > TEXT_BYTES_MAX {
            attempt.worker = WorkerId::unknown();
        }
        attempt
    }
}

impl LeaseTable {
    /// Returns the memory that the table takes once so many further messages are scanned.
    pub fn bytes_with(&self, scanned: usize) -> usize {
        let slots = self.slots.len() + scanned;
        let leases = self.slots.leased().max(self.assignments.messages.len());
        let workers = self.workers.indexes.len() + self.assignments.assignees_count();
        let backlog = self.backlog.unscanned.bytes() + self.backlog.foreign.bytes();
        let indexes = self.delays.bytes() + self.rescans.bytes() + backlog + self.tenants.bytes();
        let indexes = indexes + self.key_index.as_ref().map_or(0, |index| index.bytes());
        slots * SLOT_BYTES + leases * LEASE_BYTES + workers * WORKER_BYTES + indexes
    }

    /// Returns whether a command has to be refused while the supply is exhausted, because it adds assignments, assignees
    /// or limits of tenants, which the window does not limit.
    pub fn exceeds_allowance(&self, command: &Command) -> bool {
        let has_enough = self.assignments.messages.len() >= Supply::ALLOWANCE;
        let is_surplus = |name: &WorkerId| {
            self.assignments.assignees_count() >= Supply::ALLOWANCE && !self.assignments.has_assignee(name)
        };
        match command {
            Command::Acquire { worker, .. } | Command::AcquireAmong { worker, .. } => has_enough || is_surplus(worker),
            Command::Assignment(assignment) => match &**assignment {
                Assignment::Assign { to, last: None, .. } => is_surplus(to),
                Assignment::Transfer { transfer, forced, .. } => {
                    (has_enough && !forced.is_empty()) || transfer.to.as_ref().is_some_and(is_surplus)
                }
                _ => false,
            },
            Command::LimitTenants { changes } => changes.iter().any(|change| change.limits != TenantLimits::default()),
            _ => false,
        }
    }
}
