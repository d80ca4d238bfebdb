//! Reads the selected groups of a source, with their positions, members and settings.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use highwater_metadata::mirror::{TakenGroup, TakenSettings};
use highwater_notation::text::count;
use highwater_proto::v1;

use crate::survey::{DESCRIBED_MAX, Selection, Survey, is_name, omission};
use crate::{MirrorService, Position, SourceError, SourceGroup, SourceMember, SourceResult, Trouble};

/// The most groups that one message names.
const NAMED_MAX: usize = 10;

/// The names of the topics of a promotion.
pub(crate) type Promoted = BTreeSet<String>;

pub(crate) struct Found {
    pub(crate) group: SourceGroup,
    /// Only read for a promotion.
    pub(crate) members: Vec<SourceMember>,
    pub(crate) positions: Vec<Position>,
}

impl Found {
    /// Describes the members that may read one of these topics. Where theirs are unknown, those of the positions count.
    fn readers_of(&self, topics: &Promoted) -> Option<String> {
        let may_read = self.positions.is_empty() || self.positions.iter().any(|it| topics.contains(&it.topic));
        let member = self.members.iter().find(|member| match member.topics.is_empty() {
            true => may_read,
            false => member.topics.iter().any(|topic| topics.contains(topic)),
        })?;
        Some(match member.host.trim_start_matches('/') {
            "" => format!("group '{}'", self.group.name),
            host => format!("group '{}' (one on {host})", self.group.name),
        })
    }
}

