//! Limits the large checkpoints that are read or written at the same time.
//!
//! A checkpoint is a second copy of a state. At a start and at a stop, all replicas want theirs at once, and a node that has
//! the memory for its states need not have twice as much.

use highwater_storage::Log;

use super::checkpoint::{self, CheckpointError};
use super::codec::Checkpoint;
use crate::admission::{ByteBudget, BytePermit};
use crate::runtime::blocking;

/// A checkpoint up to this size is not counted, and waits for no other.
const SMALL_BYTES: usize = 64 << 10;
/// The size of the others together. A larger one is alone.
const TOTAL_BYTES: usize = 16 << 20;

/// Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(super) struct CheckpointMemory(ByteBudget);

impl CheckpointMemory {
    pub(super) fn new() -> Self {
        Self(ByteBudget::new(TOTAL_BYTES))
    }

    /// Takes the memory for a checkpoint if it is free. The error is the size to wait for.
    pub(super) fn try_take(&self, bytes: usize) -> Result<Option<BytePermit>, usize> {
        if bytes <= SMALL_BYTES {
            return Ok(None);
        }
        self.0.try_acquire(bytes.min(TOTAL_BYTES)).map(Some).ok_or(bytes)
    }

    pub(super) async fn take(&self, bytes: usize) -> Option<BytePermit> {
        if bytes <= SMALL_BYTES {
            return None;
        }
        self.0.acquire(bytes.min(TOTAL_BYTES)).await.ok()
    }

    /// Reads the checkpoint of a log. The caller keeps the permit until it has restored the state.
    pub(super) async fn load(&self, log: &Log) -> Result<(Checkpoint, Option<BytePermit>), CheckpointError> {
        let memory = self.clone();
        let own = log.clone();
        let at_once = blocking(move || {
            memory.try_take(own.checkpoint_bytes().unwrap_or(0)).map(|permit| (checkpoint::load(&own), permit))
        });
        let (loaded, permit) = match at_once.await.map_err(|_| CheckpointError::Interrupted)? {
            Ok(done) => done,
            Err(bytes) => {
                let permit = self.take(bytes).await;
                let own = log.clone();
                (blocking(move || checkpoint::load(&own)).await.unwrap_or(Err(CheckpointError::Interrupted)), permit)
            }
        };
        Ok((loaded?, permit))
    }
}
