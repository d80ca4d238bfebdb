//! Follows a source from the controller: its topics with their settings, its rules or definitions, and the positions of its
//! groups. Carries out promotions, and watches for writes afterwards.
//!
//! Nothing here has to survive a change of the controller: the next one reads it all again.

mod positions;
mod promotion;
mod rehearsal;
mod topics;
mod unknown_starts;
mod waiting_positions;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_api_core::locked;
use highwater_metadata::MetadataImage;
use highwater_metadata::mirror::{Mirror, MirrorCommand, Phase, Stage};
use highwater_proto::v1;
use highwater_types::{FeatureLevel, LogIndex, Offset, TopicName};
use tokio::time::{Instant, sleep};

use self::positions::Positions;
pub(crate) use self::promotion::open_topics;
use self::waiting_positions::{Reading, WaitingPositions};
use crate::groups::{Found, Promoted};
use crate::held::copy_ends;
use crate::survey::{KnownSettings, Survey, omission};
use crate::uptime::Uptime;
use crate::{Bound, MirrorService, SourceError, SourceResult};

/// The shortest pause between two rounds. It grows with their length, so that a large source is not kept busy.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The interval at which settings and rules are read again.
const SLOW_INTERVAL: Duration = Duration::from_secs(10);
/// The age of a copy from which the end that its last fetch has told is too old to show.
const LATE_MS: u64 = 3_000;

/// The end of each partition of some topics at the source.
type Ends = BTreeMap<TopicName, Vec<SourceResult<Offset>>>;

/// What the controller reports about a mirror.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// The last failure, and the time of the first one since a success.
    pub(crate) trouble: Option<(Uptime, SourceError)>,
    /// The time at which the last complete round began. A round is complete when its positions are stored.
    pub(crate) complete_at: Option<Uptime>,
    pub(crate) omissions: Vec<v1::MirrorOmission>,
    pub(crate) groups: Vec<GroupReport>,
    /// The groups that have members here while their positions at the source change.
    pub(crate) split_groups: Vec<String>,
    /// For the topics that are late, or not simply being copied.
    pub(crate) source_ends: Ends,
    /// For the new topics of a standby's source: a time at which they did not exist.
    pub(crate) absent_at: BTreeMap<String, Uptime>,
    pub(crate) waits_for: String,
}

#[derive(Clone, Debug)]
pub(crate) struct GroupReport {
    name: String,
    state: &'static str,
    copied_at: Option<Uptime>,
}

impl GroupReport {
    pub(crate) fn at(&self, now: Uptime) -> v1::MirroredGroup {
        let age_ms = self.copied_at.map(|at| now.ms_since(at));
        v1::MirroredGroup { name: self.name.clone(), state: self.state.to_owned(), age_ms }
    }
}

impl Report {
    /// Returns what holds up a promotion, also before a round has ended.
    pub(crate) fn waits_for(&self, image: &MetadataImage, mirror: &Mirror) -> String {
        match self.waits_for.is_empty() && is_promoting(image, mirror) {
            true => "an answer of the source".to_owned(),
            false => self.waits_for.clone(),
        }
    }
}

fn is_promoting(image: &MetadataImage, mirror: &Mirror) -> bool {
    mirror.phase == Phase::Promoting || image.mirrored_topics(&mirror.name).any(|(_, it)| it.stage == Stage::Promoting)
}

#[derive(Default)]
struct Follower {
    report: Report,
    settings: KnownSettings,
    omitted_rules: Vec<v1::MirrorOmission>,
    slow_at: Option<Instant>,
    /// When the last round asked for the topics of a standby's source, and their names.
    listed: Option<(Uptime, BTreeSet<String>)>,
    /// The topics that were late in the last round.
    late: BTreeSet<String>,
    /// For how many rounds each topic has been missing at the source.
    absences: BTreeMap<TopicName, u32>,
    /// The metadata of a standby's source.
    source: Option<MetadataImage>,
    /// The revisions of both clusters for which the definitions were last made equal.
    defined: Option<[Option<LogIndex>; 2]>,
    /// The queues that the source has deleted, and what has to be copied before they are deleted here.
    discards: Option<topics::Discards>,
    positions: Positions,
    waiting_positions: WaitingPositions,
    /// The settings of groups that are left out; `None` until the others are copied.
    omitted_settings: Option<Vec<v1::MirrorOmission>>,
    /// What the groups of the source hold up a promotion with: their members, or a position that is unknown.
    group_obstacle: Option<String>,
    /// The ends at the source in the last round of a promotion, and since when it has had them.
    quiet: Option<(Ends, Uptime)>,
}

