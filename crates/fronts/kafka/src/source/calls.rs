//! The calls that describe a source: its topics, settings, groups and rules.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_service::mirrors::{
    Bound, Broker, FetchLimits, Fetched, Layout, Place, Position, SourceCall, SourceError, SourceGroup, SourceMember,
    SourceResult, SourceSetting, TopicLayout, Trouble,
};
use highwater_types::{AccessRule, Offset, OffsetRange, Operation, TopicId};

use super::checked;
use super::connection::Connection;
use crate::acls;
use crate::api::Api;
use crate::describe_configs::{GROUP, TOPIC};
use crate::error::KafkaCode;
use crate::wire::{Malformed, Reader, Writer};

const NO_ID: TopicId = TopicId::from_bytes([0; 16]);
/// The source of a setting that nobody has set.
const DEFAULT: i8 = 5;

impl Broker for Connection {
    fn layout<'a>(&'a mut self, topics: Option<&'a [String]>) -> SourceCall<'a, Layout> {
        Box::pin(async move {
            let version = self.version(Api::Metadata, 7, 12)?;
            self.call(
                Api::Metadata,
                version,
                |body| write_layout(body, version, topics),
                |body| read_layout(body, version),
            )
            .await
        })
    }

    fn offsets<'a>(&'a mut self, bound: Bound, places: &'a [Place]) -> SourceCall<'a, Vec<SourceResult<Offset>>> {
        Box::pin(self.list_offsets(bound, places))
    }

    fn fetch<'a>(
        &'a mut self,
        from: &'a [(Place, Offset)],
        limits: FetchLimits,
    ) -> SourceCall<'a, Vec<SourceResult<Fetched>>> {
        Box::pin(self.fetch_batches(from, limits))
    }

    fn sizes<'a>(&'a mut self, places: &'a [Place]) -> SourceCall<'a, Vec<SourceResult<u64>>> {
        Box::pin(self.log_sizes(places))
    }

    fn settings<'a>(&'a mut self, topics: &'a [String]) -> SourceCall<'a, Vec<SourceResult<Vec<SourceSetting>>>> {
        Box::pin(self.describe_settings(TOPIC, topics))
    }

    fn groups(&mut self) -> SourceCall<'_, Vec<SourceGroup>> {
        Box::pin(self.list_groups())
    }

    fn members<'a>(&'a mut self, group: &'a SourceGroup) -> SourceCall<'a, SourceResult<Vec<SourceMember>>> {
        Box::pin(self.describe_members(group))
    }

    fn group_settings<'a>(&'a mut self, groups: &'a [String]) -> SourceCall<'a, Vec<SourceResult<Vec<SourceSetting>>>> {
        Box::pin(async move {
            // This version came with Kafka 4.0, as did the settings of groups.
            if self.version(Api::ConsumerGroupDescribe, 1, i16::MAX).is_err() {
                return Ok(vec![Ok(Vec::new()); groups.len()]);
            }
            self.describe_settings(GROUP, groups).await
        })
    }

    fn positions<'a>(
        &'a mut self,
        group: &'a SourceGroup,
        needs_stable: bool,
    ) -> SourceCall<'a, SourceResult<Vec<Position>>> {
        match group.is_share {
            true => Box::pin(self.share_offsets(&group.name)),
            false => Box::pin(self.committed_offsets(&group.name, needs_stable)),
        }
    }

    fn finished<'a>(&'a mut self, group: &'a str, place: &'a Place) -> SourceCall<'a, SourceResult<Vec<OffsetRange>>> {
        Box::pin(self.share_state(group, place))
    }

    fn rules(&mut self) -> SourceCall<'_, SourceResult<Vec<Result<AccessRule, String>>>> {
        Box::pin(async move {
            let version = self.version(Api::DescribeAcls, 1, 1)?;
            let (code, rules) = self.call(Api::DescribeAcls, version, acls::write_any, acls::read_described).await?;
            Ok(if code == KafkaCode::SECURITY_DISABLED.number() {
                Ok(Vec::new())
            } else {
                checked(code).map(|()| rules)
            })
        })
    }

    fn ask_as_standby(&mut self, request: Bytes) -> SourceCall<'_, Bytes> {
        Box::pin(async move {
            let read = |body: &mut Reader| Ok((body.nullable_text()?, body.bytes()?));
            let answer = self.call(Api::DescribeForStandby, 0, |body| body.bytes(&request), read).await;
            let needs = |error| {
                Trouble::Invalid
                    .with(format!("{error}; the source of a standby is Highwater at feature level 19 or above"))
            };
            let (refusal, answer) = answer.map_err(needs)?;
            refusal.map_or(Ok(answer), |text| Err(Trouble::Login.with(text)))
        })
    }
}

