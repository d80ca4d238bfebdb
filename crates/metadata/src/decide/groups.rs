//! Decisions about the settings of groups.

use highwater_types::FeatureLevel;

use super::{done, unchanged};
use crate::command::{CommandError, Context, Decision};
use crate::group_config::{CONFIGURED_GROUPS_MAX, GroupConfigChange};
use crate::image::MetadataImage;
use crate::record::MetadataRecord;

pub(super) fn configure(
    image: &MetadataImage,
    group: &str,
    change: &GroupConfigChange,
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::TEN, "a group setting")?;
    let before = image.group_overrides(group).cloned().unwrap_or_default();
    let settings = change.applied_to(before.clone())?;
    if settings == before {
        return unchanged();
    }
    if before.is_empty() && image.configured_groups().len() >= CONFIGURED_GROUPS_MAX {
        return Err(CommandError::TooManyConfiguredGroups);
    }
    done(vec![MetadataRecord::GroupConfigured { group: group.to_owned(), settings }])
}