pub(crate) async fn run(service: &MirrorService, name: &str) {
    let board = service.state().mirrors.board(name);
    let mut follower = Follower::default();
    loop {
        let began = service.clock.instant();
        let image = service.router.image();
        match image.mirror(name).filter(|_| service.is_controller()) {
            Some(mirror) => {
                let began_at = Uptime::now(&service.clock);
                let result = Box::pin(follower.round(service, &image, mirror)).await;
                let report = &mut follower.report;
                if result.is_ok() && mirror.phase.follows() {
                    report.complete_at = follower.waiting_positions.complete_at(began_at);
                }
                // A source is expected to be shut down after the move.
                let error = result.err().filter(|_| mirror.phase != Phase::Finished);
                report.trouble =
                    error.map(|error| (report.trouble.as_ref().map_or(began_at, |(since, _)| *since), error));
                locked(&board).report = Some(report.clone());
            }
            None => (follower, locked(&board).report) = (Follower::default(), None),
        }
        let pause = ((service.clock.instant() - began) * 2).clamp(PAUSE, PAUSE_MAX);
        let is_changed = |now: &MetadataImage| {
            now.mirror(name).map(|it| (it.phase, &it.config)) != image.mirror(name).map(|it| (it.phase, &it.config))
        };
        tokio::select! {
            () = sleep(pause) => {}
            () = service.router.until(is_changed) => follower.slow_at = None,
        }
    }
}

impl MirrorService {
    fn is_controller(&self) -> bool {
        self.controller_leadership.borrow().serves_writes
    }
}

impl Follower {
    /// Each part runs even if an earlier one has failed.
    async fn round(&mut self, service: &MirrorService, image: &MetadataImage, mirror: &Mirror) -> SourceResult<()> {
        let link = service.state().mirrors.link(mirror);
        let stages: Vec<Stage> = image.mirrored_topics(&mirror.name).map(|(_, copy)| copy.stage).collect();
        let is_promoting = is_promoting(image, mirror);
        if mirror.phase == Phase::Finished {
            // They advise what to do at the source before a move.
            self.report.omissions.retain(|omission| omission.kind != "group");
        }
        self.report.waits_for.clear();
        let asked_at = Uptime::now(&service.clock);
        let (layout, address) = link.layout(None).await?;
        if mirror.is_standby {
            self.note_new_topics(image, asked_at, layout.topics.keys().cloned().collect());
            // The copies of these topics appear before the round ends.
            if let Some(shown) = &mut locked(&service.state().mirrors.board(&mirror.name)).report {
                shown.absent_at.clone_from(&self.report.absent_at);
            }
        }
        let survey = Survey { link: &link, mirror, image, layout: &layout, address: &address };
        // The ends come first, so that the positions and definitions are at least as new.
        let mut watched = names_of(&survey, |stage| stage != Stage::Copying);
        watched.append(&mut self.late);
        self.report.source_ends = read_ends(&survey, &watched).await;
        if !mirror.phase.follows() && !stages.iter().any(|stage| stage.copies()) {
            return Ok(());
        }
        let now = service.clock.instant();
        let is_slow = is_promoting || self.slow_at.is_none_or(|due| now >= due);
        if is_slow {
            (self.settings, self.slow_at) = (KnownSettings::new(), Some(now + SLOW_INTERVAL));
        }
        let topics = Box::pin(self.follow_topics(service, &survey)).await;
        let rules = if is_slow { self.follow_rules(service, &survey).await } else { Ok(()) };
        self.report.omissions.extend(self.omitted_rules.iter().cloned());
        let status = service.mirror_status(&mirror.name).await?;
        self.late = status.topics.iter().filter(|it| it.lag_ms > Some(LATE_MS)).map(|it| it.name.clone()).collect();
        let promoted = is_promoting.then(|| names_of(&survey, |stage| stage == Stage::Promoting));
        let positions = Box::pin(self.follow_groups(service, &survey, &status, promoted.as_ref(), is_slow)).await;
        let result = topics.and(rules).and(positions);
        match is_promoting {
            true => self.promote(service, &survey, &status, result).await,
            false => {
                self.quiet = None;
                result
            }
        }
    }

