//! Decisions about tiered storage: which bucket the cluster has, and which topics may use it.

use highwater_types::{FeatureLevel, TopicName};

use super::{done, unchanged};
use crate::settings::TieringError;
use crate::{
    BucketFound, CommandError, Context, Decision, MetadataImage, MetadataRecord, SettingError, SharedBucket,
    TopicSettings, is_internal,
};

/// A report of another bucket changes nothing. Its node sees that in the image.
pub(super) fn note_bucket(
    image: &MetadataImage,
    found: BucketFound,
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::TWELVE, "a bucket")?;
    let before = match image.shared_bucket() {
        Some(known) if known.id == found.id => known.found_by.as_slice(),
        Some(known) if Some(known.id) != found.replaces => return unchanged(),
        _ => &[],
    };
    if before.contains(&found.node) {
        return unchanged();
    }
    let nodes = image.members().map(|member| member.registration.uuid);
    let found_by = nodes.filter(|node| *node == found.node || before.contains(node)).collect();
    done(vec![MetadataRecord::BucketSet(SharedBucket { id: found.id, found_by })])
}

/// Applies the cluster's default to the settings of a new topic, and checks them.
pub(super) fn for_new_topic(
    image: &MetadataImage,
    name: &TopicName,
    mut settings: TopicSettings,
    context: &Context,
) -> Result<TopicSettings, SettingError> {
    if context.policy.tiers_new_topics && !is_internal(name) && image.feature_level() >= FeatureLevel::TWELVE {
        settings.tier_by_default();
    }
    check_change(name, &TopicSettings::default(), &settings, context).map(|()| settings)
}

pub(super) fn check_change(
    name: &TopicName,
    before: &TopicSettings,
    after: &TopicSettings,
    context: &Context,
) -> Result<(), SettingError> {
    match (before.tiering(), after.tiering()) {
        (None, Some(_)) if is_internal(name) => Err(TieringError::Internal.into()),
        (None, Some(_)) if !context.policy.has_bucket => Err(TieringError::NoBucket.into()),
        _ => after.check_tiering(before),
    }
}
