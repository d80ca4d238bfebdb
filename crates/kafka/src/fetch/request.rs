//! The content of a fetch request.

use highwater_service::error::ApiError;
use highwater_types::{ErrorCode, Operation, TopicId};

use crate::context::Context;
use crate::error::Refusal;
use crate::wire::{Malformed, Reader};

pub(super) struct FetchRequest {
    pub(super) wait_ms: u32,
    pub(super) bytes_min: usize,
    pub(super) bytes_max: usize,
    pub(super) session_epoch: i32,
    pub(super) reads_committed: bool,
    pub(super) topics: Vec<Topic>,
}

impl FetchRequest {
    /// Returns whether the request relies on an earlier one in its session. Epochs 0 and -1 start and end a session,
    /// and their requests are complete.
    pub(super) fn needs_session(&self) -> bool {
        !matches!(self.session_epoch, -1 | 0)
    }
}

/// A topic, identified by its name or, in newer versions, by its id.
pub(super) struct Topic {
    pub(super) key: Key,
    pub(super) partitions: Vec<Partition>,
}

pub(super) enum Key {
    Name(String),
    Id(TopicId),
}

/// A partition of the topic.
pub(super) struct Partition {
    pub(super) index: i32,
    pub(super) current_epoch: i32,
    pub(super) offset: i64,
    pub(super) bytes_max: usize,
}

impl Topic {
    /// Returns the topic's name.
    pub(super) fn name(&self, context: &Context) -> Result<String, Refusal> {
        match &self.key {
            Key::Name(name) if name.is_empty() => {
                Err(ApiError::new(ErrorCode::InvalidTopicName, "a topic name cannot be empty").into())
            }
            Key::Name(name) => Ok(name.clone()),
            Key::Id(id) => context.topic_by_id(Operation::Read, *id).map(|topic| topic.name.to_string()),
        }
    }
}

pub(super) fn read(body: &mut Reader, version: i16) -> Result<FetchRequest, Malformed> {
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
        let key = if version >= 13 { Key::Id(body.topic_id()?) } else { Key::Name(body.text()?) };
        Ok(Topic { key, partitions: body.structs(|body| partition(body, version))? })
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
    let wait_ms = u32::try_from(wait_ms).unwrap_or(0);
    Ok(FetchRequest {
        wait_ms,
        bytes_min: size(bytes_min),
        bytes_max: size(bytes_max),
        session_epoch,
        reads_committed,
        topics,
    })
}

fn partition(body: &mut Reader, version: i16) -> Result<Partition, Malformed> {
    let index = body.i32()?;
    let current_epoch = if version >= 9 { body.i32()? } else { -1 };
    let offset = body.i64()?;
    if version >= 12 {
        let _last_epoch = body.i32()?;
    }
    if version >= 5 {
        let _log_start = body.i64()?;
    }
    Ok(Partition { index, current_epoch, offset, bytes_max: size(body.i32()?) })
}

fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}
