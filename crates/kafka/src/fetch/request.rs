//! The content of a fetch request.

use std::time::Duration;

use highwater_service::{Fetch, FetchPartition, FetchTopic};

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

pub(super) fn read(body: &mut Reader, version: i16, turn: usize) -> Result<Request, Malformed> {
    if version < 15 {
        let _replica = body.i32()?;
    }
    let (wait_ms, bytes_min, bytes_max) = (body.i32()?, body.i32()?, body.i32()?);
    let reads_committed = body.bool()?;
    let (session_id, session_epoch) =
        if version >= 7 { (body.i32()?, body.i32()?) } else { (NO_SESSION, CLOSING_EPOCH) };
    let has_topic_ids = version >= 13;
    let topic = |body: &mut Reader| match has_topic_ids {
        true => body.topic_id().map(FetchTopic::Id),
        false => body.text().map(FetchTopic::Name),
    };
    let topics = body.structs(|body| Ok((topic(body)?, body.structs(|body| partition(body, version))?)))?;
    let forgotten = match version >= 7 {
        true => body.structs(|body| Ok((topic(body)?, body.array(Reader::i32)?)))?,
        false => Vec::new(),
    };
    if version >= 11 {
        let _rack = body.text()?;
    }
    body.tags()?;
    let wait = Duration::from_millis(u64::try_from(wait_ms).unwrap_or(0));
    let fetch = Fetch { topics, bytes_max: size(bytes_max), bytes_min: size(bytes_min), wait, reads_committed, turn };
    Ok(Request { fetch, session_id, session_epoch, forgotten, has_topic_ids })
}

fn partition(body: &mut Reader, version: i16) -> Result<FetchPartition, Malformed> {
    let partition = body.i32()?;
    let leader_epoch = if version >= 9 { body.leader_epoch()? } else { None };
    let offset = body.i64()?;
    if version >= 12 {
        let _last_epoch = body.i32()?;
    }
    if version >= 5 {
        let _log_start = body.i64()?;
    }
    Ok(FetchPartition { partition, leader_epoch, offset, bytes_max: size(body.i32()?) })
}

fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}
