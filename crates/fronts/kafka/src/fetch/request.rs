//! The content of a fetch request.

use std::time::Duration;

use highwater_service::{Fetch, FetchPartition, FetchTopic, ReaderRack};

use super::SKIP_DELETED;
use super::session::{CLOSING_EPOCH, NO_SESSION};
use crate::wire::{Malformed, Reader};

/// A request. In a session, `fetch` has only the partitions that are new or changed.
pub(super) struct Request {
    pub(super) fetch: Fetch,
    pub(super) session_id: i32,
    pub(super) session_epoch: i32,
    /// The partitions that leave the session.
    pub(super) forgotten: Vec<(FetchTopic, Vec<i32>)>,
    pub(super) has_topic_ids: bool,
}

/// Reads a request. `rack` is that of the connection's last request, and is replaced if this one names another.
pub(super) fn read(
    body: &mut Reader,
    version: i16,
    turn: usize,
    rack: &mut Option<ReaderRack>,
) -> Result<Request, Malformed> {
    if version < 15 {
        let _replica = body.i32()?;
    }
    let (wait_ms, bytes_min, bytes_max) = (body.i32()?, body.size()?, body.size()?);
    let reads_committed = body.bool()?;
    let (session_id, session_epoch) =
        if version >= 7 { (body.i32()?, body.i32()?) } else { (NO_SESSION, CLOSING_EPOCH) };
    let has_topic_ids = version >= 13;
    let topic = |body: &mut Reader| body.topic(has_topic_ids);
    let topics = body.structs(|body| Ok((topic(body)?, body.structs(|body| partition(body, version))?)))?;
    let forgotten = match version >= 7 {
        true => body.structs(|body| Ok((topic(body)?, body.array(Reader::i32)?)))?,
        false => Vec::new(),
    };
    let named = if version >= 11 { body.text()? } else { String::new() };
    if rack.as_ref().map_or("", ReaderRack::name) != named {
        *rack = ReaderRack::new(&named);
    }
    body.tags()?;
    let wait = Duration::from_millis(u64::try_from(wait_ms).unwrap_or(0));
    let fetch = Fetch { topics, bytes_max, bytes_min, wait, reads_committed, turn, rack: rack.clone() };
    Ok(Request { fetch, session_id, session_epoch, forgotten, has_topic_ids })
}

fn partition(body: &mut Reader, version: i16) -> Result<FetchPartition, Malformed> {
    let partition = body.i32()?;
    let leader_epoch = if version >= 9 { body.leader_epoch()? } else { None };
    let offset = body.i64()?;
    if version >= 12 {
        let _last_epoch = body.i32()?;
    }
    let skips_deleted = version >= 5 && body.i64()? == SKIP_DELETED;
    Ok(FetchPartition { partition, leader_epoch, offset, skips_deleted, bytes_max: body.size()? })
}
