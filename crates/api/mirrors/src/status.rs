//! The status of mirrors: what the metadata says, joined with what the leaders and the controller report.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_api_core::{ApiError, Result, locked};
use highwater_metadata::mirror::{Mirror, Mirrored, Phase, Stage};
use highwater_metadata::{MetadataImage, Topic};
use highwater_proto::{methods, v1};
use highwater_types::{FeatureLevel, Offset, TopicPartition};

use crate::uptime::Uptime;
use crate::{MirrorService, findings};

const NODE_TIMEOUT: Duration = Duration::from_secs(2);
/// The most omissions and groups in a status.
const LISTED_MAX: usize = 2_000;

impl MirrorService {
    /// Returns the status of mirrors, or this node's part of it for another node.
    pub async fn list_mirrors(&self, request: v1::ListMirrorsRequest) -> Result<v1::ListMirrorsResponse> {
        let image = self.router.image();
        let mirrors = match request.name.as_str() {
            "" => image.mirrors().cloned().collect(),
            name => vec![self.mirror(name)?],
        };
        if mirrors.is_empty() {
            return Ok(v1::ListMirrorsResponse::default());
        }
        let (others, _) =
            self.ask_other_nodes(FeatureLevel::NINETEEN, methods::LIST_MIRRORS, &request, NODE_TIMEOUT).await;
        let status = |mirror: &Mirror| {
            let mut status = self.local_status(&image, mirror);
            others
                .iter()
                .flat_map(|it| &it.mirrors)
                .filter(|it| it.name == mirror.name)
                .for_each(|it| join(&mut status, it));
            if self.may_ask_others() {
                add_totals(&mut status, mirror);
                findings::complete(&mut status, &image, mirror);
            }
            status
        };
        Ok(v1::ListMirrorsResponse { mirrors: mirrors.iter().map(|mirror| status(mirror)).collect() })
    }

    pub(crate) async fn mirror_status(&self, name: &str) -> Result<v1::Mirror> {
        let listed = Box::pin(self.list_mirrors(v1::ListMirrorsRequest { name: name.to_owned() })).await?;
        listed.mirrors.into_iter().next().ok_or_else(ApiError::shutting_down)
    }

    pub(crate) fn local_status(&self, image: &MetadataImage, mirror: &Mirror) -> v1::Mirror {
        let board = self.state().mirrors.board(&mirror.name);
        let now = Uptime::now(&self.clock);
        let board = locked(&board);
        let partition = |topic: &Topic, copy: &Mirrored, id: TopicPartition| {
            let number = id.partition.get();
            let progress = board.partitions.get(&id);
            let end = copy.ends.get(number as usize).copied().or(progress.and_then(|it| it.end));
            let polled = board
                .report
                .as_ref()
                .and_then(|it| it.source_ends.get(&topic.name)?.get(number as usize)?.clone().ok());
            v1::MirroredPartition {
                partition: number,
                copied: end.map(|end| end.copied).or(progress.and_then(|it| it.copied)).map(Offset::get),
                source_end: polled.max(progress.and_then(|it| it.source_end)).map(Offset::get),
                lag_ms: progress.and_then(|it| it.lag_ms(now)),
                opens_at: end.map(|end| end.next.get()),
                term: progress.map_or(0, |it| it.term.get()),
                skips: progress.map_or(0, |it| it.skips),
                lacks_saved_messages: progress.is_some_and(|it| it.lacks_saved_messages),
            }
        };
        let topic = |(topic, copy): (&std::sync::Arc<Topic>, &Mirrored)| {
            let ids = topic.numbered_partitions().map(|(partition, _)| TopicPartition { topic: topic.id, partition });
            let partitions = ids.map(|id| partition(topic, copy, id)).collect();
            let absent_at = board.report.as_ref().and_then(|it| it.absent_at.get(topic.name.as_str()));
            v1::MirroredTopic {
                // A new topic lacks nothing that is older than itself. This counts until its leaders know better.
                lag_ms: absent_at.map(|at| now.ms_since(*at)),
                name: topic.name.to_string(),
                state: state_of(copy).to_owned(),
                partitions,
                ..Default::default()
            }
        };
        let report = board.report.as_ref();
        v1::Mirror {
            name: mirror.name.clone(),
            addresses: mirror.config.addresses.clone(),
            state: state_of_mirror(mirror).to_owned(),
            standby: mirror.is_standby,
            rate: mirror.config.rate,
            topics: image.mirrored_topics(&mirror.name).map(topic).collect(),
            groups: report.iter().flat_map(|it| &it.groups).take(LISTED_MAX).map(|it| it.at(now)).collect(),
            groups_age_ms: report.and_then(|it| it.complete_at).map(|at| now.ms_since(at)),
            omissions: report.iter().flat_map(|it| &it.omissions).take(LISTED_MAX).cloned().collect(),
            problems: findings::of_node(&board, image, mirror, now),
            waits_for: report.map(|it| it.waits_for(image, mirror)).unwrap_or_default(),
            ..Default::default()
        }
    }
}

