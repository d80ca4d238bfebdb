//! Copies the committed positions of the source's groups.
//!
//! A position is committed without the leader epoch of the source, which would make consumers wait here for that epoch. It
//! never lies beyond the end of the copy, and never undoes what the group has read here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use highwater_metadata::Topic;
use highwater_metadata::mirror::Stage;
use highwater_proto::v1;
use highwater_types::{ErrorCode, TopicName};

use super::GroupReport;
use crate::Service;
use crate::mirrors::survey::{Selection, Survey, is_name};
use crate::mirrors::uptime::Uptime;
use crate::mirrors::{Position, SourceResult, Trouble};

/// An unchanged position is checked again after this time, because it expires here while its group has no members.
const RECHECK_MS: u64 = 3_600_000;
/// For how long a commit at the source is reported for a group that has members here.
const SPLIT_MS: u64 = 30_000;
/// For how long a commit at the source holds up a promotion. Clients commit every five seconds by default.
const READING_MS: u64 = 6_000;

type Partition = (String, u32);
/// A group with its positions.
type Found = SourceResult<(String, Vec<Position>)>;

#[derive(Default)]
pub(super) struct Positions(BTreeMap<String, Group>);

#[derive(Default)]
struct Group {
    seen: BTreeMap<Partition, Seen>,
    checked_at: Option<Uptime>,
    /// The positions that the source had at this time are copied.
    copied_at: Option<Uptime>,
    has_moved: bool,
    /// When its position at the source last changed although it had members here.
    split_at: Option<Uptime>,
    /// When its position in each topic last changed at the source.
    read_at: BTreeMap<String, Uptime>,
}

/// A position as the last round has left it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Seen {
    source: u64,
    /// The offset that the mirror has committed, while nobody else has changed it.
    written: Option<u64>,
}

/// Returns whether to commit `target`, which is the position at the source or else the end of the copy.
fn is_due(last: Option<Seen>, source: u64, target: u64, ours: Option<u64>) -> bool {
    match (ours, last) {
        (None, _) => true,
        (Some(ours), Some(last)) if last.written == Some(ours) => target != ours,
        (Some(ours), last) => target > ours && last.is_none_or(|last| last.source != source),
    }
}

impl Positions {
    /// With `is_final`, fails while a transaction at the source is replacing a position.
    pub(super) async fn follow(
        &mut self,
        service: &Service,
        survey: &Survey<'_>,
        status: &v1::Mirror,
        is_final: bool,
    ) -> SourceResult<()> {
        let mut ends = BTreeMap::new();
        for topic in &status.topics {
            ends.extend(topic.partitions.iter().map(|it| ((topic.name.clone(), it.partition), it.copied)));
        }
        let began = Uptime::now(&service.clock);
        let groups = self.read_all(service, survey, is_final).await?;
        // A source leaves out the positions in a topic that the login may no longer describe.
        let listed_topics = groups.iter().flatten().flat_map(|(_, positions)| positions).map(|it| it.topic.as_str());
        let topics = self.0.values().flat_map(Group::topics).chain(listed_topics).collect();
        let skipped = skipped_topics(service, survey, topics).await?;
        let (mut result, mut listed) = (Ok(()), BTreeSet::new());
        for found in groups {
            let (name, mut positions) = match found {
                Ok(found) => found,
                Err(error) => {
                    result = result.and(Err(error));
                    continue;
                }
            };
            let group = self.0.entry(name.clone()).or_default();
            let is_whole = positions.extract_if(.., |it| skipped.contains_key(&it.topic)).count() == 0
                && !group.topics().any(|topic| skipped.contains_key(topic));
            let copied = group.copy(service, survey, &name, positions, &ends, is_final).await;
            group.copied_at = if is_whole && copied == Ok(true) { Some(began) } else { group.copied_at };
            result = result.and(copied.map(drop));
            listed.insert(name);
        }
        self.0.retain(|name, _| result.is_err() || listed.contains(name));
        result.and(skipped.into_values().try_for_each(|outcome| outcome))
    }

