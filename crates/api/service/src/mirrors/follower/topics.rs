//! Follows the topics of a source, and the definitions of a standby.

use highwater_metadata::mirror::{MirrorCommand, Mirrored};
use highwater_metadata::{Command, MetadataImage, MetadataRecord};
use highwater_runtime::blocking;

use super::Follower;
use crate::mirrors::survey::{Survey, omission};
use crate::mirrors::{SourceResult, Trouble, standby};
use crate::{ApiError, Service};

/// A broker that has just started may not know all topics, so one answer without a topic is not believed.
const ABSENCES_MIN: u32 = 3;
/// The most definitions in one command.
const DEFINED_MAX: usize = 1_000;

impl Follower {
    pub(super) async fn follow_topics(&mut self, service: &Service, survey: &Survey<'_>) -> SourceResult<()> {
        let Survey { mirror, image, link, address, .. } = *survey;
        self.report.omissions.clear();
        if mirror.is_standby
            && let Some(newer) = standby::definitions(link, address, self.source.as_ref()).await?
        {
            self.source = Some(newer);
        }
        let gone = self.find_missing(service, survey).await;
        let (topics, mut omissions) = survey.topics(&mut self.settings, service.audit.topic()).await?;
        let mut result = gone;
        for topic in topics {
            let is_due = image.topic(&topic.name).map_or(mirror.phase.follows(), |here| {
                let differs =
                    |copy: &Mirrored| copy.settings != topic.settings || here.partition_count() < topic.partitions;
                here.as_copy().is_some_and(|copy| copy.stage.copies() && differs(copy))
            });
            let name = topic.name.clone();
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

    /// Stops the topics that the source has deleted. The queues of a standby are deleted here too.
    async fn find_missing(&mut self, service: &Service, survey: &Survey<'_>) -> SourceResult<()> {
        let Survey { mirror, image, layout, link, .. } = *survey;
        let mut absences = std::mem::take(&mut self.absences);
        for (topic, copy) in image.mirrored_topics(&mirror.name).filter(|(_, copy)| copy.stage.copies()) {
            let name = topic.name.as_str();
            let reason = match layout.topics.get(name) {
                None => "the source has deleted it",
                Some(Ok(found)) if copy.source_id.zip(found.id).is_some_and(|(ours, theirs)| ours != theirs) => {
                    "the source has deleted it, and has another topic of that name"
                }
                Some(_) => continue,
            };
            let count = absences.remove(&topic.name).unwrap_or(0) + 1;
            self.absences.insert(topic.name.clone(), count);
            if count < ABSENCES_MIN {
                continue;
            }
            // A list also lacks what the login may no longer see. The leaders of that topic report it.
            if let Some(Err(_)) = link.layout(Some(vec![name.to_owned()])).await?.0.topics.get(name) {
                continue;
            }
            let is_gone = |source: &MetadataImage| copy.source_id.is_some_and(|id| source.topic_by_id(id).is_none());
            // Programs create and delete queues and streams as they run.
            let command = match topic.settings.frees_records() && self.source.as_ref().is_some_and(is_gone) {
                true => MirrorCommand::Discard { topic: topic.id },
                false => MirrorCommand::Fail { topic: topic.id, reason: reason.to_owned(), is_skippable: false },
            };
            service.change_mirror(&mirror.name, command).await?;
        }
        Ok(())
    }

    async fn define(&mut self, service: &Service, survey: &Survey<'_>) -> SourceResult<()> {
        let Some(source) = self.source.clone().filter(|_| survey.mirror.phase.follows()) else { return Ok(()) };
        let (image, mirror) = (service.router.image(), survey.mirror.clone());
        let revisions = Some([image.revision(), source.revision()]);
        if self.defined == revisions {
            return Ok(());
        }
        let changes = blocking(move || mirror.definition_changes(&image, &source)).await;
        let changes = changes.map_err(|_| Trouble::Local.with("the node is stopping"))?;
        let adds_user = changes.iter().any(|record| matches!(record, MetadataRecord::UserSet(_)));
        if adds_user && service.router.image().node_secret().is_empty() {
            let secret = crate::login::new_node_secret();
            service.controller.submit(Command::EnsureNodeSecret { secret }).await.map_err(ApiError::from)?;
        }
        for records in changes.chunks(DEFINED_MAX).map(<[_]>::to_vec).collect::<Vec<_>>() {
            service.change_mirror(&survey.mirror.name, MirrorCommand::Define { records }).await?;
        }
        self.defined = revisions;
        Ok(())
    }
}
