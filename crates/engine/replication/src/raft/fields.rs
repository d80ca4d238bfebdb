//! The encoding of votes and entry IDs, the same on disk and in messages. All numbers are little endian.
//!
//! | value | |
//! |---|---|
//! | vote | 1, 8, 8: 1 when committed, else 0; term; node voted for |
//! | optional entry ID | 1 and, if that is 1, 8, 8: term, index |

use highwater_types::EntryId;

use super::types::Vote;
use crate::peer::{FrameReader, FrameWriter, Malformed};

pub(super) fn put_vote(out: &mut FrameWriter, vote: &Vote) {
    out.put_u8(u8::from(vote.committed));
    out.put_u64(vote.leader_id.term);
    out.put_u64(vote.leader_id.voted_for);
}

pub(super) fn read_vote(input: &mut FrameReader) -> Result<Vote, Malformed> {
    let is_committed = input.flag()?;
    let (term, node) = (input.u64()?, input.u64()?);
    Ok(if is_committed { Vote::new_committed(term, node) } else { Vote::new(term, node) })
}

pub(super) fn put_id(out: &mut FrameWriter, id: Option<EntryId>) {
    out.put_u8(u8::from(id.is_some()));
    if let Some(id) = id {
        out.put_u64(id.term.get());
        out.put_u64(id.index.get());
    }
}

pub(super) fn read_id(input: &mut FrameReader) -> Result<Option<EntryId>, Malformed> {
    Ok(if input.flag()? { Some(EntryId::new(input.u64()?, input.u64()?)) } else { None })
}