    /// Reads the groups that the brokers list, and those that they would be expected to list.
    async fn read_all(&self, service: &Service, survey: &Survey<'_>, is_final: bool) -> SourceResult<Vec<Found>> {
        let lists = survey.groups().await;
        let reads: Vec<_> =
            lists.into_iter().map(|(address, groups)| read(survey, address, groups, is_final)).collect();
        let mut groups: Vec<_> = join_all(reads).await.into_iter().flatten().collect();
        let listed: Option<BTreeSet<_>> = groups.iter().map(|found| Some(found.as_ref().ok()?.0.clone())).collect();
        let (Some(listed), patterns) = (listed, &survey.mirror.config.groups) else { return Ok(groups) };
        let selection = Selection::of(patterns);
        let is_unlisted = |name: &str| !listed.contains(name) && selection.has(name);
        let followed = self.0.iter().filter(|(_, group)| !group.has_moved && !group.seen.is_empty());
        let mut expected: BTreeSet<_> = followed.map(|(name, _)| name.clone()).collect();
        if is_final {
            expected.extend(patterns.included.iter().filter(|pattern| is_name(pattern)).cloned());
            expected.extend(idle_groups(service, survey, &is_unlisted).await?);
        }
        expected.retain(|name| is_unlisted(name));
        for name in expected {
            groups.extend(read_unlisted(survey, &name, is_final).await);
            if groups.last().is_some_and(Result::is_err) {
                return Ok(groups);
            }
        }
        if patterns.included.is_empty() || !patterns.included.iter().all(|pattern| is_name(pattern)) {
            groups.extend(survey.layout.check_coordinators().err().map(Err));
        }
        Ok(groups)
    }

    /// Returns a group that has just read one of these topics at the source. Its next commits would not be copied.
    pub(super) fn last_reader(&self, now: Uptime, topics: &[&Arc<Topic>]) -> Option<&String> {
        let is_recent = |at: &Uptime| now.ms_since(*at) < READING_MS;
        let reads = |group: &Group| topics.iter().any(|it| group.read_at.get(it.name.as_str()).is_some_and(is_recent));
        self.0.iter().find(|(_, group)| reads(group)).map(|(name, _)| name)
    }

    /// Returns the state of each group, and the groups that read on both sides.
    pub(super) fn groups(&self, now: Uptime) -> (Vec<GroupReport>, Vec<String>) {
        let known = self.0.iter().filter(|(_, group)| !group.seen.is_empty());
        let state = |group: &Group| match group.seen.values().all(|it| it.written == Some(it.source)) {
            _ if group.has_moved => "moved",
            true => "copied",
            false => "ahead",
        };
        let split = known.clone().filter(|(_, group)| group.split_at.is_some_and(|at| now.ms_since(at) < SPLIT_MS));
        let groups = known.map(|(name, group)| GroupReport {
            name: name.clone(),
            state: state(group),
            copied_at: group.copied_at,
        });
        (groups.collect(), split.map(|(name, _)| name.clone()).collect())
    }
}

/// Reads the positions of the groups of one broker.
async fn read(survey: &Survey<'_>, address: &str, groups: SourceResult<Vec<String>>, is_final: bool) -> Vec<Found> {
    let (mut found, groups) = match groups {
        Ok(groups) => (Vec::new(), groups),
        Err(error) => return vec![Err(error)],
    };
    for group in groups {
        match survey.link.call(address, group.as_str(), move |broker, group| broker.positions(group, is_final)).await {
            Ok(Ok(positions)) => found.push(Ok((group, positions))),
            // A login that may describe the cluster sees groups whose positions it may not read.
            Ok(Err(error)) => {
                found.push(Err(error.kind.with(survey.link.cleaned(&format!("group '{group}': {error}")))))
            }
            Err(error) => return found.into_iter().chain([Err(error)]).collect(),
        }
    }
    found
}

