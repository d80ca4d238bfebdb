//! Finds what a mirror takes from its source and what it leaves out, for its dry run and while it runs.

use std::collections::BTreeMap;

use highwater_metadata::mirror::{Mirror, Patterns, SourceTopic, TakenSettings};
use highwater_metadata::{MetadataImage, is_internal};
use highwater_proto::v1;
use highwater_types::access::ANY;
use highwater_types::{AccessRule, Operation, ResourceKind, TopicId, TopicName};
use wildmatch::WildMatch;

use crate::link::Link;
use crate::{Layout, SourceResult, Trouble};

/// The most topics or groups whose settings are asked for in one request.
pub(crate) const DESCRIBED_MAX: usize = 256;

pub(crate) struct Selection(Vec<WildMatch>, Vec<WildMatch>);

impl Selection {
    pub(crate) fn of(patterns: &Patterns) -> Self {
        let compiled = |patterns: &[String]| patterns.iter().map(|pattern| WildMatch::new(pattern)).collect();
        Self(compiled(&patterns.included), compiled(&patterns.excluded))
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        (self.0.is_empty() || self.0.iter().any(|it| it.matches(name))) && !self.1.iter().any(|it| it.matches(name))
    }
}

/// Returns whether a pattern names one topic or group in full.
pub(crate) fn is_name(pattern: &str) -> bool {
    !pattern.contains(['*', '?'])
}

pub(crate) fn omission(kind: &str, name: impl Into<String>, reason: impl Into<String>) -> v1::MirrorOmission {
    v1::MirrorOmission { kind: kind.to_owned(), name: name.into(), reason: reason.into() }
}

/// The settings of the source's topics, as they were last read.
pub(crate) type KnownSettings = BTreeMap<(String, Option<TopicId>), SourceResult<TakenSettings>>;

pub(crate) struct Survey<'a> {
    pub(crate) link: &'a Link,
    pub(crate) mirror: &'a Mirror,
    pub(crate) image: &'a MetadataImage,
    pub(crate) layout: &'a Layout,
    /// A broker that answers.
    pub(crate) address: &'a str,
}

