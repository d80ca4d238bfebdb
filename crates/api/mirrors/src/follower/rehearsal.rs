//! Looks at the source before a promotion begins, and makes the checks of a promotion for its dry run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_api_core::{ApiError, Result};
use highwater_metadata::MetadataImage;
use highwater_metadata::mirror::{DELETED_AT_SOURCE, Stage};

use super::positions::uncopied;
use super::promotion::{BUSY_QUEUES, left_out, running_schedule, still_reading, unfinished};
use super::{Ends, names_of, read_ends, unknown_starts};
use crate::commands::refusal;
use crate::groups::{Found, Promoted};
use crate::held::copy_ends;
use crate::standby::KnownQueues;
use crate::survey::{KnownSettings, Survey};
use crate::{MirrorService, SourceError, SourceResult, findings, standby};

/// For how long a dry run watches the source.
const WATCH_TIME: Duration = Duration::from_secs(2);
/// A promotion begins without a first look if that takes longer. It looks again before it opens a topic.
const LOOK_TIMEOUT: Duration = Duration::from_secs(5);

/// What changes at a source while programs use it.
struct Activity {
    ends: Ends,
    groups: Vec<Found>,
    /// By topic, the revisions of the queues of a standby's source; `None` where a message is in flight.
    queues: BTreeMap<String, Vec<Option<u64>>>,
}

fn refused(mirror: &str, reason: &str) -> ApiError {
    ApiError::invalid(format!("cannot promote mirror '{mirror}': {reason}"))
}

impl MirrorService {
    /// Refuses a promotion while its topics have readers at the source, or readers without a position. `image` is the
    /// metadata once it has begun. The promotion itself waits for a source that cannot be read.
    pub(crate) async fn check_readers(&self, image: &MetadataImage, name: &str) -> Result<()> {
        let look = async {
            let mirror = image.mirror(name)?;
            let link = self.state().mirrors.link(mirror);
            let (layout, address) = link.layout(None).await.ok()?;
            let survey = Survey { link: &link, mirror, image, layout: &layout, address: &address };
            let promoted = names_of(&survey, |stage| stage == Stage::Promoting);
            let groups = survey.read_groups(self, BTreeSet::new(), Some(&promoted)).await;
            Some(self.check_groups(&survey, &groups, &promoted).await)
        };
        tokio::time::timeout(LOOK_TIMEOUT, look).await.ok().flatten().unwrap_or(Ok(()))
    }

    /// Refuses to pass over a deleted queue if the source has one of that name again, whose messages would stay behind.
    pub(crate) async fn check_still_deleted(&self, image: &MetadataImage, name: &str) -> Result<()> {
        let deleted = image
            .mirrored_topics(name)
            .filter(|(_, copy)| copy.stage == Stage::Closing && copy.failure == DELETED_AT_SOURCE);
        let deleted: Vec<String> = deleted.map(|(topic, _)| topic.name.to_string()).collect();
        if deleted.is_empty() {
            return Ok(());
        }
        let link = self.state().mirrors.link(&*self.mirror(name)?);
        let (layout, _) = link.layout(None).await.map_err(refusal)?;
        let Some(topic) = deleted.iter().find(|topic| layout.topics.contains_key(*topic)) else { return Ok(()) };
        let advice = "delete it here to copy it again, or add --accept-loss";
        Err(refused(
            name,
            &format!("topic '{topic}' is not a complete copy: the source has created it again; {advice}"),
        ))
    }

    /// Fails if that promotion would be refused, or could not end without an operator. Returns what it would wait for.
    pub(crate) async fn rehearse_promotion(&self, image: &MetadataImage, name: &str) -> Result<Vec<String>> {
        let mirror = image.mirror(name).ok_or_else(|| refused(name, "it was deleted"))?;
        let link = self.state().mirrors.link(mirror);
        let (layout, address) = link.layout(None).await.map_err(refusal)?;
        let survey = Survey { link: &link, mirror, image, layout: &layout, address: &address };
        let promoted = names_of(&survey, |stage| stage == Stage::Promoting);
        let before = self.source_activity(&survey, &promoted).await?;
        for Found { group, positions, .. } in &before.groups {
            let held = self.held_positions(group, positions).await;
            held.map_err(|error| refused(name, &uncopied(&survey, &group.name, &error).text))?;
        }
        tokio::time::sleep(WATCH_TIME).await;
        let after = self.source_activity(&survey, &promoted).await?;
        let status = self.mirror_status(name).await?;
        let (_, mut omissions) = survey.topics(&mut KnownSettings::new(), self.audit.topic()).await.map_err(refusal)?;
        // Only the controller knows which topics could not be created.
        omissions.extend(status.omissions.iter().cloned());
        if let Some(gap) = left_out(mirror, &status, &omissions) {
            return Err(refused(name, &format!("it would wait for {gap}")));
        }
        let mut waits = after.changes_since(&before);
        waits.extend(running_schedule(image, after.ends.keys()));
        if after.ends == before.ends {
            waits.extend(unfinished(&after.ends, &status, None));
        }
        Ok(waits.iter().map(|text| link.cleaned(text)).collect())
    }

