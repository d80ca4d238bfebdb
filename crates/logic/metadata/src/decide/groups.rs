//! Decisions about the settings of groups.

use highwater_types::FeatureLevel;
use highwater_types::shares::may_hold;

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
    if before.is_empty() {
        check_room(image, context)?;
    }
    let creator = context.user.clone().filter(|_| before.is_empty());
    done(vec![MetadataRecord::GroupConfigured { group: group.to_owned(), settings, creator }])
}

/// Checks that one more group may have settings.
fn check_room(image: &MetadataImage, context: &Context) -> Result<(), CommandError> {
    let used = image.configured_groups().len() + 1;
    let fits = |held| may_hold(held, used, CONFIGURED_GROUPS_MAX);
    match &context.user {
        _ if used > CONFIGURED_GROUPS_MAX => Err(CommandError::TooManyConfiguredGroups),
        // Counting visits all groups, so it is done only close to the limit.
        Some(user) if !fits(used) && !fits(image.groups_configured_by(user) + 1) => {
            Err(CommandError::GroupSettingsShare { user: user.to_string() })
        }
        _ => Ok(()),
    }
}
