//! Decisions about users.

use std::collections::BTreeSet;

use bytes::Bytes;
use highwater_types::FeatureLevel;

use super::{access_keys, done, tokens, unchanged};
use crate::command::{CommandError, Context, Decision, SetUserMode};
use crate::image::MetadataImage;
use crate::record::MetadataRecord;
use crate::user::{ROLES_MAX, USERS_MAX, User};

pub(super) fn ensure_node_secret(
    image: &MetadataImage,
    secret: &Bytes,
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::SEVEN, "a secret for the nodes")?;
    done(Vec::from_iter(first_secret(image, secret)))
}

/// Returns the record that gives the nodes a secret, unless they have one.
fn first_secret(image: &MetadataImage, secret: &Bytes) -> Option<MetadataRecord> {
    image.node_secret().is_empty().then(|| MetadataRecord::NodeSecretSet { secret: secret.clone() })
}

pub(super) fn set(
    image: &MetadataImage,
    user: &User,
    mode: SetUserMode,
    node_secret: &Bytes,
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::THREE, "a user")?;
    let name = user.name.clone();
    if let Some(reason) = User::invalid_login(&name) {
        return Err(CommandError::InvalidUser { name, reason });
    }
    match (mode, image.user(&name)) {
        (SetUserMode::First, _) if image.has_admin() => return unchanged(),
        (SetUserMode::Create | SetUserMode::CreateOrdinary, Some(_)) => return Err(CommandError::UserExists { name }),
        (SetUserMode::Replace, None) => return Err(CommandError::UnknownUser { name }),
        (_, None) if image.users().len() >= USERS_MAX => return Err(CommandError::TooManyUsers),
        _ => {}
    }
    let mut records = Vec::from_iter(first_secret(image, node_secret));
    let mut user = user.clone();
    if let Some(known) = image.user(&name) {
        user = User { is_admin: known.is_admin, roles: known.roles.clone(), limits: known.limits.clone(), ..user };
    }
    // Somebody must be able to manage the users and rules.
    user.is_admin |= matches!(mode, SetUserMode::Create | SetUserMode::First) && !image.has_admin();
    records.push(MetadataRecord::UserSet(user));
    done(records)
}

pub(super) fn set_roles(image: &MetadataImage, name: &str, roles: &[String]) -> Result<Decision, CommandError> {
    let user = image.user(name).ok_or_else(|| CommandError::UnknownUser { name: name.to_owned() })?;
    let roles: BTreeSet<&String> = roles.iter().collect();
    if let Some((role, reason)) = roles.iter().find_map(|role| Some((role, User::invalid_name(role)?))) {
        return Err(CommandError::InvalidUser { name: (*role).clone(), reason });
    }
    if roles.len() > ROLES_MAX {
        return Err(CommandError::TooManyRoles);
    }
    let user = User { roles: roles.into_iter().cloned().collect(), ..User::clone(user) };
    done(vec![MetadataRecord::UserSet(user)])
}

pub(super) fn set_admin(image: &MetadataImage, name: &str, is_admin: bool) -> Result<Decision, CommandError> {
    match image.user(name) {
        None => Err(CommandError::UnknownUser { name: name.to_owned() }),
        Some(user) if !is_admin && is_last_admin(image, user) => Err(CommandError::LastAdmin { name: name.to_owned() }),
        Some(user) => done(vec![MetadataRecord::UserSet(User { is_admin, ..User::clone(user) })]),
    }
}

fn is_last_admin(image: &MetadataImage, user: &User) -> bool {
    user.is_admin && image.users().filter(|user| user.is_admin).count() == 1
}

pub(super) fn remove(image: &MetadataImage, name: &str) -> Result<Decision, CommandError> {
    let name = name.to_owned();
    match image.user(&name) {
        None => Err(CommandError::UnknownUser { name }),
        Some(user) if is_last_admin(image, user) => Err(CommandError::LastAdmin { name }),
        Some(_) => {
            let mut records: Vec<_> = tokens::removed_with(image, &name).collect();
            records.extend(access_keys::removed_with(image, &name));
            records.push(MetadataRecord::UserRemoved { name });
            done(records)
        }
    }
}
