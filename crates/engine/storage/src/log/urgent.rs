//! Space for the entries without which a full disk would stay full: acks, purges and deletions.

use super::Log;
use super::error::ReserveError;

impl Log {
    /// Reserves like [`Log::reserve`]. On a disk without a free byte, the space comes from the data directory's reserve.
    ///
    /// # Errors
    /// As [`Log::reserve`].
    pub fn reserve_urgently(&self, bytes: u64) -> Result<(), ReserveError> {
        loop {
            match self.reserve(bytes) {
                Err(ReserveError::NoSpace(_)) if self.inner.flusher.reserve.release_step() => {}
                reserved => return reserved,
            }
        }
    }
}
