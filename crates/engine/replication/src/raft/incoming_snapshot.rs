//! Puts a snapshot together from the parts that a leader sends.
//!
//! Its size has no limit, because a replica has to take whatever was committed. Only the parts that arrive take memory.

use std::sync::Mutex;

use bytes::{Bytes, BytesMut};
use highwater_types::NodeId;

use super::wire::SnapshotPart;
use crate::sync::lock;

/// The parts of a snapshot that have arrived, if one is being sent.
#[derive(Default)]
pub(super) struct IncomingSnapshot(Mutex<Option<Parts>>);

struct Parts {
    from: NodeId,
    total_bytes: u64,
    bytes: BytesMut,
}

impl IncomingSnapshot {
    /// Adds a part. Returns the whole snapshot after the last part. The error is a text for the sender.
    pub(super) fn add(&self, from: NodeId, part: &SnapshotPart) -> Result<Option<Bytes>, String> {
        let mut parts = lock(&self.0);
        let SnapshotPart { position, total_bytes, .. } = *part;
        if position == 0 {
            *parts = Some(Parts { from, total_bytes, bytes: BytesMut::new() });
        }
        let continues = |so_far: &Parts| {
            (so_far.from, so_far.total_bytes, so_far.bytes.len() as u64) == (from, total_bytes, position)
        };
        let Some(so_far) = parts.as_mut().filter(|so_far| continues(so_far)) else {
            return Err("a part of a snapshot that does not follow the one before; send it from the start".to_owned());
        };
        so_far.bytes.extend_from_slice(&part.bytes);
        match so_far.bytes.len() as u64 {
            bytes if bytes < total_bytes => Ok(None),
            bytes if bytes == total_bytes => Ok(parts.take().map(|whole| whole.bytes.freeze())),
            _ => {
                *parts = None;
                Err("a snapshot is longer than its declared size".to_owned())
            }
        }
    }
}