    async fn source_activity(&self, survey: &Survey<'_>, promoted: &Promoted) -> Result<Activity> {
        let ends = read_ends(survey, promoted).await;
        let groups = Box::pin(survey.read_groups(self, BTreeSet::new(), Some(promoted))).await;
        Box::pin(self.check_groups(survey, &groups, promoted)).await?;
        let failed =
            |error: SourceError| refused(&survey.mirror.name, &format!("{error}; {}", findings::advice(error.kind)));
        let mut groups = groups.into_iter().collect::<SourceResult<Vec<_>>>().map_err(failed)?;
        groups.iter_mut().for_each(|found| found.positions.retain(|it| promoted.contains(&it.topic)));
        groups.retain(|found| !found.positions.is_empty());
        let queues = if survey.mirror.is_standby {
            read_queues(survey, promoted).await.map_err(failed)?
        } else {
            BTreeMap::new()
        };
        Ok(Activity { ends, groups, queues })
    }

    async fn check_groups(
        &self,
        survey: &Survey<'_>,
        groups: &[SourceResult<Found>],
        promoted: &Promoted,
    ) -> Result<()> {
        let name = &survey.mirror.name;
        if let Some(readers) = survey.readers(groups, promoted) {
            return Err(refused(name, &format!("there are {readers}")));
        }
        if !groups.iter().flatten().flat_map(|found| &found.positions).any(|it| it.is_unknown) {
            return Ok(());
        }
        let ends = copy_ends(&self.mirror_status(name).await?);
        match unknown_starts::find(self, survey, groups, &ends, promoted).await?.first() {
            Some(start) => Err(refused(name, &format!("it needs {}", start.obstacle()))),
            None => Ok(()),
        }
    }
}

async fn read_queues(survey: &Survey<'_>, promoted: &Promoted) -> SourceResult<BTreeMap<String, Vec<Option<u64>>>> {
    let mut by_leader: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for name in promoted {
        // The ends report a partition that cannot be found.
        let count = survey.layout.topic(name, None).map_or(0, |topic| topic.leaders.len());
        for (address, place) in (0..).take(count).filter_map(|number| survey.layout.locate(name, None, number).ok()) {
            by_leader.entry(address).or_default().extend(place.id.map(|id| (place.topic, id, place.partition)));
        }
    }
    let mut queues: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for (address, mut places) in by_leader {
        // An answer may end after any partition.
        while !places.is_empty() {
            let asked = places
                .iter()
                .map(|(_, topic, partition)| KnownQueues { topic: *topic, partition: *partition, revision: None })
                .collect();
            let states = standby::queues(survey.link, &address, asked).await?;
            if states.is_empty() || states.len() > places.len() {
                return Err(SourceError::lacking());
            }
            for ((name, ..), state) in places.drain(..states.len()).zip(states) {
                queues.entry(name).or_default().push((!state.has_leases).then_some(state.revision));
            }
        }
    }
    Ok(queues)
}

impl Activity {
    fn changes_since(&self, before: &Self) -> Vec<String> {
        let mut changes = Vec::new();
        for (topic, ends) in &self.ends {
            if before.ends.get(topic) != Some(ends) {
                changes.push(format!("a quiet source: producers still write to topic '{topic}' at the source"));
            }
        }
        let offsets = |found: &Found| BTreeMap::from_iter(found.positions.iter().map(|it| (it.key(), it.offset)));
        let earlier: BTreeMap<_, _> = before.groups.iter().map(|found| (&found.group.name, offsets(found))).collect();
        for found in &self.groups {
            if earlier.get(&found.group.name) != Some(&offsets(found)) {
                changes.push(still_reading(&found.group.name));
            }
        }
        for (topic, revisions) in &self.queues {
            if revisions.contains(&None) || before.queues.get(topic) != Some(revisions) {
                changes.push(format!("topic '{topic}': {BUSY_QUEUES}"));
            }
        }
        changes
    }
}
