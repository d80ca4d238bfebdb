//! The requests that create, change and delete mirrors.

use highwater_metadata::mirror::{
    Action, Mirror, MirrorCommand, MirrorConfig, Patterns, SourceLogin, SourceTopic, Steering,
};
use highwater_metadata::{Command, CommandError, Context, MetadataRecord, decide};
use highwater_proto::v1;
use highwater_types::{ErrorCode, FeatureLevel, TopicId, TopicName};

use super::link::Link;
use super::survey::{KnownSettings, Selection, Survey, omission};
use super::{Bound, SourceError, SourceResult, findings, standby, status};
use crate::login::Login;
use crate::{ApiError, Result, Service};

impl Service {
    pub(crate) async fn create_mirror(&self, request: v1::CreateMirrorRequest) -> Result<v1::MirrorPlan> {
        let config = with_settings(MirrorConfig::default(), request.settings);
        let mut mirror = Mirror { name: request.name, config, is_standby: request.standby, ..Mirror::default() };
        self.check_administrator("create a mirror")?;
        self.decide_mirror(&mirror.name, MirrorCommand::Create(Box::new(mirror.clone())))?;
        let plan = Box::pin(self.plan(&mut mirror)).await.map_err(refusal)?;
        if !request.validate_only {
            self.change_mirror(&mirror.name.clone(), MirrorCommand::Create(Box::new(mirror))).await?;
        }
        Ok(plan)
    }

    pub(crate) async fn update_mirror(&self, request: v1::UpdateMirrorRequest) -> Result<v1::MirrorPlan> {
        self.check_administrator("change a mirror")?;
        let mut mirror = Mirror::clone(&*self.mirror(&request.name)?);
        mirror.config = with_settings(mirror.config, request.settings);
        let command = MirrorCommand::Configure(Box::new(mirror.config.clone()));
        self.decide_mirror(&request.name, command.clone())?;
        let plan = Box::pin(self.plan(&mut mirror)).await.map_err(refusal)?;
        if !request.validate_only {
            self.change_mirror(&request.name, command).await?;
        }
        Ok(plan)
    }

    pub(crate) async fn delete_mirror(&self, request: v1::DeleteMirrorRequest) -> Result<v1::DeleteMirrorResponse> {
        self.check_administrator("delete a mirror")?;
        self.mirror(&request.name)?;
        self.change_mirror(&request.name, MirrorCommand::Remove { deletes_topics: request.delete_topics }).await?;
        Ok(v1::DeleteMirrorResponse {})
    }

    pub(crate) async fn steer_mirror(&self, request: v1::SteerMirrorRequest) -> Result<v1::SteerMirrorResponse> {
        let action = match request.action() {
            v1::MirrorAction::Pause => Action::Pause,
            v1::MirrorAction::Resume => Action::Resume,
            v1::MirrorAction::Promote => Action::Promote,
            v1::MirrorAction::FailOver => Action::FailOver,
            v1::MirrorAction::Cancel => Action::Cancel,
            v1::MirrorAction::Unspecified => {
                return Err(ApiError::invalid("the request names no action that this node knows"));
            }
        };
        let topics = request.topics.iter().map(|name| TopicName::new(name)).collect::<Result<_, _>>()?;
        let command = MirrorCommand::Steer(Steering { action, topics, accepts_loss: request.accept_loss });
        let (records, image) = (self.decide_mirror(&request.name, command.clone())?, self.router.image());
        let name = |record: &MetadataRecord| match record {
            MetadataRecord::TopicMirrored { topic, .. } => Some(image.topic_by_id(*topic)?.name.to_string()),
            _ => None,
        };
        if !request.validate_only {
            self.change_mirror(&request.name, command).await?;
        } else if action == Action::Promote {
            // A promotion needs the source, so its dry run fails without it.
            let mut mirror = Mirror::clone(&*self.mirror(&request.name)?);
            Box::pin(self.plan(&mut mirror)).await.map_err(refusal)?;
        }
        Ok(v1::SteerMirrorResponse { topics: records.iter().filter_map(name).collect() })
    }