impl Survey<'_> {
    /// Names the groups whose members read one of these topics at the source, and says what to do.
    pub(crate) fn readers(&self, groups: &[SourceResult<Found>], topics: &Promoted) -> Option<String> {
        let readers: Vec<_> = groups.iter().flatten().filter_map(|found| found.readers_of(topics)).collect();
        if readers.is_empty() || topics.is_empty() {
            return None;
        }
        let mut named: Vec<_> = readers.iter().take(NAMED_MAX).map(|text| self.link.cleaned(text)).collect();
        if readers.len() > NAMED_MAX {
            named.push(count(readers.len() - NAMED_MAX, "other group"));
        }
        Some(format!(
            "members at the source in {}; stop them and wait until their sessions have ended, or leave a group behind \
             with `highwater mirror update {} --exclude-group GROUP`",
            named.join(", "),
            self.mirror.name
        ))
    }

    /// Returns the selected groups of each broker.
    pub(crate) async fn groups(&self) -> Vec<(&String, SourceResult<Vec<SourceGroup>>)> {
        let selection = Selection::of(&self.mirror.config.groups);
        let brokers = self.layout.brokers.values();
        let calls: Vec<_> =
            brokers.clone().map(|address| self.link.call(address, &(), |broker, ()| broker.groups())).collect();
        let selected = |groups: Vec<SourceGroup>| groups.into_iter().filter(|it| selection.has(&it.name)).collect();
        brokers.zip(join_all(calls).await.into_iter().map(|groups| groups.map(selected))).collect()
    }

    /// Reads the groups that the brokers list, and those that they would be expected to list.
    pub(crate) async fn read_groups(
        &self,
        service: &MirrorService,
        mut expected: BTreeSet<String>,
        promoted: Option<&Promoted>,
    ) -> Vec<SourceResult<Found>> {
        let is_final = promoted.is_some();
        let lists = self.groups().await;
        let reads: Vec<_> = lists.into_iter().map(|(address, groups)| self.read(address, groups, is_final)).collect();
        let mut groups: Vec<_> = join_all(reads).await.into_iter().flatten().collect();
        if groups.iter().any(Result::is_err) {
            return groups;
        }
        let listed: BTreeSet<_> = groups.iter().flatten().map(|found| found.group.name.clone()).collect();
        let patterns = &self.mirror.config.groups;
        let selection = Selection::of(patterns);
        let is_unlisted = |name: &str| !listed.contains(name) && selection.has(name);
        expected.extend(self.mirror.groups.keys().cloned());
        if let Some(promoted) = promoted {
            expected.extend(patterns.included.iter().filter(|pattern| is_name(pattern)).cloned());
            match idle_groups(service, promoted, &is_unlisted).await {
                Ok(idle) => expected.extend(idle),
                Err(error) => groups.push(Err(error.into())),
            }
        }
        expected.retain(|name| is_unlisted(name));
        for name in expected {
            groups.extend(self.read_unlisted(name, is_final).await);
            if groups.last().is_some_and(Result::is_err) {
                return groups;
            }
        }
        if patterns.included.is_empty() || !patterns.included.iter().all(|pattern| is_name(pattern)) {
            groups.extend(self.layout.check_coordinators().err().map(Err));
        }
        groups
    }

    /// Reads the groups of one broker.
    async fn read(
        &self,
        address: &str,
        groups: SourceResult<Vec<SourceGroup>>,
        is_final: bool,
    ) -> Vec<SourceResult<Found>> {
        let groups = match groups {
            Ok(groups) => groups,
            Err(error) => return vec![Err(error)],
        };
        let mut found = Vec::new();
        for group in groups {
            // A login that may describe the cluster sees groups whose positions it may not read.
            let named =
                |error: SourceError| error.kind.with(self.link.cleaned(&format!("group '{}': {error}", group.name)));
            match self.read_group(address, &group, is_final).await {
                Ok(result) => found.push(result.map_err(named)),
                Err(error) => return found.into_iter().chain([Err(error)]).collect(),
            }
        }
        found
    }

    /// The outer error concerns the broker.
    async fn read_group(
        &self,
        address: &str,
        group: &SourceGroup,
        is_final: bool,
    ) -> SourceResult<SourceResult<Found>> {
        // The members come first, so that the positions include the last commit of each that has left.
        let mut members = Ok(Vec::new());
        if is_final && group.has_members != Some(false) {
            members = self.link.call(address, group, |broker, group| broker.members(group)).await?;
        }
        // A standby gets the whole state of a share group with the queues.
        let mut positions = Ok(Vec::new());
        if !group.is_share || !self.mirror.is_standby {
            positions = self.link.call(address, group, move |broker, group| broker.positions(group, is_final)).await?;
        }
        if group.is_share
            && let Ok(positions) = &mut positions
        {
            let is_idle = is_final || group.has_members != Some(true);
            self.pass_finished(&group.name, positions, is_idle).await;
            self.add_unlisted_partitions(positions);
        }
        Ok(members.and_then(|members| Ok(Found { group: group.clone(), members, positions: positions? })))
    }

    /// A source lists a partition that was added to a topic only after the share group has run again.
    fn add_unlisted_partitions(&self, positions: &mut Vec<Position>) {
        let listed: BTreeSet<_> = positions.iter().map(Position::key).collect();
        let topics: BTreeSet<_> = listed.iter().map(|(topic, _)| topic).collect();
        for topic in topics {
            let count = self.layout.topic(topic, None).map_or(0, |topic| topic.leaders.len());
            let all = (0..).take(count).map(|partition| Position::unknown(topic, partition));
            positions.extend(all.filter(|position| !listed.contains(&position.key())));
        }
    }

    /// Asks every broker for a group, because the lists also leave out one that has no coordinator. Returns `None` if its
    /// coordinator confirms that it is deleted.
    async fn read_unlisted(&self, name: String, is_final: bool) -> Option<SourceResult<Found>> {
        let mut failure = Trouble::Moved.with(self.link.cleaned(&format!("group '{name}' has no coordinator")));
        let is_share = self.mirror.groups.get(&name).is_some_and(|group| group.is_share);
        let group = SourceGroup { name, is_share, has_members: None };
        for address in self.layout.brokers.values() {
            match self.read(address, Ok(vec![group.clone()]), is_final).await.pop()? {
                Ok(found) if found.positions.is_empty() && found.members.is_empty() => return None,
                Ok(found) => return Some(Ok(found)),
                Err(error) if error.kind == Trouble::Moved => {}
                Err(error) => failure = error,
            }
        }
        Some(Err(failure))
    }

    /// Returns what the metadata has to know of the groups, and the settings that are left out.
    pub(crate) async fn group_settings(
        &self,
        found: &[SourceResult<Found>],
    ) -> SourceResult<(BTreeMap<String, TakenGroup>, Vec<v1::MirrorOmission>)> {
        // A standby gets them with the definitions.
        if self.mirror.is_standby {
            return Ok(Default::default());
        }
        let known = &self.mirror.groups;
        let mut taken = if found.iter().any(Result::is_err) { known.clone() } else { BTreeMap::new() };
        let groups: Vec<_> = found.iter().flatten().map(|found| &found.group).collect();
        let mut omissions = Vec::new();
        let mut denied = Vec::new();
        for groups in groups.chunks(DESCRIBED_MAX) {
            let names: Vec<String> = groups.iter().map(|group| group.name.clone()).collect();
            let answers =
                self.link.call(self.address, &names[..], |broker, names| broker.group_settings(names)).await?;
            for (SourceGroup { name, is_share, .. }, answer) in groups.iter().copied().zip(answers) {
                let text = |setting: &str| self.link.cleaned(&format!("group {name}: {setting}"));
                let mut settings = known.get(name).cloned().unwrap_or_default().settings;
                match answer.map(|settings| TakenSettings::of_group(&settings)) {
                    Ok(read) => {
                        omissions.extend(
                            read.left.iter().map(|(setting, reason)| omission("setting", text(setting), *reason)),
                        );
                        settings = read.taken;
                    }
                    Err(error) if error.kind == Trouble::Denied => denied.push(name.as_str()),
                    Err(error) => omissions.push(omission("setting", text("all"), error.text)),
                }
                if *is_share || !settings.is_empty() || known.contains_key(name) {
                    taken.insert(name.clone(), TakenGroup { is_share: *is_share, settings });
                }
            }
        }
        if !denied.is_empty() {
            let reason = format!("the login lacks DescribeConfigs on {}", denied.join(", "));
            let name = format!("all of {}", count(denied.len(), "group"));
            omissions.push(omission("setting", name, self.link.cleaned(&reason)));
        }
        Ok((taken, omissions))
    }
}

/// Returns those of the wanted groups here that have no members, and a position in a topic that is being promoted. An
/// earlier controller may have copied it.
async fn idle_groups(
    service: &MirrorService,
    promoted: &Promoted,
    is_wanted: &(dyn Fn(&str) -> bool + Sync),
) -> highwater_api_core::Result<Vec<String>> {
    let mut idle = Vec::new();
    for v1::GroupListing { group, members, .. } in service.list_groups(v1::ListGroupsRequest::default()).await?.groups {
        if members == 0 && is_wanted(&group) {
            let here = service.describe_group(v1::DescribeGroupRequest { group }).await?.group.unwrap_or_default();
            idle.extend(here.offsets.iter().any(|it| promoted.contains(&it.topic)).then_some(here.group));
        }
    }
    Ok(idle)
}