impl Survey<'_> {
    /// Returns the topics to copy, and what is left out. Reads the settings that are not known.
    pub(crate) async fn topics(
        &self,
        known: &mut KnownSettings,
        audit_topic: Option<&str>,
    ) -> SourceResult<(Vec<SourceTopic>, Vec<v1::MirrorOmission>)> {
        let selection = Selection::of(&self.mirror.config.topics);
        let mut candidates = Vec::new();
        let mut omissions = Vec::new();
        for (text, found) in &self.layout.topics {
            let Ok(found) = found else { continue };
            let name = TopicName::new(text).ok().filter(|name| !is_internal(name));
            let here = name.as_ref().and_then(|name| self.image.topic(name));
            let copy = here.and_then(|topic| topic.mirrored.as_deref()).filter(|copy| copy.mirror == self.mirror.name);
            let is_released =
                copy.is_some_and(|it| it.stage.is_final()) || self.mirror.released.iter().any(|it| it.as_str() == text);
            if found.is_internal || is_released || found.leaders.is_empty() || (copy.is_none() && !selection.has(text))
            {
                continue;
            }
            match (name, copy) {
                (None, _) => {
                    omissions.push(omission("topic", self.link.cleaned(text), "Highwater does not accept its name"))
                }
                _ if audit_topic == Some(text) => {
                    omissions.push(omission("audit", text, "this cluster keeps its own audit there"))
                }
                (_, None) if here.is_some() => {
                    omissions.push(omission("topic", text, "a topic of that name exists here"))
                }
                (_, None) if found.is_forbidden => omissions.push(omission("topic", text, "the login may not read it")),
                (_, Some(copy)) if copy.source_id.zip(found.id).is_some_and(|(ours, theirs)| ours != theirs) => {}
                (Some(name), _) => {
                    let partitions = u32::try_from(found.leaders.len()).unwrap_or(u32::MAX);
                    candidates.push(SourceTopic {
                        name,
                        id: found.id,
                        partitions,
                        settings: BTreeMap::new(),
                        starts: Vec::new(),
                    });
                }
            }
        }
        self.read_settings(known, &candidates).await?;
        let mut topics = Vec::new();
        for topic in candidates {
            let name = &topic.name;
            match known.get(&(name.to_string(), topic.id)) {
                Some(Ok(TakenSettings { taken, left })) => {
                    let text = |setting: &String| self.link.cleaned(&format!("{name}: {setting}"));
                    omissions.extend(left.iter().map(|(setting, reason)| omission("setting", text(setting), *reason)));
                    topics.push(SourceTopic { settings: taken.clone(), ..topic });
                }
                // With the defaults, a compacted topic would lose its records after a week.
                Some(Err(error)) => {
                    let lack = if error.kind == Trouble::Denied { " (DescribeConfigs)" } else { "" };
                    omissions.push(omission(
                        "topic",
                        name.as_str(),
                        format!("its settings cannot be read: {error}{lack}"),
                    ))
                }
                None => {}
            }
        }
        Ok((topics, omissions))
    }

    async fn read_settings(&self, known: &mut KnownSettings, topics: &[SourceTopic]) -> SourceResult<()> {
        known.retain(|_, settings| !settings.as_ref().is_err_and(|error| error.kind == Trouble::Moved));
        let keys = topics.iter().map(|topic| (topic.name.to_string(), topic.id));
        let missing: Vec<_> = keys.filter(|key| !known.contains_key(key)).collect();
        for keys in missing.chunks(DESCRIBED_MAX) {
            let names: Vec<String> = keys.iter().map(|(name, _)| name.clone()).collect();
            let answers = self.link.call(self.address, &names[..], |broker, names| broker.settings(names)).await?;
            known.extend(keys.iter().cloned().zip(answers.into_iter().map(|it| it.map(|it| TakenSettings::of(&it)))));
        }
        Ok(())
    }

    /// Returns the rules to copy, and what is left out; no rules if the source does not show them.
    pub(crate) async fn rules(&self) -> SourceResult<(Option<Vec<AccessRule>>, Vec<v1::MirrorOmission>)> {
        if self.mirror.config.skips_rules || self.mirror.is_standby {
            return Ok((None, Vec::new()));
        }
        let listed = match self.link.call(self.address, &(), |broker, ()| broker.rules()).await? {
            Err(error) if error.kind == Trouble::Denied => {
                return Ok((None, vec![omission("acl", "all", "the login may not describe the cluster")]));
            }
            listed => listed?,
        };
        let topics = Selection::of(&self.mirror.config.topics);
        let groups = Selection::of(&self.mirror.config.groups);
        let mut rules = Vec::new();
        let mut omissions = Vec::new();
        for rule in listed {
            let mut omit = |text: &str, reason: &str| omissions.push(omission("acl", self.link.cleaned(text), reason));
            let Ok(rule) = rule.inspect_err(|text| omit(text, "Highwater has no such rule")) else { continue };
            let is_for_one = !rule.is_prefix && rule.name != ANY;
            match (rule.resource, Mirror::refuses_rule(&rule)) {
                (ResourceKind::Topic, _) if is_for_one && !topics.has(&rule.name) => {}
                (ResourceKind::Group, _) if is_for_one && !groups.has(&rule.name) => {}
                (ResourceKind::Cluster, _) if rule.operation != Operation::IdempotentWrite => {
                    omit(&rule.to_string(), "a source grants no rights on this cluster; use 'highwater acl'");
                }
                (_, Some(reason)) => omit(&rule.to_string(), reason),
                (_, None) => rules.push(rule),
            }
        }
        let reason = "the source does not give out passwords; create it with 'highwater user create', once an \
                      administrator exists";
        omissions.extend(self.image.missing_users(&rules).into_iter().map(|user| omission("user", user, reason)));
        Ok((Some(rules), omissions))
    }
}
