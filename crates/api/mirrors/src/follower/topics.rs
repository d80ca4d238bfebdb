//! Follows the topics of a source, and the definitions of a standby.

use std::collections::BTreeSet;

use highwater_api_core::ApiError;
use highwater_metadata::mirror::{DELETED_AT_SOURCE, MirrorCommand, Mirrored, SourceTopic, Stage};
use highwater_metadata::{Command, MetadataImage, MetadataRecord, Topic};
use highwater_routing::topology::Change;
use highwater_runtime::blocking;
use highwater_types::{FeatureLevel, Offset, TopicId};

use super::Follower;
use crate::cut::Cut;
use crate::survey::{Survey, omission};
use crate::{Bound, MirrorService, SourceResult, Trouble, standby};

/// A broker that has just started may not know all topics, so one answer without a topic is not believed.
const ABSENCES_MIN: u32 = 3;
/// The most definitions in one command.
const DEFINED_MAX: usize = 200;

/// The queues that the source of a standby has deleted. Their messages may have been moved to other queues first.
#[derive(Default)]
pub(super) struct Discards {
    queues: BTreeSet<TopicId>,
    /// Those that are deleted here next, and what they wait for.
    next: Option<(Vec<TopicId>, Cut)>,
}

/// Returns whether a topic exists for a queue or a stream, which programs create and delete as they run.
fn is_queue(image: &MetadataImage, topic: &Topic) -> bool {
    let is_declared = image.topology().queue_of_topic(topic.id).is_some_and(|queue| !queue.is_adopted());
    is_declared || image.owning_group(topic.id).is_some() || topic.settings.frees_records()
}

async fn starts_of(survey: &Survey<'_>, topic: &SourceTopic) -> SourceResult<Vec<Offset>> {
    let located: Vec<_> =
        (0..topic.partitions).map(|it| survey.layout.locate(topic.name.as_str(), topic.id, it)).collect();
    survey.link.offsets(Bound::Start, &located).await.into_iter().collect()
}

impl Discards {
    /// Returns whether a change would delete the definition of such a queue before its messages. A new queue with its name
    /// does not wait.
    fn puts_off(&self, image: &MetadataImage, change: &MetadataRecord, all: &[MetadataRecord]) -> bool {
        let topic = match change {
            MetadataRecord::SqsQueueDeleted { name } => image.sqs_queue(name.as_str()).map(|queue| queue.topic),
            MetadataRecord::Topology(Change::QueueDeleted(id)) => {
                let Some(old) = image.topology().queue_by_id(*id) else { return false };
                let replaces = |record: &MetadataRecord| match record {
                    MetadataRecord::Topology(Change::QueueDeclared(new)) => {
                        new.vhost == old.vhost && new.name == old.name
                    }
                    MetadataRecord::Topology(Change::VhostDeleted(name)) => *name == old.vhost,
                    _ => false,
                };
                if all.iter().any(replaces) { None } else { old.topic() }
            }
            _ => None,
        };
        topic.is_some_and(|topic| self.queues.contains(&topic))
    }
}

impl Follower {
    pub(super) async fn follow_topics(&mut self, service: &MirrorService, survey: &Survey<'_>) -> SourceResult<()> {
        let Survey { mirror, image, link, address, .. } = *survey;
        self.report.omissions.clear();
        if mirror.is_standby
            && let Some(newer) = standby::definitions(link, address, self.source.as_ref()).await?
        {
            self.source = Some(newer);
        }
        self.find_deleted_queues(survey);
        let gone = self.find_missing(service, survey).await;
        let gone = gone.and(Box::pin(self.discard(service, survey)).await);
        let (topics, mut omissions) = survey.topics(&mut self.settings, service.audit.topic()).await?;
        let mut result = gone;
        for mut topic in topics {
            let is_due = image.topic(&topic.name).map_or(mirror.phase.follows(), |here| {
                let differs =
                    |copy: &Mirrored| copy.settings != topic.settings || here.partition_count() < topic.partitions;
                here.as_copy().is_some_and(|copy| copy.stage.copies() && differs(copy))
            });
            let name = topic.name.clone();
            if is_due && image.topic(&name).is_none() && image.feature_level() >= FeatureLevel::MIRRORED_CONSUMERS {
                topic.starts = starts_of(survey, &topic).await.unwrap_or_default();
            }
            match if is_due { service.change_mirror(&mirror.name, MirrorCommand::Follow(topic)).await } else { Ok(()) }
            {
                Err(error) if error.code.is_retryable() => result = Err(error.into()),
                Err(error) => omissions.push(omission("topic", name.as_str(), error.message)),
                Ok(()) => {}
            }
        }
        self.report.omissions = omissions;
        result.and(self.define(service, survey).await)
    }

