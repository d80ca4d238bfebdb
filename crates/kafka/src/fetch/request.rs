//! The content of a fetch request.

use std::time::Duration;

use highwater_service::{Fetch, FetchPartition, FetchTopic};

use crate::wire::{Malformed, Reader};

/// Reads a request; `None` if it relies on an earlier one in its session.
pub(super) fn read(body: &mut Reader, version: i16, turn: usize) -> Result<Option<Fetch>, Malformed> {
    if version < 15 {
        let _replica = body.i32()?;
    }
    let (wait_ms, bytes_min, bytes_max) = (body.i32()?, body.i32()?, body.i32()?);
    let reads_committed = body.bool()?;
    if version >= 7 {
        let _session_id = body.i32()?;
    }
    let session_epoch = if version >= 7 { body.i32()? } else { -1 };
    let topics = body.structs(|body| {
        let topic = if version >= 13 { FetchTopic::Id(body.topic_id()?) } else { FetchTopic::Name(body.text()?) };
        Ok((topic, body.structs(|body| partition(body, version))?))
    })?;
    if version >= 7 {
        // Partitions to remove from the session; there are no sessions.
        let _forgotten = body.structs(|body| {
            match version >= 13 {
                true => drop(body.topic_id()?),
                false => drop(body.text()?),
            }
            body.array(Reader::i32).map(drop)
        })?;
    }
    if version >= 11 {
        let _rack = body.text()?;
    }
    body.tags()?;
    let wait = Duration::from_millis(u64::try_from(wait_ms).unwrap_or(0));
    let fetch = Fetch { topics, bytes_max: size(bytes_max), bytes_min: size(bytes_min), wait, reads_committed, turn };
    // Epochs 0 and -1 start and end a session, and their requests are complete.
    Ok(matches!(session_epoch, -1 | 0).then_some(fetch))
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
