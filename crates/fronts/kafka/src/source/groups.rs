//! The calls to the coordinators of a source: its groups, their members and their positions.

use highwater_service::mirrors::{Place, Position, SourceError, SourceGroup, SourceMember, SourceResult, Trouble};
use highwater_types::{Offset, OffsetRange};

use super::checked;
use super::connection::{Connection, Form};
use crate::api::Api;
use crate::error::KafkaCode;
use crate::wire::{Malformed, Reader, Writer};

/// No topic has a longer name, and each position gets a copy of it.
const NAME_BYTES_MAX: usize = 249;
const READ_SHARE_STATE: Form = Form { key: 84, name: "ReadShareGroupState", version: 0, is_flexible: true };
/// The states of records that are never delivered again: acknowledged and archived.
const FINISHED: [i8; 2] = [2, 4];

/// The members of a group; `None` if it is not of the kind that the call describes.
type Members = SourceResult<Option<Vec<SourceMember>>>;

impl Connection {
    pub(super) async fn list_groups(&mut self) -> SourceResult<Vec<SourceGroup>> {
        let version = self.version(Api::ListGroups, 1, 4)?;
        let has_states = version >= 4;
        let write = |body: &mut Writer| {
            if has_states {
                body.empty_array();
            }
        };
        let group = |body: &mut Reader| {
            let name = body.text()?;
            let kind = body.text()?;
            let state = if has_states { Some(body.text()?) } else { None };
            let has_members = state.map(|state| state != "Empty" && state != "Dead");
            // The groups of Connect's workers and of schema registries only elect a leader.
            let reads = kind != "connect" && kind != "sr";
            Ok(reads.then_some(SourceGroup { name, is_share: kind == "share", has_members }))
        };
        let read = |body: &mut Reader| Ok((body.i32()?, body.i16()?, body.structs(group)?));
        let (_throttle, code, groups) = self.call(Api::ListGroups, version, write, read).await?;
        checked(code).map(|()| groups.into_iter().flatten().collect())
    }

    /// Each protocol of groups has a call of its own, which does not know the other groups.
    pub(super) async fn describe_members(
        &mut self,
        group: &SourceGroup,
    ) -> SourceResult<SourceResult<Vec<SourceMember>>> {
        let write_name = |body: &mut Writer| body.array([&group.name], |body, name| body.text(name));
        let mut members = Ok(None);
        if !group.is_share {
            let version = self.version(Api::DescribeGroups, 1, 2)?;
            members = self.call(Api::DescribeGroups, version, write_name, read_classic_group).await?;
        }
        let api = if group.is_share { Api::ShareGroupDescribe } else { Api::ConsumerGroupDescribe };
        let version = i16::from(group.is_share);
        if members == Ok(None) && self.version(api, version, version).is_ok() {
            let write = |body: &mut Writer| {
                write_name(body);
                body.bool(false);
            };
            members = self.call(api, version, write, |body| read_group(body, group.is_share)).await?;
        }
        // For a further protocol, such as that of Streams, only the list tells that there is a member.
        let listed = Vec::from_iter((group.has_members == Some(true)).then(SourceMember::default));
        Ok(members.map(|members| members.unwrap_or(listed)))
    }

    pub(super) async fn committed_offsets(
        &mut self,
        group: &str,
        needs_stable: bool,
    ) -> SourceResult<SourceResult<Vec<Position>>> {
        let version = self.version(Api::OffsetFetch, 5, 7)?;
        let write = |body: &mut Writer| {
            body.text(group);
            body.null_array();
            if version >= 7 {
                body.bool(needs_stable);
            }
        };
        self.call(Api::OffsetFetch, version, write, read_positions).await
    }

    pub(super) async fn share_offsets(&mut self, group: &str) -> SourceResult<SourceResult<Vec<Position>>> {
        let version = match self.version(Api::DescribeShareGroupOffsets, 0, 1) {
            Ok(version) => version,
            // The other groups can still be read.
            Err(error) => return Ok(Err(error)),
        };
        let write = |body: &mut Writer| {
            body.structs([group], |body, group| {
                body.text(group);
                body.null_array();
            });
        };
        self.call(Api::DescribeShareGroupOffsets, version, write, |body| read_share_offsets(body, version)).await
    }