    fn find_deleted_queues(&mut self, Survey { mirror, image, .. }: &Survey<'_>) {
        let Some(source) = &self.source else { return };
        let discards = self.discards.get_or_insert_default();
        let known = std::mem::take(&mut discards.queues);
        for (topic, copy) in image.mirrored_topics(&mirror.name).filter(|(_, copy)| !copy.stage.is_final()) {
            let is_gone = copy.source_id.is_some_and(|id| source.topic_by_id(id).is_none());
            if is_gone && (known.contains(&topic.id) || is_queue(image, topic)) {
                discards.queues.insert(topic.id);
            }
        }
    }

    /// Deletes those queues here, once the messages that have left them are copied.
    async fn discard(&mut self, service: &MirrorService, survey: &Survey<'_>) -> SourceResult<()> {
        let Survey { mirror, image, .. } = *survey;
        let Some(discards) = &mut self.discards else { return Ok(()) };
        let deleted: Vec<_> = discards.queues.iter().filter_map(|id| image.topic_by_id(*id)).collect();
        let is_confirmed = |topic: &Topic| self.absences.get(&topic.name).is_some_and(|count| *count >= ABSENCES_MIN);
        let confirmed: Vec<_> = deleted.iter().filter(|topic| is_confirmed(topic)).map(|topic| topic.id).collect();
        if confirmed.is_empty() {
            discards.next = None;
            return Ok(());
        }
        let (due, cut) = discards.next.get_or_insert((confirmed.clone(), Cut::before_deleting()));
        if !cut.is_reached(service, mirror).await? {
            return Ok(());
        }
        for topic in deleted {
            if due.contains(&topic.id) && confirmed.contains(&topic.id) {
                service.change_mirror(&mirror.name, MirrorCommand::Discard { topic: topic.id }).await?;
                tracing::info!(mirror = %mirror.name, topic = %topic.name, "deleted a queue that the source has deleted");
            }
        }
        discards.next = None;
        Ok(())
    }

    /// Stops the topics that the source has deleted, except the queues of a standby.
    async fn find_missing(&mut self, service: &MirrorService, survey: &Survey<'_>) -> SourceResult<()> {
        let Survey { mirror, image, layout, link, .. } = *survey;
        let mut absences = std::mem::take(&mut self.absences);
        for (topic, copy) in image.mirrored_topics(&mirror.name).filter(|(_, copy)| copy.stage != Stage::Paused) {
            let name = topic.name.as_str();
            let reason = match layout.topics.get(name) {
                None => DELETED_AT_SOURCE,
                Some(Ok(found)) if copy.source_id.zip(found.id).is_some_and(|(ours, theirs)| ours != theirs) => {
                    "the source has deleted it, and has another topic of that name"
                }
                // No topic ever loses a partition.
                Some(Ok(found)) if (1..topic.partitions.len()).contains(&found.leaders.len()) && found.id.is_none() => {
                    "the source has deleted it, and has another topic of that name with fewer partitions"
                }
                Some(_) => continue,
            };
            let count = absences.remove(&topic.name).unwrap_or(0) + 1;
            self.absences.insert(topic.name.clone(), count);
            let is_discarded =
                self.discards.as_ref().is_some_and(|it| it.queues.contains(&topic.id) || is_queue(image, topic));
            if count < ABSENCES_MIN || !copy.stage.copies() || is_discarded {
                continue;
            }
            // A list also lacks what the login may no longer see. The leaders of that topic report it.
            if let Some(Err(_)) = link.layout(Some(vec![name.to_owned()])).await?.0.topics.get(name) {
                continue;
            }
            let command = MirrorCommand::Fail { topic: topic.id, reason: reason.to_owned(), is_skippable: false };
            service.change_mirror(&mirror.name, command).await?;
        }
        Ok(())
    }

    async fn define(&mut self, service: &MirrorService, survey: &Survey<'_>) -> SourceResult<()> {
        let Some(source) = self.source.clone().filter(|_| survey.mirror.phase.follows()) else { return Ok(()) };
        let image = service.router.image();
        let mirror = survey.mirror.clone();
        let revisions = Some([image.revision(), source.revision()]);
        if self.defined == revisions {
            return Ok(());
        }
        let changes = blocking(move || mirror.definition_changes(&image, &source)).await;
        let mut changes = changes.map_err(|_| Trouble::Local.with("the node is stopping"))?;
        if let Some(discards) = self.discards.as_ref().filter(|it| !it.queues.is_empty()) {
            let image = service.router.image();
            changes = changes.iter().filter(|it| !discards.puts_off(&image, it, &changes)).cloned().collect();
        }
        let adds_user = changes.iter().any(|record| matches!(record, MetadataRecord::UserSet(_)));
        if adds_user && service.router.image().node_secret().is_empty() {
            let secret = highwater_api_core::login::new_node_secret();
            service.controller.submit(Command::EnsureNodeSecret { secret }).await.map_err(ApiError::from)?;
        }
        for records in changes.chunks(DEFINED_MAX).map(<[_]>::to_vec).collect::<Vec<_>>() {
            service.change_mirror(&survey.mirror.name, MirrorCommand::Define { records }).await?;
        }
        self.defined = revisions;
        Ok(())
    }
}