    pub(super) fn mirror(&self, name: &str) -> Result<std::sync::Arc<Mirror>> {
        self.router
            .image()
            .mirror(name)
            .cloned()
            .ok_or_else(|| refused(&CommandError::UnknownMirror { name: name.to_owned() }))
    }

    /// A mirror makes nodes connect to any address and adds rules, and a standby gets the hashes of all passwords. No rule
    /// grants that much.
    pub(crate) fn check_administrator(&self, what: &str) -> Result<()> {
        match self.login() {
            Login::User { name, .. } if !self.router.image().user(name).is_some_and(|user| user.is_admin) => {
                Err(ApiError::new(
                    ErrorCode::PermissionDenied,
                    format!("user '{name}' may not {what}; only an administrator may"),
                ))
            }
            _ => Ok(()),
        }
    }

    /// Returns what the controller would decide by the metadata of this node.
    fn decide_mirror(&self, name: &str, command: MirrorCommand) -> Result<Vec<MetadataRecord>> {
        self.require(FeatureLevel::NINETEEN, "a mirror")?;
        let (now, policy, topic_id) = (self.clock.now(), self.controller.policy(), TopicId::from_bytes([0; 16]));
        let context = Context { now, topic_id, seed: 0, policy, levels: Default::default(), user: None };
        let decision = decide(&self.router.image(), &Command::Mirror { name: name.to_owned(), command }, &context);
        Ok(decision.map_err(|error| refused(&error))?.records)
    }

    /// Asks the source what a mirror would copy, and completes a new mirror by the answers.
    async fn plan(&self, mirror: &mut Mirror) -> SourceResult<v1::MirrorPlan> {
        let (link, image) = (Link::new(self.mirrors.dialer.get().cloned(), mirror), self.router.image());
        let (layout, address) = link.layout(None).await?;
        if image.cluster().is_some_and(|own| own.to_string() == layout.cluster) {
            return Err(super::Trouble::Invalid.with(format!("{address} belongs to this cluster")));
        }
        mirror.source_cluster.clone_from(&layout.cluster);
        let (mut plan, mut replaced) = (v1::MirrorPlan::default(), Vec::new());
        if mirror.is_standby {
            let source = standby::definitions(&link, &address, None).await?.unwrap_or_default();
            (replaced, mirror.own_users) =
                image.users().map(|user| user.name.clone()).partition(|it| source.user(it).is_some());
            plan.acls = source.rules().len() as u64;
        }
        let survey = Survey { link: &link, mirror, image: &image, layout: &layout, address: &address };
        let (topics, omissions) = survey.topics(&mut KnownSettings::new(), self.audit.topic()).await?;
        let (rules, omitted_rules) = survey.rules().await?;
        plan.omissions = [omissions, omitted_rules].concat();
        let is_new = image.mirror(&mirror.name).is_none();
        let reason = "its password and its rights here are replaced by those at the source";
        let replaced = replaced.into_iter().filter(|_| is_new);
        plan.omissions.extend(replaced.map(|user| omission("user", user, reason)));
        plan.acls += rules.map_or(0, |rules| rules.len() as u64);
        for (_, groups) in survey.groups().await {
            plan.groups.extend(groups?.iter().map(|group| link.cleaned(group)));
        }
        plan.groups.sort();
        let names: Vec<_> = layout.topics.keys().cloned().collect();
        plan.omissions.extend(unmatched("topic", &mirror.config.topics, &names));
        // An administrator sees all groups.
        if !mirror.is_standby || !mirror.config.groups.included.is_empty() {
            plan.omissions.extend(unmatched("group", &mirror.config.groups, &plan.groups));
        }
        plan.topics = measure(&survey, &topics).await;
        Ok(plan)
    }
}

