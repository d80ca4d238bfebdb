//! Logs the changes of a mirror's state, and the beginning and the end of each problem that this node has with it.
//! The stage of each topic is in the controller's log of the metadata, but not why one has stopped.

use std::collections::{BTreeMap, BTreeSet};

use highwater_metadata::MetadataImage;
use highwater_metadata::mirror::{Mirror, Phase, Stage};
use highwater_proto::v1;
use highwater_types::TopicId;

use crate::status::state_of_mirror;

/// What was last logged.
#[derive(Default)]
pub(super) struct Journal {
    phase: Option<Phase>,
    stages: BTreeMap<TopicId, Stage>,
    problems: BTreeSet<String>,
}

impl Journal {
    pub(super) fn note_states(&mut self, image: &MetadataImage, mirror: &Mirror) {
        let name = mirror.name.as_str();
        let phase = self.phase.replace(mirror.phase);
        if phase != Some(mirror.phase) {
            tracing::info!(mirror = name, "the mirror is {}", state_of_mirror(mirror));
        }
        self.stages.retain(|id, _| image.topic_by_id(*id).is_some());
        for (topic, copy) in image.mirrored_topics(name) {
            let before = self.stages.insert(topic.id, copy.stage);
            if copy.stage == Stage::Failed && before != Some(Stage::Failed) {
                tracing::warn!(mirror = name, topic = %topic.name, "the mirror has stopped a topic: {}", copy.failure);
            }
        }
    }

    pub(super) fn note_problems(&mut self, mirror: &Mirror, problems: Vec<v1::Problem>) {
        /// The texts of one outage can differ from attempt to attempt.
        const LOGGED_MAX: usize = 32;
        if problems.is_empty() && !self.problems.is_empty() {
            tracing::info!(mirror = mirror.name.as_str(), "the problems of the mirror on this node have ended");
            self.problems.clear();
        }
        for v1::Problem { text, advice, .. } in problems {
            if self.problems.len() < LOGGED_MAX && self.problems.insert(text.clone()) {
                tracing::warn!("{text}; {advice}");
            }
        }
    }
}