impl Connection {
    async fn describe_settings(
        &mut self,
        kind: i8,
        names: &[String],
    ) -> SourceResult<Vec<SourceResult<Vec<SourceSetting>>>> {
        let version = self.version(Api::DescribeConfigs, 1, 2)?;
        let write = |body: &mut Writer| {
            body.structs(names, |body, name| {
                body.i8(kind);
                body.text(name);
                body.null_array();
            });
            body.bool(false);
        };
        let mut found = self.call(Api::DescribeConfigs, version, write, read_settings).await?;
        Ok(names.iter().map(|name| found.remove(name).unwrap_or_else(|| Err(SourceError::lacking()))).collect())
    }
}

fn write_layout(body: &mut Writer, version: i16, topics: Option<&[String]>) {
    match topics {
        Some(topics) => body.structs(topics, |body, topic| {
            if version >= 10 {
                body.topic_id(NO_ID);
            }
            body.text(topic);
        }),
        None => body.null_array(),
    }
    // Whether missing topics are created, and whether the permissions for the cluster and the topics are told.
    body.bool(false);
    if (8..=10).contains(&version) {
        body.bool(false);
    }
    if version >= 8 {
        body.bool(topics.is_none());
    }
}

fn read_layout(body: &mut Reader, version: i16) -> Result<Layout, Malformed> {
    let _throttle = body.i32()?;
    let brokers = body.structs(|body| {
        let (id, host, port, _rack) = (body.i32()?, body.text()?, body.i32()?, body.nullable_text()?);
        Ok((
            id,
            if host.contains(':') && !host.starts_with('[') {
                format!("[{host}]:{port}")
            } else {
                format!("{host}:{port}")
            },
        ))
    })?;
    let (cluster, _controller) = (body.nullable_text()?.unwrap_or_default(), body.i32()?);
    let topics = body.structs(|body| {
        let (code, name) = (body.i16()?, body.nullable_text()?.unwrap_or_default());
        let id = if version >= 10 { Some(body.topic_id()?).filter(|id| *id != NO_ID) } else { None };
        let is_internal = body.bool()?;
        let mut partitions = body.structs(|body| {
            let (_code, number, leader) = (body.i16()?, body.i32()?, (body.i32()?, body.i32()?));
            (0..3).try_for_each(|_| body.array(|it| it.i32().map(drop)).map(drop)).map(|()| (number, leader))
        })?;
        partitions.sort_unstable();
        let allowed = if version >= 8 { body.i32()? } else { i32::MIN };
        let is_forbidden = allowed >= 0 && allowed & (1 << Operation::Read.number()) == 0;
        let is_whole = (0..).zip(&partitions).all(|(expected, (number, _))| *number == expected);
        let topic =
            TopicLayout { id, is_internal, is_forbidden, leaders: partitions.into_iter().map(|it| it.1).collect() };
        let found = checked(code).and_then(|()| is_whole.then_some(topic).ok_or_else(SourceError::lacking));
        Ok((code != KafkaCode::UNKNOWN_TOPIC_OR_PARTITION.number()).then_some((name, found)))
    })?;
    Ok(Layout { cluster, brokers: brokers.into_iter().collect(), topics: topics.into_iter().flatten().collect() })
}

fn read_settings(body: &mut Reader) -> Result<BTreeMap<String, SourceResult<Vec<SourceSetting>>>, Malformed> {
    let _throttle = body.i32()?;
    let topics = body.structs(|body| {
        let code = body.i16()?;
        let _message = body.nullable_text()?;
        let kind = body.i8()?;
        let topic = body.text()?;
        let settings = body.structs(|body| {
            let name = body.text()?;
            let value = body.nullable_text()?;
            // Highwater lists the limits of the node among the settings of a group, as read-only ones.
            let is_of_node = body.bool()? && kind == GROUP;
            let is_default = body.i8()? == DEFAULT || is_of_node;
            let _is_secret = body.bool()?;
            let _synonyms = body.structs(|it| Ok((it.text()?, it.nullable_text()?, it.i8()?)))?;
            Ok(value.map(|value| SourceSetting { name, value, is_default }))
        })?;
        Ok((topic, checked(code).map(|()| settings.into_iter().flatten().collect())))
    })?;
    Ok(topics.into_iter().collect())
}
