//! The receive windows of HTTP/2: how many bytes the network may buffer for each connection.
//!
//! Why windows come in classes: one connection needs a window of 16 MiB to move gigabytes per second, and a window is a
//! promise to accept that many bytes. Promised to thousands of connections, it would exceed the memory of any machine.
//! So the first connections get large windows, later ones smaller windows as the budget shrinks, and when not even the
//! smallest is left, a connection is closed at once.

use highwater_runtime::admission::{ByteBudget, BytePermit};

/// The window sizes, the largest first, each with the share of the budget that it must leave free.
const CLASSES: [Class; 3] = [
    Class { bytes: 16 << 20, leaves_one_in: 2 },
    Class { bytes: 1 << 20, leaves_one_in: 4 },
    Class { bytes: 64 << 10, leaves_one_in: usize::MAX },
];

#[derive(Clone, Copy, Debug)]
struct Class {
    bytes: u32,
    /// The window is given out only while more than this fraction of the budget is free, which keeps room for smaller
    /// windows.
    leaves_one_in: usize,
}

/// The budget for the windows of all connections, or the share of one address.
#[derive(Debug)]
pub(crate) struct Windows(pub(crate) ByteBudget);

/// The window of one connection, free again when this is dropped.
#[derive(Debug)]
pub(crate) struct Window {
    pub(crate) bytes: u32,
    _permit: Option<BytePermit>,
}

impl Window {
    /// The window on the socket in the data directory, which operators must reach even when clients have taken all others.
    pub(crate) const LOCAL: Self = Self { bytes: 1 << 20, _permit: None };
}

impl Windows {
    /// Returns the largest window that the budget has room for.
    pub(crate) fn take(&self) -> Option<Window> {
        CLASSES.iter().find_map(|class| {
            let bytes = usize::try_from(class.bytes).ok()?;
            let kept_free = self.0.total() / class.leaves_one_in;
            let has_room = kept_free == 0 || self.0.available() >= bytes.saturating_add(kept_free);
            let permit = has_room.then(|| self.0.try_acquire(bytes))??;
            Some(Window { bytes: class.bytes, _permit: Some(permit) })
        })
    }
}
