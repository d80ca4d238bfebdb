//! Decisions about RabbitMQ's permissions and limits.

use highwater_routing::limit::{Limit, Limited, Limits};
use highwater_routing::topology::Change;
use highwater_routing::topology::limits::NAME_BYTES_MAX;
use highwater_types::FeatureLevel;

use super::{done, unchanged};
use crate::permission::{AccountCommand, Expression, PERMISSIONS_BYTES_MAX, Permission, Scope};
use crate::{CommandError, Context, Decision, MetadataImage, MetadataRecord, User};

type Decided = Result<Decision, CommandError>;

pub(super) fn decide(image: &MetadataImage, command: &AccountCommand, context: &Context) -> Decided {
    context.require(image, FeatureLevel::PERMISSIONS, "a permission or a limit")?;
    match command {
        AccountCommand::Permit(permission) => permit(image, permission),
        AccountCommand::Revoke(scope) if image.permissions().get(scope).is_none() => unchanged(),
        AccountCommand::Revoke(scope) => done(vec![MetadataRecord::PermissionRemoved(scope.clone())]),
        AccountCommand::Limit { of, limit, value } => set_limit(image, of, *limit, *value),
    }
}

fn permit(image: &MetadataImage, permission: &Permission) -> Decided {
    let scope @ Scope { user, vhost, exchange } = &permission.scope;
    if image.user(user).is_none() || !image.topology().has_vhost(vhost) {
        return refused(format!("create the user {user:?} and the vhost {vhost:?} before their permission"));
    }
    if exchange.as_ref().is_some_and(|name| name.len() > NAME_BYTES_MAX) {
        return refused(format!("the name of an exchange has at most {NAME_BYTES_MAX} bytes"));
    }
    if image.permissions().get(scope) == Some(permission) {
        return unchanged();
    }
    for (kind, text) in permission.patterns() {
        if let Err(error) = Expression::new(text, scope) {
            return refused(format!("the {kind} permission '{text:.200}' of user {user:?} cannot be used: {error}"));
        }
    }
    let mut after = image.permissions().clone();
    after.set(permission);
    if after.bytes() > PERMISSIONS_BYTES_MAX {
        return refused(format!(
            "the permissions of the cluster would take more than {PERMISSIONS_BYTES_MAX} bytes; delete or simplify some"
        ));
    }
    done(vec![MetadataRecord::PermissionSet(permission.clone())])
}

fn set_limit(image: &MetadataImage, of: &Limited, limit: Limit, value: Option<u64>) -> Decided {
    let is_changed = |limits: &mut Limits| match value {
        Some(value) => limits.insert(limit, value) != Some(value),
        None => limits.remove(&limit).is_some(),
    };
    let missing = || refused(format!("there is no {of}; create it before its limit"));
    let record = match of {
        Limited::User(name) => {
            let Some(mut user) = image.user(name).map(|user| User::clone(user)) else { return missing() };
            is_changed(&mut user.limits).then_some(MetadataRecord::UserSet(user))
        }
        Limited::Vhost(name) if !image.topology().has_vhost(name) => return missing(),
        Limited::Vhost(name) => {
            let mut settings = image.topology().vhost_settings(name);
            is_changed(&mut settings.limits)
                .then(|| MetadataRecord::Topology(Change::VhostConfigured { name: name.clone(), settings }))
        }
    };
    done(Vec::from_iter(record))
}

fn refused(reason: String) -> Decided {
    Err(CommandError::InvalidAccount { reason })
}
