//! The replicated state of a coordinator: the image of its consumer groups.

use bytes::Bytes;
use highwater_groups::consumer::{GroupsImage, record};
use highwater_storage::{Entry, EntryKind};

use crate::decisions::SharedImage;
use crate::raft::{ApplyError, FrozenState, GroupState, RestoreError};

#[derive(Debug)]
pub(super) struct CoordinatorState(SharedImage<GroupsImage>);

impl CoordinatorState {
    pub(super) const fn new(image: SharedImage<GroupsImage>) -> Self {
        Self(image)
    }
}

impl GroupState for CoordinatorState {
    fn apply(&mut self, entry: &Entry) -> Result<(), ApplyError> {
        let fails = |reason: String| ApplyError { id: entry.id, reason };
        if entry.kind != EntryKind::Groups {
            return Err(fails(format!("a coordinator has no {:?} entries", entry.kind)));
        }
        let records = record::decode(&entry.payload).map_err(|error| fails(error.to_string()))?;
        self.0.lock().replay_entry(entry.id.index, &records);
        Ok(())
    }

    fn encode(&self) -> Bytes {
        // The clone shares its data, so the lock is not held while the image is encoded.
        let image = self.0.lock().clone();
        image.to_bytes()
    }

    fn freeze(&self) -> FrozenState {
        let image = self.0.lock().clone();
        FrozenState::deferred(move || image.to_bytes())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        let image = match bytes {
            [] => GroupsImage::default(),
            bytes => GroupsImage::from_bytes(bytes).map_err(|error| RestoreError { reason: error.to_string() })?,
        };
        *self.0.lock() = image;
        Ok(())
    }
}
