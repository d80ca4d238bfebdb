//! Copies the positions of the source's consumer groups and share groups.
//!
//! A position is committed without the leader epoch of the source, which would make consumers wait here for that epoch. It
//! never lies beyond the end of the copy, and never undoes what the group has read here.

use std::collections::{BTreeMap, BTreeSet};

use highwater_api_core::ApiError;
use highwater_metadata::mirror::Stage;
use highwater_notation::text::count;
use highwater_proto::v1;
use highwater_types::TopicName;

use super::GroupReport;
use crate::groups::{Found, Promoted};
use crate::held::{CopyEnds, Held, Partition};
use crate::survey::{Survey, omission};
use crate::uptime::Uptime;
use crate::{MirrorService, Position, SourceError, SourceResult, Trouble};

/// An unchanged position is checked again after this time, because its group may have moved, or it may have expired here.
const RECHECK_MS: u64 = 10_000;
/// For how long a commit at the source is reported for a group that has members here.
const SPLIT_MS: u64 = 30_000;
/// For how long a commit at the source holds up a promotion. Clients commit every five seconds by default.
const READING_MS: u64 = 6_000;

#[derive(Default)]
pub(super) struct Positions(BTreeMap<String, Group>);

#[derive(Default)]
struct Group {
    seen: BTreeMap<Partition, Seen>,
    checked_at: Option<Uptime>,
    /// The positions that the source had at this time are copied.
    copied_at: Option<Uptime>,
    has_moved: bool,
    /// How many finished records a share group would get again.
    repeats: u64,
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
    /// For a share group: the end of the copy, up to which its queue shows deliveries as repetitions.
    end: Option<u64>,
}

/// Returns whether an offset that lacks the mirror's mark follows the source nevertheless. `target` is the position at the
/// source, or else the end of the copy.
fn follows_again(last: Option<Seen>, source: u64, target: u64, ours: u64) -> bool {
    // An older coordinator does not store the mark.
    let is_written = last.is_some_and(|last| last.written == Some(ours));
    let has_returned = target > ours && last.is_some_and(|last| last.source != source);
    ours == target || is_written || has_returned
}