/// Lists the patterns that select nothing. A source does not show what the login may not describe.
fn unmatched(kind: &str, patterns: &Patterns, names: &[String]) -> Vec<v1::MirrorOmission> {
    let unless = if kind == "group" { " whose coordinator is up" } else { "" };
    let (all, reason) =
        (["*".to_owned()], format!("the source has no such {kind}{unless}, or the login may not describe it"));
    let included = if patterns.included.is_empty() { &all[..] } else { &patterns.included };
    let selects_nothing = |pattern: &&String| {
        let selection = Selection::of(&Patterns { included: vec![String::clone(pattern)], excluded: Vec::new() });
        !names.iter().any(|name| selection.has(name))
    };
    included.iter().filter(selects_nothing).map(|pattern| omission(kind, pattern, &reason)).collect()
}

async fn measure(survey: &Survey<'_>, topics: &[SourceTopic]) -> Vec<v1::PlannedTopic> {
    let mut located = Vec::new();
    for topic in topics {
        located.extend((0..topic.partitions).map(|number| survey.layout.locate(topic.name.as_str(), topic.id, number)));
    }
    let (starts, ends) =
        (survey.link.offsets(Bound::Start, &located).await, survey.link.offsets(Bound::End, &located).await);
    let mut counts = starts.into_iter().zip(ends).map(|(start, end)| Some(end.ok()?.records_since(start.ok()?)));
    let mut sizes =
        survey.link.at_leaders(&located, |broker, places| broker.sizes(places)).await.into_iter().map(Result::ok);
    // An unknown value must not leave the rest of its topic to the next one.
    let sum = |values: &mut dyn Iterator<Item = Option<u64>>, count: u32| {
        status::sum(Vec::from_iter(values.take(count as usize)).into_iter())
    };
    let planned = |topic: &SourceTopic| v1::PlannedTopic {
        name: topic.name.to_string(),
        partitions: topic.partitions,
        records: sum(&mut counts, topic.partitions),
        bytes: sum(&mut sizes, topic.partitions),
    };
    topics.iter().map(planned).collect()
}

fn with_settings(mut config: MirrorConfig, settings: Option<v1::MirrorSettings>) -> MirrorConfig {
    let v1::MirrorSettings { addresses, login, topics, groups, rate, skip_acls } = settings.unwrap_or_default();
    if !addresses.is_empty() {
        config.addresses = addresses;
    }
    if let Some(v1::MirrorLogin {
        tls,
        ca_certificates,
        certificate,
        key,
        skip_host_name_check,
        mechanism,
        user,
        password,
    }) = login
    {
        let (uses_tls, authorities, skips_name_check) = (tls, ca_certificates, skip_host_name_check);
        config.login =
            SourceLogin { uses_tls, authorities, certificate, key, skips_name_check, mechanism, user, password };
    }
    MirrorConfig {
        topics: with_patterns(config.topics, topics),
        groups: with_patterns(config.groups, groups),
        rate: rate.unwrap_or(config.rate),
        skips_rules: skip_acls.unwrap_or(config.skips_rules),
        ..config
    }
}

/// Exclusions alone are added, because they would otherwise widen the selection to everything else.
fn with_patterns(mut patterns: Patterns, given: Option<v1::MirrorPatterns>) -> Patterns {
    let v1::MirrorPatterns { included, mut excluded } = given.unwrap_or_default();
    if !included.is_empty() {
        return Patterns { included, excluded };
    }
    excluded.retain(|pattern| !patterns.excluded.contains(pattern));
    patterns.excluded.append(&mut excluded);
    patterns
}

fn refused(error: &CommandError) -> ApiError {
    ApiError::new(error.code(), error.to_string())
}

/// The code is not one after which clients retry, because a wrong address or password stays wrong.
pub(super) fn refusal(error: SourceError) -> ApiError {
    ApiError::invalid(format!("cannot read from the source: {error}; {}", findings::advice(error.kind)))
}
