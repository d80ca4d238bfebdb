//! Ends the copy of topics once their source is quiet, and opens them once their leaders have stopped.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_metadata::MetadataImage;
use highwater_metadata::mirror::{CopyEnd, Mirror, MirrorCommand, Phase, Stage};
use highwater_notation::shown::shell_word;
use highwater_proto::v1;
use highwater_types::{Offset, TopicName};

use super::{Ends, Follower, names_of};
use crate::survey::{Selection, Survey, is_name};
use crate::uptime::Uptime;
use crate::{MirrorService, SourceResult, findings};

const OPEN_INTERVAL: Duration = Duration::from_millis(200);
pub(super) const BUSY_QUEUES: &str = "its queues change or have messages in flight at the source; if that stays so, \
    stop the workers there, pause the queues of webhooks, and XACK pending entries, or let a failover \
    deliver those messages again";

impl Follower {
    /// Closes the topics of a promotion if their ends at the source were the same in two rounds, everything up to them is
    /// here, and this round has copied all else.
    pub(super) async fn promote(
        &mut self,
        service: &MirrorService,
        survey: &Survey<'_>,
        status: &v1::Mirror,
        round: SourceResult<()>,
    ) -> SourceResult<()> {
        let Survey { mirror, image, .. } = *survey;
        let waiting: Vec<_> =
            image.mirrored_topics(&mirror.name).filter(|(_, it)| it.stage == Stage::Promoting).map(|it| it.0).collect();
        let ends: Ends = waiting
            .iter()
            .filter_map(|it| Some((it.name.clone(), self.report.source_ends.get(&it.name)?.clone())))
            .collect();
        let now = Uptime::now(&service.clock);
        let (before, since) = self.quiet.take().unzip();
        let written = ends
            .iter()
            .find(|(name, ends)| before.as_ref().is_some_and(|before| before.get(*name).is_some_and(|it| it != *ends)));
        let quiet_since = since.filter(|_| before.as_ref() == Some(&ends));
        let has_grown = waiting.iter().any(|it| {
            service.router.image().topic_by_id(it.id).is_none_or(|now| now.partitions.len() != it.partitions.len())
        });
        let reader = self.positions.last_reader(now, &names_of(survey, |stage| stage == Stage::Promoting));
        let gap = left_out(mirror, status, &self.report.omissions);
        let schedule = running_schedule(&service.router.image(), waiting.iter().map(|it| &it.name));
        let obstacle = match (&round, written, quiet_since) {
            _ if schedule.is_some() => schedule,
            (_, Some((name, _)), _) => Some(format!("the producers that still write to topic '{name}' at the source")),
            (Err(error), ..) => Some(format!("the end of a failure: {error}; {}", findings::advice(error.kind))),
            _ if gap.is_some() => gap,
            _ if self.group_obstacle.is_some() => self.group_obstacle.clone(),
            _ if reader.is_some() => reader.map(|group| still_reading(group)),
            (Ok(()), _, Some(since)) if !has_grown => {
                unfinished(&ends, status, mirror.is_standby.then(|| now.ms_since(since)))
                    .or_else(|| self.held_back_positions())
            }
            (Ok(()), ..) => Some("the source to stay quiet for a moment".to_owned()),
        };
        self.quiet = Some((ends, quiet_since.unwrap_or(now)));
        self.report.waits_for = obstacle.clone().unwrap_or_default();
        if obstacle.is_none() {
            service
                .change_mirror(&mirror.name, MirrorCommand::Close { topics: waiting.iter().map(|it| it.id).collect() })
                .await?;
        }
        round
    }

    fn held_back_positions(&self) -> Option<String> {
        if self.waiting_positions.is_empty() {
            return None;
        }
        Some("the records that the groups wrote before their last commits".to_owned())
    }
}

/// Returns a schedule of these topics that both clusters would run after a promotion.
pub(super) fn running_schedule<'a>(
    image: &MetadataImage,
    topics: impl Iterator<Item = &'a TopicName>,
) -> Option<String> {
    let mut schedules =
        topics.filter_map(|topic| image.schedules().of_topic(topic)).flat_map(|of_topic| of_topic.after(""));
    let running = schedules.find(|schedule| !schedule.is_paused)?;
    Some(format!(
        "schedule '{}' of topic '{}', which still runs at the source; pause it there, and resume it here afterwards",
        running.name, running.topic
    ))
}

pub(super) fn still_reading(group: &str) -> String {
    format!("group '{group}', which still reads at the source")
}