    /// The epoch must be the stored one. The broker would store a higher one, and then refuse the partition's leader.
    pub(super) async fn share_state(
        &mut self,
        group: &str,
        place: &Place,
    ) -> SourceResult<SourceResult<Vec<OffsetRange>>> {
        if !self.serves(READ_SHARE_STATE) {
            return Ok(Err(Trouble::Invalid.with("the broker does not tell the state of share groups")));
        }
        let Some(id) = place.id else { return Ok(Err(SourceError::lacking())) };
        let write = |body: &mut Writer| {
            body.text(group);
            body.structs([id], |body, id| {
                body.topic_id(id);
                body.structs([place], |body, place| {
                    body.i32(place.partition.cast_signed());
                    body.i32(place.epoch);
                });
            });
        };
        let read = |body: &mut Reader| body.structs(|body| body.topic_id().and_then(|_id| body.structs(read_finished)));
        let topics = self.call_in(READ_SHARE_STATE, write, read).await?;
        Ok(topics.into_iter().flatten().next().unwrap_or_else(|| Err(SourceError::lacking())))
    }
}

fn read_finished(body: &mut Reader) -> Result<SourceResult<Vec<OffsetRange>>, Malformed> {
    let _partition = body.i32()?;
    let code = read_code(body)?;
    let _state_epoch = body.i32()?;
    let passed = Offset::from_wire(body.i64()?).map(|start| OffsetRange::new(Offset::ZERO, start));
    let batches = body.structs(|body| {
        let first = Offset::from_wire(body.i64()?);
        let last = Offset::from_wire(body.i64()?);
        let is_finished = FINISHED.contains(&body.i8()?);
        let _deliveries = body.i16()?;
        let bounds = first.zip(last).filter(|(first, last)| is_finished && first <= last);
        Ok(bounds.map(|(first, last)| OffsetRange::new(first, last.saturating_add(1))))
    })?;
    Ok(checked(code).map(|()| batches.into_iter().flatten().chain(passed).collect()))
}

/// Reads an answer about one group.
fn read_one<T>(
    body: &mut Reader,
    group: impl FnMut(&mut Reader) -> Result<SourceResult<T>, Malformed>,
) -> Result<SourceResult<T>, Malformed> {
    let _throttle = body.i32()?;
    Ok(body.structs(group)?.pop().unwrap_or_else(|| Err(SourceError::lacking())))
}

fn read_code(body: &mut Reader) -> Result<i16, Malformed> {
    let code = body.i16()?;
    let _message = body.nullable_text()?;
    Ok(code)
}

fn read_classic_group(body: &mut Reader) -> Result<Members, Malformed> {
    read_one(body, |body| {
        let code = body.i16()?;
        let _name = body.text()?;
        let is_known = body.text()? != "Dead";
        let _protocol = [body.text()?, body.text()?];
        let members = body.structs(|body| {
            let _ids = [body.text()?, body.text()?];
            let host = body.text()?;
            let mut subscription = Reader::new(body.bytes()?, false);
            let _assignment = body.bytes()?;
            // It is empty during a rebalance.
            let topics = subscription.i16().and_then(|_version| subscription.array(Reader::text));
            Ok(SourceMember { host, topics: topics.unwrap_or_default() })
        })?;
        Ok(checked(code).map(|()| is_known.then_some(members)))
    })
}

