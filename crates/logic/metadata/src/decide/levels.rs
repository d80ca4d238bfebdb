//! Decisions about the feature level: raises it, and refuses what it does not allow yet.

use std::collections::BTreeMap;

use highwater_types::{FeatureLevel, NodeId};

use super::{done, unchanged};
use crate::command::{CommandError, Context, Decision};
use crate::image::MetadataImage;
use crate::node::Member;
use crate::record::MetadataRecord;

impl MetadataImage {
    /// Returns the feature level to which the cluster may be raised, given the levels that its nodes support. A node
    /// without an entry counts as an old one.
    pub fn level_known_by_all(&self, levels: &BTreeMap<NodeId, FeatureLevel>) -> FeatureLevel {
        let known = |member: &Member| levels.get(&member.node()).copied().unwrap_or_default();
        self.members().map(known).min().unwrap_or_default().min(FeatureLevel::NEWEST)
    }
}

impl Context {
    /// Refuses `what` while the cluster is below the feature level that it needs.
    ///
    /// # Errors
    /// [`CommandError::LevelTooLow`], which names the nodes to upgrade.
    pub fn require(
        &self,
        image: &MetadataImage,
        needed: FeatureLevel,
        what: impl Into<String>,
    ) -> Result<(), CommandError> {
        let level = image.feature_level();
        if level >= needed {
            return Ok(());
        }
        let lacks = |node: &NodeId| self.levels.get(node).is_none_or(|known| *known < needed);
        let behind = match self.levels.is_empty() {
            true => Vec::new(),
            false => image.members().map(Member::node).filter(lacks).collect(),
        };
        Err(CommandError::LevelTooLow { what: what.into(), needed, level, behind })
    }
}

pub(super) fn raise(image: &MetadataImage, context: &Context) -> Result<Decision, CommandError> {
    let level = image.level_known_by_all(&context.levels);
    match level > image.feature_level() {
        true => done(vec![MetadataRecord::FeatureLevelRaised { level }]),
        false => unchanged(),
    }
}
