//! The plan of a mirror: what it would copy from its source, and what it would leave out.

mod limits;

use highwater_metadata::mirror::{Mirror, Patterns, SourceTopic};
use highwater_proto::v1;

use crate::link::Link;
use crate::survey::{KnownSettings, Selection, Survey, omission};
use crate::{Bound, MirrorService, SourceResult, standby, status};

impl MirrorService {
    /// Asks the source what a mirror would copy, and completes a new mirror by the answers.
    pub(crate) async fn plan(&self, mirror: &mut Mirror, is_dry_run: bool) -> SourceResult<v1::MirrorPlan> {
        let link = Link::new(self.state().mirrors.dialer.get().cloned(), mirror);
        let image = self.router.image();
        let (layout, address) = link.layout(None).await?;
        if image.cluster().is_some_and(|own| own.to_string() == layout.cluster) {
            return Err(crate::Trouble::Invalid.with(format!("{address} belongs to this cluster")));
        }
        mirror.source_cluster.clone_from(&layout.cluster);
        let mut plan = v1::MirrorPlan::default();
        let mut replaced = Vec::new();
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
        if is_new {
            plan.omissions.extend(replaced.into_iter().map(|user| omission("user", user, reason)));
        }
        plan.acls += rules.map_or(0, |rules| rules.len() as u64);
        for (_, groups) in survey.groups().await {
            let groups = groups?;
            plan.groups.extend(groups.iter().map(|group| link.cleaned(&group.name)));
            plan.share_groups.extend(groups.iter().filter(|it| it.is_share).map(|it| link.cleaned(&it.name)));
        }
        plan.groups.sort();
        plan.share_groups.sort();
        let names: Vec<_> = layout.topics.keys().cloned().collect();
        plan.omissions.extend(unmatched("topic", &mirror.config.topics, &names));
        // An administrator sees all groups.
        if !mirror.is_standby || !mirror.config.groups.included.is_empty() {
            plan.omissions.extend(unmatched("group", &mirror.config.groups, &plan.groups));
        }
        plan.topics = measure(&survey, &topics).await;
        if is_dry_run {
            plan.omissions.extend(Box::pin(limits::find(self, &survey, &topics)).await?);
        }
        Ok(plan)
    }
}

/// Lists the patterns that select nothing. A source does not show what the login may not describe.
fn unmatched(kind: &str, patterns: &Patterns, names: &[String]) -> Vec<v1::MirrorOmission> {
    let unless = if kind == "group" { " whose coordinator is up" } else { "" };
    let all = ["*".to_owned()];
    let reason = format!("the source has no such {kind}{unless}, or the login may not describe it");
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
    let starts = survey.link.offsets(Bound::Start, &located).await;
    let ends = survey.link.offsets(Bound::End, &located).await;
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