impl Positions {
    /// Returns the groups that the source is expected to have.
    pub(super) fn followed(&self) -> BTreeSet<String> {
        let followed = self.0.iter().filter(|(_, group)| !group.has_moved && !group.seen.is_empty());
        followed.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn knows(&self, group: &str) -> bool {
        self.0.contains_key(group)
    }

    /// Copies the positions that were read since `began`. With `is_final`, fails unless all of them are copied.
    pub(super) async fn follow(
        &mut self,
        service: &MirrorService,
        survey: &Survey<'_>,
        groups: Vec<SourceResult<Found>>,
        ends: &CopyEnds,
        began: Uptime,
        is_final: bool,
    ) -> SourceResult<()> {
        // A source leaves out the positions in a topic that the login may no longer describe.
        let listed_topics = groups.iter().flatten().flat_map(|found| &found.positions).map(|it| it.topic.as_str());
        let topics = self.0.values().flat_map(Group::topics).chain(listed_topics).collect();
        let skipped = skipped_topics(service, survey, topics).await?;
        let mut result = Ok(());
        let mut listed = BTreeSet::new();
        for found in groups {
            let mut found = match found {
                Ok(found) => found,
                Err(error) => {
                    result = result.and(Err(error));
                    continue;
                }
            };
            let group = self.0.entry(found.group.name.clone()).or_default();
            let is_whole = found.positions.extract_if(.., |it| skipped.contains_key(&it.topic)).count() == 0
                && !group.topics().any(|topic| skipped.contains_key(topic));
            found.positions.retain(|it| ends.contains_key(&it.key()) && is_copied(service, survey, &it.topic));
            let copied = group.copy(service, survey, &found, ends, is_final).await;
            if is_whole && matches!(copied, Ok(true)) {
                group.copied_at = Some(began);
            }
            result = result.and(copied.map(drop).map_err(|error| uncopied(survey, &found.group.name, &error)));
            listed.insert(found.group.name);
        }
        self.0.retain(|name, _| result.is_err() || listed.contains(name));
        result.and(skipped.into_values().try_for_each(|outcome| outcome))
    }

    /// Returns a group that has just read one of these topics at the source. Its next commits would not be copied.
    pub(super) fn last_reader(&self, now: Uptime, topics: &Promoted) -> Option<&String> {
        let is_recent = |at: &Uptime| now.ms_since(*at) < READING_MS;
        let reads = |group: &Group| topics.iter().any(|it| group.read_at.get(it).is_some_and(is_recent));
        self.0.iter().find(|(_, group)| reads(group)).map(|(name, _)| name)
    }

    /// Lists the share groups that would repeat work if they moved now.
    pub(super) fn omissions(&self) -> impl Iterator<Item = v1::MirrorOmission> {
        self.0.iter().filter(|(_, group)| group.repeats > 0 && !group.has_moved).map(|(name, group)| {
            let reason = format!(
                "it gets up to {} again, because they lie behind an unfinished one, or the login lacks ClusterAction; to \
                 avoid that, let it finish all records at the source. The number includes aborted records, which it \
                 does not get",
                count(group.repeats, "finished record")
            );
            omission("group", name, reason)
        })
    }

    /// Returns the state of each group, and the groups that read on both sides.
    pub(super) fn groups(&self, now: Uptime) -> (Vec<GroupReport>, Vec<String>) {
        let known = self.0.iter().filter(|(_, group)| !group.seen.is_empty());
        let state = |group: &Group| match group.seen.values().all(|it| it.written >= Some(it.source)) {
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

/// Returns those of some copies whose positions are left out in this round: they are stopped, the source does not show them,
/// or it has another topic of the name. That is asked after the positions were read, because these carry only the name.
/// It is an error only for a topic that is being promoted; the others report it by themselves if it lasts.
async fn skipped_topics(
    service: &MirrorService,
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
        service: &MirrorService,
        survey: &Survey<'_>,
        found: &Found,
        ends: &CopyEnds,
        is_final: bool,
    ) -> highwater_api_core::Result<bool> {
        let Found { group, positions, .. } = found;
        let now = Uptime::now(&service.clock);
        self.repeats = positions.iter().filter_map(|it| it.repeats(ends)).fold(0, u64::saturating_add);
        let end_of = |it: &Position| if group.is_share { ends.get(&it.key()).copied().flatten() } else { None };
        let is_settled = |it: &Position| {
            self.seen.get(&it.key()).is_some_and(|seen| {
                seen.source == it.offset.get()
                    && seen.written.is_none_or(|written| Some(written) == it.target(ends) && seen.end == end_of(it))
            })
        };
        let is_checked = self.checked_at.is_some_and(|at| now.ms_since(at) < RECHECK_MS) && !is_final;
        if positions.is_empty() || (is_checked && positions.iter().all(is_settled)) {
            return Ok(true);
        }
        // A commit that fails may be stored nevertheless.
        self.checked_at = None;
        let here = service.held_positions(group, positions).await?;
        let mut offsets = Vec::new();
        let mut seen = self.seen.clone();
        for position in positions {
            let Some(target) = position.target(ends) else { continue };
            let last = self.seen.get(&position.key()).copied();
            let ours = here.positions.get(&position.key()).copied();
            let source = position.offset.get();
            // A queue that started again would lose its dead letters.
            let may_follow =
                |ours: Held| ours.is_copied || (!group.is_share && follows_again(last, source, target, ours.offset));
            let follows = !here.has_members && ours.is_none_or(may_follow);
            if let Some(last) = last.filter(|last| last.source != source) {
                self.read_at.insert(position.topic.clone(), now);
                if last.written.is_none() && (here.has_members || group.is_share) {
                    self.split_at = Some(now);
                }
            }
            let end = end_of(position);
            let lacks_marks = end > Some(target) && (is_final || last.is_none_or(|last| last.end != end));
            seen.insert(position.key(), Seen { source, written: follows.then_some(target), end });
            if follows && (lacks_marks || ours != Some(Held { offset: target, is_copied: true })) {
                offsets.push(position.commit(target));
            }
        }
        // A promotion may have ended, or another node may have taken over, while the source was read.
        offsets.retain(|it| is_copied(service, survey, &it.topic) && service.is_controller());
        if !service.store_positions(group, offsets).await? {
            seen.values_mut().for_each(|seen| seen.written = None);
        }
        self.has_moved = here.has_members || seen.values().any(|it| it.written.is_none());
        self.seen = seen;
        self.checked_at = Some(now);
        match positions.iter().find(|it| it.target(ends).is_none()) {
            Some(it) if is_final => Err(ApiError::invalid(format!("the end of topic '{}' is not known yet", it.topic))),
            unknown => Ok(unknown.is_none()),
        }
    }
}

fn is_copied(service: &MirrorService, survey: &Survey<'_>, topic: &str) -> bool {
    let topic = TopicName::new(topic).ok().and_then(|name| service.router.topic(&name).ok());
    topic.is_some_and(|topic| {
        topic.as_copy().is_some_and(|copy| copy.mirror == survey.mirror.name && copy.stage.copies())
    })
}

pub(super) fn uncopied(survey: &Survey<'_>, group: &str, error: &ApiError) -> SourceError {
    let reason = &error.message;
    Trouble::Local.with(survey.link.cleaned(&format!("the positions of group '{group}' cannot be committed: {reason}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_follows_the_source_until_the_group_has_read_here() {
        let seen = |source, written| Some(Seen { source, written, end: None });
        assert!(follows_again(seen(9, Some(9)), 2, 2, 9), "an older coordinator has dropped the mark");
        assert!(follows_again(None, 9, 9, 9), "an older mirror has committed it");
        assert!(!follows_again(seen(9, Some(9)), 9, 9, 12), "the group has gone on here");
        assert!(!follows_again(seen(9, None), 10, 10, 12));
        assert!(!follows_again(seen(9, None), 9, 9, 3), "it was reset here");
        assert!(!follows_again(None, 9, 9, 3), "a new controller leaves that reset alone");
        assert!(follows_again(seen(9, None), 20, 20, 12), "the group has returned to the source");
    }
}