/// Returns those of the wanted groups here that have no members, and a position in a topic that is being promoted. An
/// earlier controller may have copied it.
async fn idle_groups(
    service: &Service,
    survey: &Survey<'_>,
    is_wanted: &(dyn Fn(&str) -> bool + Sync),
) -> crate::Result<Vec<String>> {
    let promoted = survey.image.mirrored_topics(&survey.mirror.name).filter(|(_, copy)| copy.stage == Stage::Promoting);
    let promoted: BTreeSet<&str> = promoted.map(|(topic, _)| topic.name.as_str()).collect();
    let mut idle = Vec::new();
    for v1::GroupListing { group, members, .. } in service.list_groups(v1::ListGroupsRequest::default()).await?.groups {
        if members == 0 && is_wanted(&group) {
            let here = service.describe_group(v1::DescribeGroupRequest { group }).await?.group.unwrap_or_default();
            idle.extend(here.offsets.iter().any(|it| promoted.contains(it.topic.as_str())).then_some(here.group));
        }
    }
    Ok(idle)
}

/// Asks every broker for a group, because the lists also leave out one that has no coordinator. Returns `None` if its
/// coordinator confirms that it is deleted.
async fn read_unlisted(survey: &Survey<'_>, group: &str, is_final: bool) -> Option<Found> {
    let mut failure = Trouble::Moved.with(survey.link.cleaned(&format!("group '{group}' has no coordinator")));
    for address in survey.layout.brokers.values() {
        match read(survey, address, Ok(vec![group.to_owned()]), is_final).await.pop()? {
            Ok((_, positions)) if positions.is_empty() => return None,
            Ok(found) => return Some(Ok(found)),
            Err(error) if error.kind == Trouble::Moved => {}
            Err(error) => failure = error,
        }
    }
    Some(Err(failure))
}

/// Returns those of some copies whose positions are left out in this round: they are stopped, the source does not show them,
/// or it has another topic of the name. That is asked after the positions were read, because these carry only the name.
/// It is an error only for a topic that is being promoted; the others report it by themselves if it lasts.
async fn skipped_topics(
    service: &Service,
    survey: &Survey<'_>,
    named: BTreeSet<&str>,
) -> SourceResult<BTreeMap<String, SourceResult<()>>> {
    let image = service.router.image();
    let copies = image.mirrored_topics(&survey.mirror.name).filter(|(_, copy)| !copy.stage.is_final());
    let copies: Vec<_> = copies.filter(|(topic, _)| named.contains(topic.name.as_str())).collect();
    if copies.is_empty() {
        return Ok(BTreeMap::new());
    }
    let (layout, _) = survey.link.layout(Some(copies.iter().map(|(it, _)| it.name.to_string()).collect())).await?;
    let mut skipped = BTreeMap::new();
    for (topic, copy) in copies {
        if !copy.stage.copies() {
            skipped.insert(topic.name.to_string(), Ok(()));
        } else if let Err(error) = layout.topic(topic.name.as_str(), copy.source_id) {
            let error = error.kind.with(format!("topic '{}': {error}", topic.name));
            skipped.insert(topic.name.to_string(), if copy.stage == Stage::Promoting { Err(error) } else { Ok(()) });
        }
    }
    Ok(skipped)
}

impl Group {
    fn topics(&self) -> impl Iterator<Item = &str> {
        self.seen.keys().map(|(topic, _)| topic.as_str())
    }