/// Returns what the promotion of a whole mirror would leave behind, because a finished mirror takes no further topic.
pub(super) fn left_out(mirror: &Mirror, status: &v1::Mirror, omissions: &[v1::MirrorOmission]) -> Option<String> {
    if mirror.phase != Phase::Promoting {
        return None;
    }
    let omitted = omissions.iter().find(|it| it.kind == "topic").map(|it| (&it.name, it.reason.as_str()));
    let absent =
        || Some((absent_topic(mirror, status)?, "the source has no such topic, or the login may not describe it"));
    if let Some((name, reason)) = omitted.or_else(absent) {
        let advice = format!(
            "remove the cause, or run `highwater mirror update {} --exclude-topic {}`",
            mirror.name,
            shell_word(name)
        );
        return Some(format!("topic '{name}', which is not copied: {reason}; {advice}"));
    }
    let is_empty = status.topics.is_empty() && mirror.released.is_empty() && !mirror.is_standby;
    is_empty.then(|| "a first topic; check the patterns, and that the login may describe the topics".to_owned())
}

/// Returns a topic that the patterns name in full, and that the mirror has never had.
fn absent_topic<'a>(mirror: &'a Mirror, status: &v1::Mirror) -> Option<&'a String> {
    let selection = Selection::of(&mirror.config.topics);
    let is_known = |name: &str| {
        status.topics.iter().any(|it| it.name == name) || mirror.released.iter().any(|it| it.as_str() == name)
    };
    mirror.config.topics.included.iter().find(|it| is_name(it) && selection.has(it) && !is_known(it))
}

/// Returns what is not copied yet. The queues of a standby must have been read within `quiet_ms`.
pub(super) fn unfinished(ends: &Ends, status: &v1::Mirror, quiet_ms: Option<u64>) -> Option<String> {
    let here: BTreeMap<_, _> = status.topics.iter().map(|topic| (topic.name.as_str(), &topic.partitions)).collect();
    let of_topic = |(name, ends): (&TopicName, &Vec<SourceResult<Offset>>)| {
        ends.iter().enumerate().find_map(|(number, end)| {
            let partition = here.get(name.as_str()).and_then(|partitions| partitions.get(number));
            let reason = match (end, partition.and_then(|it| Some((it.copied?, it.lag_ms)))) {
                (Err(error), _) => error.to_string(),
                (_, None) => "it has no leader here".to_owned(),
                (Ok(end), Some((copied, _))) if copied != end.get() => {
                    format!("it is copied up to offset {copied} of {end}; if that stays so, the topic is paused, a transaction is open at the source, or a quota or the mirror's rate applies")
                }
                (_, Some((_, lag_ms))) if quiet_ms.is_some_and(|quiet_ms| lag_ms.is_none_or(|ms| ms >= quiet_ms)) => {
                    BUSY_QUEUES.to_owned()
                }
                (_, Some((_, None))) => "its leader here has not read from the source yet".to_owned(),
                _ => return None,
            };
            Some(format!("partition {number} of topic '{name}': {reason}"))
        })
    };
    ends.iter().find_map(of_topic)
}

/// Opens each closing topic whose leaders have told where its copy ends. It does not wait for the source, which may be down.
pub(crate) async fn open_topics(service: &MirrorService, name: &str) {
    loop {
        let is_closing = |image: &MetadataImage| image.mirrored_topics(name).any(|(_, it)| it.stage == Stage::Closing);
        service.router.until(is_closing).await;
        tokio::time::sleep(OPEN_INTERVAL).await;
        if service.is_controller()
            && let Err(error) = open_closed(service, name).await
        {
            tracing::debug!(mirror = name, %error, "cannot open the topics of a mirror yet");
        }
    }
}

async fn open_closed(service: &MirrorService, name: &str) -> highwater_api_core::Result<()> {
    let image = service.router.image();
    let status = service.mirror_status(name).await?;
    let end = |it: &v1::MirroredPartition| {
        Some(CopyEnd { copied: Offset::new(it.copied?)?, next: Offset::new(it.opens_at?)? })
    };
    let closed = |it: &v1::MirroredTopic| {
        let topic = image.topic(&TopicName::new(&it.name).ok()?).filter(|topic| topic.as_copy().is_some())?;
        Some((topic.id, it.partitions.iter().map(end).collect::<Option<Vec<_>>>()?))
    };
    let ends: BTreeMap<_, _> = status.topics.iter().filter_map(closed).collect();
    if ends.is_empty() { Ok(()) } else { service.change_mirror(name, MirrorCommand::Open { ends }).await }
}
