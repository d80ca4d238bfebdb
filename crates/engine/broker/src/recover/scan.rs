//! The first pass over a damaged log, which finds what has to be known before its entries are copied.

use highwater_storage::inspect::{Piece, Remains};
use highwater_storage::{DataDir, LogKey, MembershipEntry, framed_bytes};
use highwater_types::{EntryId, NodeId};

use super::Result;
use super::doubts::Doubts;
use crate::raft::offline::{self, SavedState};

#[derive(Debug)]
pub(super) struct Scan {
    pub(super) remains: Remains,
    /// Empty if the checkpoint is missing or damaged.
    pub(super) saved: SavedState,
    pub(super) last: Option<EntryId>,
    pub(super) membership: Option<MembershipEntry>,
    pub(super) doubts: Doubts,
    /// The size of the intact entries.
    pub(super) bytes: u64,
}

impl Scan {
    pub(super) fn of(data: &DataDir, key: LogKey) -> Result<Self> {
        let (mut remains, saved) =
            (Remains::find(data, key)?, offline::read_checkpoint(data, key)?.unwrap_or_default());
        remains.start = remains.start.into_iter().chain(saved.boundary.clone()).max_by_key(|start| start.id);
        let (mut pieces, mut doubts, mut bytes) = (remains.pieces(), Doubts::default(), 0);
        while let Some(piece) = pieces.read()? {
            doubts.note(&piece);
            if let Piece::Entry(entry) = piece {
                bytes += framed_bytes(entry.payload.len());
            }
        }
        let (last, membership) = (pieces.last, pieces.membership);
        remains.is_end_known &= last.is_some_and(|last| saved.seen.is_none_or(|seen| seen.index <= last.index));
        doubts.finish(remains.is_end_known);
        Ok(Self { remains, saved, last, membership, doubts, bytes })
    }

    /// Returns whether a node is the only voter; `None` if the log has lost its members.
    pub(super) fn is_only_voter(&self, node: NodeId) -> Result<Option<bool>> {
        let voters = self.membership.clone().map(|(_, payload)| offline::voters(payload)).transpose()?;
        Ok(voters.map(|sets| sets == [[node]]))
    }
}

/// Returns false only if a damaged log shows that it has another voter than this node. Reads the whole log.
pub(crate) fn may_be_only_voter(data: &DataDir, key: LogKey, node: NodeId) -> bool {
    !matches!(Scan::of(data, key).and_then(|scan| scan.is_only_voter(node)), Ok(Some(false)))
}
