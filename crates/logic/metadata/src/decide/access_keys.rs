//! Decisions about access keys.

use highwater_types::FeatureLevel;

use super::done;
use crate::access_key::{ACCESS_KEYS_MAX, AccessKey};
use crate::command::{CommandError, Context, Decision};
use crate::image::MetadataImage;
use crate::record::MetadataRecord;
use crate::user::User;

pub(super) fn create(image: &MetadataImage, key: &AccessKey, context: &Context) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::ELEVEN, "an access key")?;
    if let Some(reason) = User::invalid_name(&key.name) {
        return Err(CommandError::InvalidAccessKey { name: key.name.clone(), reason });
    }
    image.user(&key.user).ok_or_else(|| CommandError::UnknownUser { name: key.user.clone() })?;
    if let Some(known) = image.access_keys().find(|known| known.name == key.name || known.id == key.id) {
        return Err(CommandError::AccessKeyExists { name: known.name.clone() });
    }
    if image.access_keys().len() >= ACCESS_KEYS_MAX {
        return Err(CommandError::TooManyAccessKeys);
    }
    done(vec![MetadataRecord::AccessKeySet(key.clone())])
}

pub(super) fn remove(image: &MetadataImage, name: &str) -> Result<Decision, CommandError> {
    match image.access_keys().find(|key| key.name == name) {
        Some(key) => done(vec![removal(key)]),
        None => Err(CommandError::UnknownAccessKey { name: name.to_owned() }),
    }
}

/// Returns the records that withdraw all keys of a user, so that a later user of the same name has none of them.
pub(super) fn removed_with(image: &MetadataImage, user: &str) -> impl Iterator<Item = MetadataRecord> {
    image.access_keys().filter(move |key| key.user == user).map(removal)
}

fn removal(key: &AccessKey) -> MetadataRecord {
    MetadataRecord::AccessKeyRemoved { id: key.id.clone() }
}
