//! The memory of the node's process, for the fronts whose protocols report it.

use highwater_broker::usage::{AnonymousMemory, Usage};

/// The memory that this process uses now.
#[derive(Clone, Copy, Debug)]
pub struct ProcessMemory {
    /// What the kernel cannot take back.
    pub anonymous_bytes: u64,
    /// The same with the pages of mapped segments.
    pub resident_bytes: u64,
}

impl ProcessMemory {
    /// Returns `None` where the kernel does not report it. Does not block.
    pub fn read() -> Option<Self> {
        let anonymous_bytes = AnonymousMemory::open().ok()?.bytes().ok()?;
        let resident_bytes = Usage::read().ok()?.rss_bytes;
        Some(Self { anonymous_bytes, resident_bytes })
    }
}
