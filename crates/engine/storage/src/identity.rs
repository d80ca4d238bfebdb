//! Identity of a data directory: its cluster, node and UUID.
//!
//! Owns: the payload of the sealed file `identity`. Never: changes it. The id of a removed node is not used again, so a
//! directory with a different identity is an operating mistake, and the start is refused.
//!
//! A directory that is about to join a cluster has only a UUID. The file `joining` stores it as an identity with an
//! empty cluster and node 0. It is ignored once `identity` exists.
//!
//! | bytes | field |
//! |---|---|
//! | 16 | cluster |
//! | 8 | node, little endian |
//! | 16 | node UUID |

use std::path::{Path, PathBuf};

use highwater_types::{ClusterId, NodeId, NodeUuid};
use thiserror::Error;

use crate::codec::take;
use crate::disk::Disk;
use crate::error::{Damage, FileError};
use crate::sealed_file::{self, FileKind};

const IDENTITY_BYTES: usize = 40;

/// Cluster, node and UUID of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    pub cluster: ClusterId,
    /// The node's id in the cluster.
    pub node: NodeId,
    /// UUID of this data directory, generated when the node first starts on it.
    pub uuid: NodeUuid,
}

impl std::fmt::Display for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "node {} ({}) of cluster {}", self.node, self.uuid, self.cluster)
    }
}

/// Reason why an identity was not set.
#[derive(Debug, Error)]
pub enum SetIdentityError {
    /// The directory already has another identity.
    #[error("{} says that this directory is {present}; it cannot become {wanted}", file.display())]
    AlreadySet {
        file: PathBuf,
        /// Identity in the file.
        present: Identity,
        /// Requested identity.
        wanted: Identity,
    },
    /// The file cannot be written.
    #[error(transparent)]
    File(#[from] FileError),
}

impl Identity {
    /// Returns the identity of a directory that is not part of a cluster yet.
    pub(crate) const fn joining(uuid: NodeUuid) -> Self {
        Self { cluster: ClusterId::from_bytes([0; 16]), node: NodeId::new(0), uuid }
    }

    pub(crate) fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Self>, FileError> {
        let Some(sealed) = sealed_file::read(disk, path, FileKind::Identity)? else { return Ok(None) };
        let (expected, found) = (IDENTITY_BYTES as u64, sealed.payload.len() as u64);
        let identity = if expected == found { Self::decode(&sealed.payload) } else { None };
        identity.map(Some).ok_or_else(|| FileError::damaged(path, Damage::BadLength { expected, found }))
    }

    pub(crate) fn write(&self, disk: &dyn Disk, path: &Path) -> Result<(), FileError> {
        let payload = [&self.cluster.to_bytes()[..], &self.node.get().to_le_bytes(), &self.uuid.to_bytes()].concat();
        sealed_file::write(disk, path, FileKind::Identity, &payload)
    }

    fn decode(mut payload: &[u8]) -> Option<Self> {
        let cluster = ClusterId::from_bytes(take(&mut payload)?);
        let node = NodeId::new(u64::from_le_bytes(take(&mut payload)?));
        Some(Self { cluster, node, uuid: NodeUuid::from_bytes(take(&mut payload)?) })
    }
}
