//! The search of a dry run for the groups, topics and records of a source that would not move, or would be refused here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_metadata::mirror::{Mirrored, SourceTopic};
use highwater_metadata::{Command, CreateTopic, TimestampType};
use highwater_notation::text::{count, rounded_duration};
use highwater_proto::v1;

use crate::survey::{Survey, omission};
use crate::translate::{Cursor, Rules, Stop};
use crate::{Bound, FetchLimits, MirrorService, SourceError, SourceResult, Trouble, translate};

/// The time for looking at records, which must end before the request times out.
const SEARCH_TIME: Duration = Duration::from_secs(8);
/// The number of topics that are searched at once.
const SEARCHES_MAX: usize = 4;

type Omissions = Vec<v1::MirrorOmission>;

pub(super) async fn find(
    service: &MirrorService,
    survey: &Survey<'_>,
    topics: &[SourceTopic],
) -> SourceResult<Omissions> {
    let mut omissions = of_groups(service, survey, topics).await?;
    for topic in topics.iter().filter(|topic| survey.image.topic(&topic.name).is_none()) {
        let SourceTopic { name, partitions, settings, .. } = topic.clone();
        let new = CreateTopic {
            name,
            partitions,
            replicas: 0,
            settings: settings.into_iter().collect(),
            is_validate_only: true,
        };
        if let Err(error) = service.as_node().validate(&Command::CreateTopic(new)) {
            omissions.push(omission("topic", topic.name.as_str(), error.message));
        }
    }
    let deadline = service.clock.instant() + SEARCH_TIME;
    let mut left = topics.len();
    for topics in topics.chunks(SEARCHES_MAX) {
        let searches: Vec<_> = topics.iter().map(|topic| of_records(service, survey, topic)).collect();
        let Ok(results) = tokio::time::timeout_at(deadline, join_all(searches)).await else {
            let reason = "there was no time to look at their records; repeat the dry run with --topic";
            omissions.push(omission("records", format!("the last {}", count(left, "topic")), reason));
            break;
        };
        for (topic, reasons) in topics.iter().zip(results) {
            let reasons = reasons.unwrap_or_else(|error| vec![format!("they cannot be examined: {error}")]);
            omissions.extend(reasons.into_iter().map(|reason| omission("records", topic.name.as_str(), reason)));
        }
        left -= topics.len();
    }
    if !survey.mirror.is_standby {
        let reason = "quotas, users, tokens, transactional ids, and queues other than share groups are not copied";
        omissions.push(omission("other", "cluster", reason));
    }
    Ok(omissions)
}

async fn of_groups(service: &MirrorService, survey: &Survey<'_>, topics: &[SourceTopic]) -> SourceResult<Omissions> {
    let groups = survey.read_groups(service, BTreeSet::new(), None).await;
    let (_, mut omissions) = survey.group_settings(&groups).await?;
    let copied: BTreeSet<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    for found in groups {
        let found = match found {
            Ok(found) => found,
            Err(error) => {
                omissions.push(omission("group", "unreadable", error.text));
                continue;
            }
        };
        let mut reasons =
            Vec::from_iter(service.held_positions(&found.group, &[]).await.err().map(|error| error.message));
        let read: BTreeSet<&str> = found.positions.iter().map(|it| it.topic.as_str()).collect();
        let others: Vec<&str> = read.difference(&copied).copied().collect();
        if !others.is_empty() {
            reasons.push(format!("its positions stay behind in the topics that are not copied: {}", others.join(", ")));
        }
        if found.group.is_share && others.len() < read.len() {
            let reason = "unless it has finished all records when it moves, it gets the last finished ones again; its \
                          delivery counts and dead letters stay behind";
            reasons.push(reason.to_owned());
        }
        let name = survey.link.cleaned(&found.group.name);
        omissions.extend(reasons.iter().map(|reason| omission("group", &name, survey.link.cleaned(reason))));
    }
    Ok(omissions)
}

/// Looks at the first batch of each partition, because formats only become newer, and searches for timestamps ahead.
async fn of_records(service: &MirrorService, survey: &Survey<'_>, topic: &SourceTopic) -> SourceResult<Vec<String>> {
    let Survey { link, layout, .. } = *survey;
    let located: Vec<_> = (0..topic.partitions).map(|it| layout.locate(topic.name.as_str(), topic.id, it)).collect();
    let mut reasons = Vec::new();
    if let Some(limit_ms) = ahead_ms_max(&topic.settings) {
        let found = link.offsets(Bound::After(service.clock.now().plus_ms(limit_ms)), &located).await;
        if let Some(partition) = found.iter().position(Result::is_ok) {
            reasons.push(format!(
                "partition {partition} has timestamps more than {} ahead; they are copied, but such writes are refused \
                 here until you raise the topic's message.timestamp.after.max.ms",
                rounded_duration(limit_ms)
            ));
        }
    }
    let starts = link.offsets(Bound::Start, &located).await;
    for (located, start) in located.into_iter().zip(starts) {
        let (address, place) = located?;
        let partition = place.partition;
        let start = start?;
        let from = [(place, start)];
        // A source sends the first batch whole, whatever the limit.
        let limits = FetchLimits { bytes: 1, wait: Duration::ZERO };
        let mut answer = link.call(&address, &from[..], move |broker, from| broker.fetch(from, limits)).await?;
        let fetched = answer.pop().ok_or_else(SourceError::lacking)??;
        let now = service.clock.now();
        let checked = highwater_runtime::blocking(move || {
            // The copy is empty, so it takes a first batch that begins before the start of the source.
            let cursor = Cursor { from: start, ..Cursor::default() };
            translate::translate(cursor, &fetched, Rules::default(), now)
        })
        .await;
        if let Err(Stop { reason, .. }) = checked.map_err(|_| Trouble::Local.with("the node is stopping"))? {
            reasons.push(format!("the copy would stop in partition {partition}: {reason}"));
            break;
        }
    }
    Ok(reasons)
}

/// Returns how far ahead a timestamp may be in a topic with these settings, if that is limited.
fn ahead_ms_max(settings: &BTreeMap<String, String>) -> Option<u64> {
    let rules = Mirrored { settings: settings.clone(), ..Mirrored::default() }.source_settings().timestamps();
    if rules.kind == TimestampType::LogAppendTime { None } else { rules.ahead_ms_max }
}
