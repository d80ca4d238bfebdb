//! The calls to the leaders of a source's partitions: offsets, batches and sizes.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_service::FetchTopic;
use highwater_service::mirrors::{Bound, FetchLimits, Fetched, Place, SourceError, SourceResult, Trouble};
use highwater_types::{Offset, ProducerId};

use super::checked;
use super::connection::Connection;
use crate::api::Api;
use crate::fetch::SKIP_DELETED;
use crate::wire::{Malformed, Reader};

/// The id of the replica in a request of a consumer.
const CONSUMER: i32 = -1;
const READ_COMMITTED: i8 = 1;
/// The part of a fetch that one partition may fill, so that the others are stored beside it.
const PARTITION_BYTES_MAX: usize = 4 << 20;
/// The longest wait for a quota within one call.
const THROTTLE_MAX: Duration = Duration::from_secs(5);

type Answered<T> = Vec<(FetchTopic, Vec<(i32, SourceResult<T>)>)>;

fn name_of(place: &Place, has_ids: bool) -> FetchTopic {
    place.id.filter(|_| has_ids).map_or_else(|| FetchTopic::Name(place.topic.clone()), FetchTopic::Id)
}

fn small(number: impl TryInto<i32>) -> i32 {
    number.try_into().unwrap_or(i32::MAX)
}

/// Returns the partitions by topic. A topic stands where its first partition does.
fn by_topic<'a, T>(all: impl Iterator<Item = (&'a Place, T)>, has_ids: bool) -> Vec<(FetchTopic, Vec<(&'a Place, T)>)> {
    let (mut topics, mut positions) = (Vec::new(), BTreeMap::new());
    for (place, value) in all {
        let position = *positions.entry(&place.topic).or_insert_with(|| {
            topics.push((name_of(place, has_ids), Vec::new()));
            topics.len() - 1
        });
        if let Some((_, partitions)) = topics.get_mut(position) {
            partitions.push((place, value));
        }
    }
    topics
}

fn in_order<'a, T>(
    places: impl Iterator<Item = &'a Place>,
    has_ids: bool,
    answered: Answered<T>,
) -> Vec<SourceResult<T>> {
    let mut found: BTreeMap<FetchTopic, BTreeMap<i32, _>> = BTreeMap::new();
    answered.into_iter().for_each(|(topic, partitions)| found.entry(topic).or_default().extend(partitions));
    let mut take = |place: &Place| found.get_mut(&name_of(place, has_ids))?.remove(&small(place.partition));
    places.map(|place| take(place).unwrap_or_else(|| Err(SourceError::lacking()))).collect()
}

impl Connection {
    pub(super) async fn list_offsets(
        &mut self,
        bound: Bound,
        places: &[Place],
    ) -> SourceResult<Vec<SourceResult<Offset>>> {
        let version = self.version(Api::ListOffsets, 4, 5)?;
        let partition = |body: &mut Reader| {
            let (number, code, _time, offset, _epoch) =
                (body.i32()?, body.i16()?, body.i64()?, body.i64()?, body.i32()?);
            Ok((number, checked(code).and_then(|()| Offset::from_wire(offset).ok_or_else(SourceError::lacking))))
        };
        let answered = self.call(
            Api::ListOffsets,
            version,
            |body| {
                body.i32(CONSUMER);
                body.i8(0);
                body.structs(by_topic(places.iter().map(|place| (place, ())), false), |body, (topic, partitions)| {
                    body.topic(&topic);
                    body.structs(partitions, |body, (place, ())| {
                        body.i32(small(place.partition));
                        body.i32(place.epoch);
                        body.i64(match bound {
                            Bound::Start => -2,
                            Bound::End => -1,
                            Bound::After(time) => time.as_ms(),
                        });
                    });
                });
            },
            |body| body.i32().and_then(|_throttle| body.structs(|it| Ok((it.topic(false)?, it.structs(partition)?)))),
        );
        Ok(in_order(places.iter(), false, answered.await?))
    }