    fn note_new_topics(&mut self, image: &MetadataImage, asked_at: Uptime, names: BTreeSet<String>) {
        let has_copy = |name: &str| TopicName::new(name).is_ok_and(|name| image.topic(&name).is_some());
        if let Some((listed_at, before)) = &self.listed {
            let new = names.difference(before).filter(|name| !has_copy(name));
            self.report.absent_at.extend(new.map(|name| (name.clone(), *listed_at)));
        }
        self.report.absent_at.retain(|name, _| names.contains(name) || has_copy(name));
        self.listed = Some((asked_at, names));
    }

    async fn follow_groups(
        &mut self,
        service: &MirrorService,
        survey: &Survey<'_>,
        status: &v1::Mirror,
        promoted: Option<&Promoted>,
        is_slow: bool,
    ) -> SourceResult<()> {
        let began = Uptime::now(&service.clock);
        let groups = survey.read_groups(service, self.positions.followed(), promoted).await;
        self.group_obstacle = promoted.and_then(|topics| survey.readers(&groups, topics));
        let has_new = groups.iter().flatten().any(|found| !self.positions.knows(&found.group.name));
        let mut settings = Ok(());
        if is_slow || has_new || self.omitted_settings.is_none() {
            self.omitted_settings = None;
            settings = self.follow_group_settings(service, survey, &groups).await;
        }
        let ends = copy_ends(status);
        let topics = promoted.cloned().unwrap_or_else(|| names_of(survey, Stage::copies));
        let unknown = unknown_starts::find(service, survey, &groups, &ends, &topics).await;
        for start in unknown.iter().flatten() {
            self.group_obstacle.get_or_insert_with(|| start.obstacle());
            self.report.omissions.push(omission("group", &start.group, &start.reason));
        }
        let positions = match Box::pin(self.waiting_positions.pass(service, survey, Reading { groups, began })).await {
            Ok(Some(Reading { groups, began })) => {
                self.positions.follow(service, survey, groups, &ends, began, promoted.is_some()).await
            }
            held_back => held_back.map(drop),
        };
        (self.report.groups, self.report.split_groups) = self.positions.groups(Uptime::now(&service.clock));
        self.report.omissions.extend(self.omitted_settings.iter().flatten().cloned());
        self.report.omissions.extend(self.positions.omissions());
        positions.and(settings)?;
        unknown?;
        Ok(())
    }

    async fn follow_group_settings(
        &mut self,
        service: &MirrorService,
        survey: &Survey<'_>,
        found: &[SourceResult<Found>],
    ) -> SourceResult<()> {
        let (groups, omissions) = survey.group_settings(found).await?;
        if groups != survey.mirror.groups {
            service.require(FeatureLevel::MIRRORED_CONSUMERS, "a mirrored share group or group setting")?;
            service.change_mirror(&survey.mirror.name, MirrorCommand::SetGroups { groups }).await?;
        }
        self.omitted_settings = Some(omissions);
        Ok(())
    }

    async fn follow_rules(&mut self, service: &MirrorService, survey: &Survey<'_>) -> SourceResult<()> {
        let rules;
        (rules, self.omitted_rules) = survey.rules().await?;
        let (Survey { mirror, image, .. }, Some(rules)) = (survey, rules) else { return Ok(()) };
        let wanted: BTreeSet<_> = rules.iter().collect();
        if !rules.iter().all(|rule| image.rules().contains(rule))
            || !mirror.rules.iter().all(|rule| wanted.contains(rule))
        {
            service.change_mirror(&mirror.name, MirrorCommand::SetRules { rules }).await?;
        }
        Ok(())
    }
}

fn names_of(survey: &Survey<'_>, is_wanted: fn(Stage) -> bool) -> BTreeSet<String> {
    let topics = survey.image.mirrored_topics(&survey.mirror.name).filter(|(_, copy)| is_wanted(copy.stage));
    topics.map(|(topic, _)| topic.name.to_string()).collect()
}

async fn read_ends(survey: &Survey<'_>, names: &BTreeSet<String>) -> Ends {
    let topics =
        survey.image.mirrored_topics(&survey.mirror.name).filter(|(topic, _)| names.contains(topic.name.as_str()));
    let (topics, mut located): (Vec<_>, _) = (topics.collect(), Vec::new());
    for (topic, copy) in &topics {
        located.extend(
            (0..topic.partition_count()).map(|it| survey.layout.locate(topic.name.as_str(), copy.source_id, it)),
        );
    }
    let mut ends = survey.link.offsets(Bound::End, &located).await.into_iter();
    topics.iter().map(|(topic, _)| (topic.name.clone(), ends.by_ref().take(topic.partitions.len()).collect())).collect()
}