fn read_group(body: &mut Reader, is_share: bool) -> Result<Members, Malformed> {
    read_one(body, |body| {
        let code = read_code(body)?;
        let _name_and_state = [body.text()?, body.text()?];
        let _epochs = [body.i32()?, body.i32()?];
        let _assignor = body.text()?;
        let members = body.structs(|body| read_member(body, is_share))?;
        let _operations = body.i32()?;
        // A group is not described if one of its topics is hidden from the login.
        let untold =
            [KafkaCode::GROUP_ID_NOT_FOUND, KafkaCode::UNSUPPORTED_VERSION, KafkaCode::TOPIC_AUTHORIZATION_FAILED];
        if untold.iter().any(|untold| untold.number() == code) {
            return Ok(Ok(None));
        }
        Ok(checked(code).map(|()| Some(members)))
    })
}

fn read_member(body: &mut Reader, is_share: bool) -> Result<SourceMember, Malformed> {
    let _id = body.text()?;
    if !is_share {
        let _instance = body.nullable_text()?;
    }
    let _rack = body.nullable_text()?;
    let _epoch = body.i32()?;
    let _client = body.text()?;
    let host = body.text()?;
    let mut topics = body.array(Reader::text)?;
    if !is_share {
        let _pattern = body.nullable_text()?;
        topics.extend(read_assigned(body)?);
    }
    topics.extend(read_assigned(body)?);
    Ok(SourceMember { host, topics })
}

fn read_assigned(body: &mut Reader) -> Result<Vec<String>, Malformed> {
    let topics = body.structs(|body| {
        let _id = body.topic_id()?;
        let name = body.text()?;
        body.array(Reader::i32).map(|_partitions| name)
    })?;
    body.tags().map(|()| topics)
}

fn read_share_offsets(body: &mut Reader, version: i16) -> Result<SourceResult<Vec<Position>>, Malformed> {
    let position = |body: &mut Reader, topic: &str, id| {
        let partition = u32::try_from(body.i32()?).ok();
        let offset = Offset::from_wire(body.i64()?);
        let epoch = body.i32()?;
        let unfinished = if version >= 1 { u64::try_from(body.i64()?).ok() } else { None };
        let result = checked(read_code(body)?);
        if topic.len() > NAME_BYTES_MAX {
            return Ok(Ok(None));
        }
        let Some(offset) = offset else {
            return Ok(result.map(|()| partition.map(|number| Position::unknown(topic, number))));
        };
        let position = |partition| Position {
            topic: topic.to_owned(),
            partition,
            offset,
            metadata: String::new(),
            unfinished,
            state: (epoch >= 0).then(|| Place {
                topic: topic.to_owned(),
                id: Some(id),
                partition,
                epoch,
                skips_deleted: false,
            }),
            is_unknown: false,
        };
        Ok(result.map(|()| partition.map(position)))
    };
    read_one(body, |body| {
        let _name = body.text()?;
        let topics = body.structs(|body| {
            let topic = body.text()?;
            let id = body.topic_id()?;
            body.structs(|body| position(body, &topic, id))
        })?;
        let code = read_code(body)?;
        if code == KafkaCode::GROUP_ID_NOT_FOUND.number() {
            return Ok(Ok(Vec::new()));
        }
        Ok(checked(code).and_then(|()| topics.into_iter().flatten().filter_map(Result::transpose).collect()))
    })
}

fn read_positions(body: &mut Reader) -> Result<SourceResult<Vec<Position>>, Malformed> {
    let _throttle = body.i32()?;
    let topics = body.topics(|it| Ok((it.i32()?, it.i64()?, it.i32()?, it.nullable_text()?, it.i16()?)))?;
    let mut result = checked(body.i16()?);
    let mut positions = Vec::new();
    for (topic, partitions) in topics.into_iter().filter(|(topic, _)| topic.len() <= NAME_BYTES_MAX) {
        for (number, offset, _epoch, metadata, code) in partitions {
            result = result.and(checked(code));
            if let (Ok(partition), Some(offset)) = (u32::try_from(number), Offset::from_wire(offset)) {
                positions.push(Position {
                    topic: topic.clone(),
                    partition,
                    offset,
                    metadata: metadata.unwrap_or_default(),
                    unfinished: None,
                    state: None,
                    is_unknown: false,
                });
            }
        }
    }
    Ok(result.map(|()| positions))
}