    pub(super) async fn fetch_batches(
        &mut self,
        from: &[(Place, Offset)],
        limits: FetchLimits,
    ) -> SourceResult<Vec<SourceResult<Fetched>>> {
        let version =
            self.version(Api::Fetch, 10, if from.iter().all(|(place, _)| place.id.is_some()) { 13 } else { 12 })?;
        let has_ids = version >= 13;
        let answered = self.call(
            Api::Fetch,
            version,
            |body| {
                [CONSUMER, small(limits.wait.as_millis()), 1, small(limits.bytes)]
                    .into_iter()
                    .for_each(|it| body.i32(it));
                body.i8(READ_COMMITTED);
                // Without a session.
                body.i32(0);
                body.i32(-1);
                body.structs(
                    by_topic(from.iter().map(|(place, offset)| (place, *offset)), has_ids),
                    |body, (topic, partitions)| {
                        body.topic(&topic);
                        body.structs(partitions, |body, (place, offset)| {
                            body.i32(small(place.partition));
                            body.i32(place.epoch);
                            body.i64(offset.to_wire());
                            if version >= 12 {
                                body.i32(-1);
                            }
                            body.i64(if place.skips_deleted { SKIP_DELETED } else { -1 });
                            body.i32(small(limits.bytes.min(PARTITION_BYTES_MAX)));
                        });
                    },
                );
                body.empty_array();
                if version >= 11 {
                    body.text("");
                }
            },
            |body| read_fetch(body, version),
        );
        let (throttle, code, answered) = answered.await?;
        checked(code)?;
        if answered.is_empty() && !throttle.is_zero() {
            return wait_for_quota(throttle, from.len()).await;
        }
        Ok(in_order(from.iter().map(|(place, _)| place), has_ids, answered))
    }

    pub(super) async fn log_sizes(&mut self, places: &[Place]) -> SourceResult<Vec<SourceResult<u64>>> {
        let version = self.version(Api::DescribeLogDirs, 1, 2)?;
        let partition = |body: &mut Reader| {
            let (number, size, _lag, _is_future) = (body.i32()?, body.i64()?, body.i64()?, body.bool()?);
            Ok((number, u64::try_from(size).map_err(|_| SourceError::lacking())))
        };
        let directory = |body: &mut Reader| {
            let _code_and_path = (body.i16()?, body.text()?);
            body.structs(|it| Ok((it.topic(false)?, it.structs(partition)?)))
        };
        let answered = self.call(
            Api::DescribeLogDirs,
            version,
            |body| {
                body.structs(by_topic(places.iter().map(|place| (place, ())), false), |body, (topic, partitions)| {
                    body.topic(&topic);
                    body.array(partitions, |body, (place, ())| body.i32(small(place.partition)));
                });
            },
            |body| body.i32().and_then(|_throttle| body.structs(directory)),
        );
        Ok(in_order(places.iter(), false, answered.await?.concat()))
    }
}

/// Beyond a quota, a broker answers without partitions, and does not read from the connection for the time that it names.
/// If that is too long to wait, the whole call fails, so that the connection is not kept.
async fn wait_for_quota(throttle: Duration, partitions: usize) -> SourceResult<Vec<SourceResult<Fetched>>> {
    tokio::time::sleep(throttle.min(THROTTLE_MAX)).await;
    let error = Trouble::Throttled.with("the login has exceeded its quota");
    if throttle <= THROTTLE_MAX { Ok(vec![Err(error); partitions]) } else { Err(error) }
}

fn read_fetch(body: &mut Reader, version: i16) -> Result<(Duration, i16, Answered<Fetched>), Malformed> {
    let (throttle_ms, code, _session) = (body.i32()?, body.i16()?, body.i32()?);
    let throttle = Duration::from_millis(throttle_ms.try_into().unwrap_or(0));
    let partition = |body: &mut Reader| {
        let (number, code, marks) = (body.i32()?, body.i16()?, [body.i64()?, body.i64()?, body.i64()?]);
        let aborted = body.nullable_array(|body| {
            let (producer, first) = (ProducerId::new(body.i64()?), body.i64()?);
            body.tags().map(|()| (Offset::from_wire(first).unwrap_or_default(), producer))
        })?;
        if version >= 11 {
            let _preferred_replica = body.i32()?;
        }
        let (batches, aborted) = (body.nullable_bytes()?.unwrap_or_default(), aborted.unwrap_or_default());
        let fetched = match marks.map(Offset::from_wire) {
            [Some(high_watermark), Some(last_stable), log_start] => {
                Ok(Fetched { batches, log_start: log_start.unwrap_or_default(), last_stable, high_watermark, aborted })
            }
            _ => Err(SourceError::lacking()),
        };
        Ok((number, checked(code).and(fetched)))
    };
    Ok((throttle, code, body.structs(|body| Ok((body.topic(version >= 13)?, body.structs(partition)?)))?))
}