    /// Returns false if a position is left out, because the end of its copy is unknown.
    async fn copy(
        &mut self,
        service: &Service,
        survey: &Survey<'_>,
        name: &str,
        mut positions: Vec<Position>,
        ends: &BTreeMap<Partition, Option<u64>>,
        is_final: bool,
    ) -> SourceResult<bool> {
        let key = |it: &Position| (it.topic.clone(), it.partition);
        let target = |it: &Position| Some(ends.get(&key(it)).copied()??.min(it.offset.get()));
        positions.retain(|it| ends.contains_key(&key(it)) && is_copied(service, survey, &it.topic));
        let now = Uptime::now(&service.clock);
        let is_settled = |it: &Position| {
            self.seen.get(&key(it)).is_some_and(|seen| {
                seen.source == it.offset.get() && seen.written.is_none_or(|written| Some(written) == target(it))
            })
        };
        let is_checked = self.checked_at.is_some_and(|at| now.ms_since(at) < RECHECK_MS) && !is_final;
        if positions.is_empty() || (is_checked && positions.iter().all(is_settled)) {
            return Ok(true);
        }
        let here = match service.describe_group(v1::DescribeGroupRequest { group: name.to_owned() }).await {
            Err(error) if error.code == ErrorCode::UnknownGroup => v1::GroupDescription::default(),
            described => described.map_err(|error| local(survey, name, &error.message))?.group.unwrap_or_default(),
        };
        let ours: BTreeMap<_, _> = here
            .offsets
            .iter()
            .filter_map(|it| Some(((it.topic.clone(), it.partition), u64::try_from(it.offset?).ok()?)))
            .collect();
        let (mut offsets, mut seen, has_members) = (Vec::new(), self.seen.clone(), !here.members.is_empty());
        for position in &positions {
            let (last, ours, source) =
                (self.seen.get(&key(position)).copied(), ours.get(&key(position)).copied(), position.offset.get());
            let Some(target) = target(position) else { continue };
            let is_written = !has_members && is_due(last, source, target, ours);
            if let Some(last) = last.filter(|last| last.source != source) {
                self.read_at.insert(position.topic.clone(), now);
                self.split_at = (has_members && last.written.is_none()).then_some(now).or(self.split_at);
            }
            seen.insert(
                key(position),
                Seen { source, written: (is_written || (!has_members && ours == Some(target))).then_some(target) },
            );
            let Position { topic, partition, metadata, .. } = position.clone();
            offsets.extend(is_written.then(|| v1::OffsetCommit {
                topic,
                partition,
                offset: target.cast_signed(),
                leader_epoch: None,
                metadata,
            }));
        }
        // A promotion may have ended, or another node may have taken over, while the source was read.
        offsets.retain(|it| is_copied(service, survey, &it.topic) && service.is_controller());
        if !offsets.is_empty() {
            let committed = service.commit_offsets(v1::CommitOffsetsRequest { group: name.to_owned(), offsets }).await;
            let refused = committed.map_err(|error| local(survey, name, &error.message))?.refused;
            refused
                .into_iter()
                .filter_map(|it| it.error)
                .try_for_each(|error| Err(local(survey, name, &error.message)))?;
        }
        self.has_moved = has_members || seen.values().any(|it| it.written.is_none());
        (self.seen, self.checked_at) = (seen, Some(now));
        match positions.iter().find(|it| target(it).is_none()) {
            Some(it) if is_final => {
                Err(local(survey, name, &format!("the end of topic '{}' is not known yet", it.topic)))
            }
            unknown => Ok(unknown.is_none()),
        }
    }
}

fn is_copied(service: &Service, survey: &Survey<'_>, topic: &str) -> bool {
    let topic = TopicName::new(topic).ok().and_then(|name| service.router.topic(&name).ok());
    topic.is_some_and(|topic| {
        topic.as_copy().is_some_and(|copy| copy.mirror == survey.mirror.name && copy.stage.copies())
    })
}

fn local(survey: &Survey<'_>, group: &str, reason: &str) -> crate::mirrors::SourceError {
    Trouble::Local.with(survey.link.cleaned(&format!("the positions of group '{group}' cannot be committed: {reason}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_follows_the_source_until_the_group_has_read_here() {
        let seen = |source, written| Some(Seen { source, written });
        assert!(is_due(None, 9, 9, None));
        assert!(is_due(seen(9, Some(5)), 9, 7, Some(5)), "the copy has grown toward it");
        assert!(is_due(seen(9, Some(9)), 2, 2, Some(9)), "it was reset at the source");
        assert!(!is_due(seen(9, Some(9)), 9, 9, Some(12)), "the group has gone on here");
        assert!(!is_due(seen(9, None), 10, 10, Some(12)));
        assert!(!is_due(seen(9, None), 9, 9, Some(3)), "it was reset here");
        assert!(is_due(seen(9, None), 20, 20, Some(12)), "the group has returned to the source");
        assert!(!is_due(None, 9, 9, Some(12)) && is_due(None, 9, 9, Some(3)), "a new controller only moves it forward");
    }
}
