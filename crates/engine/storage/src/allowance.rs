//! The space that all logs together may allocate before they need it.
//!
//! Logs that are filled evenly double their files at the same moment. Without a limit, that would take the rest of a disk
//! between two measurements of it.

use std::sync::atomic::{AtomicU64, Ordering};

/// The bytes that are left until the next call of [`Allowance::set`]. At first there is no limit.
pub(crate) struct Allowance(AtomicU64);

impl Default for Allowance {
    fn default() -> Self {
        Self(AtomicU64::new(u64::MAX))
    }
}

impl Allowance {
    pub(crate) fn set(&self, bytes: u64) {
        self.0.store(bytes, Ordering::Relaxed);
    }

    /// Takes `bytes` if so many are left.
    pub(crate) fn take(&self, bytes: u64) -> bool {
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(bytes)).is_ok()
    }
}