pub(crate) const fn state_of_mirror(mirror: &Mirror) -> &'static str {
    match mirror.phase {
        Phase::Following => "copying",
        Phase::Paused => "paused",
        Phase::Promoting => "promoting",
        Phase::Finished => "finished",
    }
}

const fn state_of(copy: &Mirrored) -> &'static str {
    match copy.stage {
        Stage::Copying => "copying",
        Stage::Paused => "paused",
        Stage::Failed => "failed",
        Stage::Promoting => "promoting",
        Stage::Closing => "opening",
        Stage::Open if copy.is_failed_over => "failed-over",
        Stage::Open => "promoted",
    }
}

/// Adds the report of another node. Of two leaders of a partition, the later one counts.
fn join(status: &mut v1::Mirror, other: &v1::Mirror) {
    let topics: BTreeMap<_, _> = other.topics.iter().map(|topic| (&topic.name, topic)).collect();
    for topic in &mut status.topics {
        let Some(reported) = topics.get(&topic.name) else { continue };
        topic.lag_ms = topic.lag_ms.or(reported.lag_ms);
        for (ours, theirs) in topic.partitions.iter_mut().zip(&reported.partitions) {
            let newest = if theirs.term > ours.term && ours.opens_at.is_none() { *theirs } else { *ours };
            *ours = v1::MirroredPartition { source_end: ours.source_end.max(theirs.source_end), ..newest };
        }
    }
    let is_newer = other.groups_age_ms.is_some_and(|theirs| status.groups_age_ms.is_none_or(|ours| theirs < ours));
    if is_newer
        || (status.groups_age_ms.is_none()
            && status.groups.is_empty()
            && status.omissions.is_empty()
            && status.waits_for.is_empty())
    {
        (status.groups, status.groups_age_ms) = (other.groups.clone(), other.groups_age_ms);
        (status.omissions, status.waits_for) = (other.omissions.clone(), other.waits_for.clone());
    }
    status.problems.extend(other.problems.iter().cloned());
}

pub(crate) fn lag_records(partition: &v1::MirroredPartition) -> Option<u64> {
    Some(partition.source_end?.saturating_sub(partition.copied?))
}

/// A total is unknown while one of its parts is.
fn add_totals(status: &mut v1::Mirror, mirror: &Mirror) {
    for topic in &mut status.topics {
        topic.lag_records = sum(topic.partitions.iter().map(lag_records));
        let is_open = topic.partitions.iter().any(|it| it.opens_at.is_some());
        let of_leaders = max(topic.partitions.iter().map(|it| it.lag_ms));
        topic.lag_ms = if is_open { None } else { of_leaders.or(topic.lag_ms) };
    }
    if mirror.phase != Phase::Finished {
        let copies = status.topics.iter().filter(|topic| topic.partitions.iter().any(|it| it.opens_at.is_none()));
        status.lag_records = sum(copies.clone().map(|topic| topic.lag_records));
        // A standby also loses the definitions and positions of that time.
        let of_rest = mirror.is_standby.then_some(status.groups_age_ms);
        status.lag_ms = max(copies.map(|topic| topic.lag_ms).chain(of_rest));
    }
}

pub(crate) fn sum(mut values: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    values.try_fold(0_u64, |sum, value| Some(sum.saturating_add(value?)))
}

fn max(mut values: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    values.try_fold(0_u64, |max, value| Some(max.max(value?)))
}
