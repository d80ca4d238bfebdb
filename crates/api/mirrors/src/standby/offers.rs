//! The encoded states of queues that a standby is reading in pieces, because they are too large for one answer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::locked;
use highwater_types::{TopicId, message};
use tokio::task::AbortHandle;

/// A piece has to cross a slow link within the time limit of one call.
pub(super) const PIECE_BYTES: usize = 1 << 20;
/// A state is forgotten when no piece of it was read for this time.
const IDLE_TIME: Duration = Duration::from_secs(30);

/// Names the state of one partition's queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StateId {
    pub(super) topic: TopicId,
    pub(super) partition: u32,
    pub(super) revision: u64,
}

message! { StateId { topic = 1, partition = 2, revision = 3 } }

#[derive(Debug)]
struct Offer {
    image: Bytes,
    /// The standbys that have not read its last piece.
    readers: usize,
    was_read: bool,
    expiry: AbortHandle,
}

impl Drop for Offer {
    /// The timer must not act on a later offer of the same state.
    fn drop(&mut self) {
        self.expiry.abort();
    }
}

#[derive(Debug, Default)]
pub(crate) struct Offers(Arc<Mutex<BTreeMap<StateId, Offer>>>);

impl Offers {
    /// Returns the first piece of a state, and keeps the state if it has more.
    pub(super) fn begin(&self, id: StateId, image: Bytes) -> Bytes {
        if image.len() <= PIECE_BYTES {
            return image;
        }
        let first = image.slice(..PIECE_BYTES);
        let mut offers = locked(&self.0);
        let offer = offers.entry(id).or_insert_with(|| {
            let expiry = tokio::spawn(Self(Arc::clone(&self.0)).expire(id)).abort_handle();
            Offer { image, readers: 0, was_read: false, expiry }
        });
        offer.readers += 1;
        offer.was_read = true;
        first
    }

    pub(super) fn piece(&self, id: StateId, from: usize) -> Option<Bytes> {
        let mut offers = locked(&self.0);
        let offer = offers.get_mut(&id).filter(|offer| from < offer.image.len())?;
        let end = offer.image.len().min(from + PIECE_BYTES);
        let piece = offer.image.slice(from..end);
        offer.was_read = true;
        offer.readers -= usize::from(end == offer.image.len());
        if offer.readers == 0 {
            offers.remove(&id);
        }
        Some(piece)
    }

    async fn expire(self, id: StateId) {
        while self.is_still_read(id) {
            tokio::time::sleep(IDLE_TIME).await;
        }
    }

    fn is_still_read(&self, id: StateId) -> bool {
        let mut offers = locked(&self.0);
        let was_read = offers.get_mut(&id).is_some_and(|offer| std::mem::take(&mut offer.was_read));
        if !was_read {
            offers.remove(&id);
        }
        was_read
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_large_state_is_kept_until_it_is_read_or_abandoned() {
        let offers = Offers::default();
        let id = StateId { topic: TopicId::from_bytes([7; 16]), partition: 0, revision: 1 };
        let image: Bytes = (0..=250).cycle().take(2 * PIECE_BYTES + 1).collect();
        let mut read = offers.begin(id, image.clone()).to_vec();
        while let Some(piece) = offers.piece(id, read.len()) {
            read.extend_from_slice(&piece);
        }
        assert!(image == read);
        assert!(offers.piece(id, 0).is_none());
        offers.begin(id, image);
        tokio::time::sleep(IDLE_TIME / 2).await;
        assert!(offers.piece(id, 0).is_some(), "the timer of the first offer has ended with it");
        tokio::time::sleep(3 * IDLE_TIME).await;
        assert!(offers.piece(id, 0).is_none());
    }
}
