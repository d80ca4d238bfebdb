//! RabbitMQ's permissions and limits, as operators manage them.

use std::collections::BTreeMap;

use highwater_api_core::error::unknown;
use highwater_api_core::{ApiError, Result};
use highwater_metadata::{AccountCommand, Command, Permission, Scope};
use highwater_proto::v1;
use highwater_routing::limit::{Limit, Limited};
use highwater_types::FeatureLevel;

use super::permission_rules::{known_names, rules_for, stored_in, stored_of};
use super::printable;
use super::users::{check_not_any, no_user};
use crate::AmqpService;

/// A limit as it is to be.
#[derive(Clone, Debug)]
pub struct LimitChange {
    pub of: Limited,
    pub limit: Limit,
    /// `None` removes it.
    pub value: Option<u64>,
}

impl LimitChange {
    /// Returns the change as the audit records it.
    pub fn about(&self) -> String {
        let value = self.value.map_or_else(|| "unlimited".to_owned(), |value| value.to_string());
        format!("{} {}={value}", self.of, self.limit.name())
    }
}

impl From<LimitChange> for AccountCommand {
    fn from(LimitChange { of, limit, value }: LimitChange) -> Self {
        Self::Limit { of, limit, value }
    }
}

pub fn about_scope(Scope { user, vhost, exchange }: &Scope) -> String {
    let exchange = exchange.as_ref().map(|name| format!(" exchange:{name}")).unwrap_or_default();
    format!("user:{user} vhost:{vhost}{exchange}")
}

pub fn about_permission(permission: &Permission) -> String {
    format!("{} {:?}", about_scope(&permission.scope), permission.patterns().map(|(_, text)| text))
}

impl AmqpService {
    /// Returns the permissions and topic permissions of all users, sorted by user.
    pub fn permissions(&self) -> Vec<Permission> {
        let image = self.router.image();
        let known = known_names(&image);
        let as_rules = image.users().flat_map(|user| stored_of(&image, &user.name, &known)).map(|it| it.permission);
        let all = as_rules.chain(image.permissions().iter().cloned());
        BTreeMap::from_iter(all.map(|it| (it.scope.clone(), it))).into_values().collect()
    }

    /// Returns what a list of rules has to add in order to show all that users may do.
    pub fn permission_patterns(&self) -> Vec<v1::PermissionPattern> {
        let mut listed = Vec::new();
        for permission in self.router.image().permissions().iter() {
            let Scope { user, vhost, exchange } = &permission.scope;
            let patterns = permission.patterns().into_iter().skip(usize::from(exchange.is_some()));
            listed.extend(patterns.map(|(operation, pattern)| v1::PermissionPattern {
                user: user.clone(),
                vhost: vhost.clone(),
                exchange: exchange.clone(),
                operation: operation.to_owned(),
                pattern: pattern.to_owned(),
            }));
        }
        listed
    }

    /// Replaces a permission, and returns whether there was none.
    pub async fn set_permission(&self, permission: Permission) -> Result<bool> {
        self.require(FeatureLevel::SEVENTEEN, "a permission of RabbitMQ")?;
        let image = self.router.image();
        let scope @ Scope { user, vhost, exchange } = &permission.scope;
        check_not_any(user)?;
        if image.user(user).is_none() || !image.topology().has_vhost(vhost) {
            let text = format!("vhost_or_user_not_found: create the user '{user}' and the vhost '{vhost}' first");
            return Err(ApiError::invalid(printable(&text)));
        }
        let stored = stored_in(&image, scope);
        let is_new = stored.is_none() && image.permissions().get(scope).is_none();
        let mut outdated = stored.map(|it| it.rules).unwrap_or_default();
        if exchange.is_some() || image.feature_level() >= FeatureLevel::PERMISSIONS {
            self.change_account(AccountCommand::Permit(permission)).await?;
        } else {
            let wanted = rules_for(&permission)?;
            outdated.retain(|rule| !wanted.contains(rule));
            self.add_rules(wanted.into_iter().collect()).await?;
        }
        // Last, so that a right which stays is never missing in between.
        self.remove_access_rules(outdated.into_iter().collect()).await?;
        Ok(is_new)
    }

    pub async fn clear_permission(&self, scope: Scope) -> Result<()> {
        let image = self.router.image();
        check_not_any(&scope.user)?;
        image.user(&scope.user).ok_or_else(|| no_user(&scope.user))?;
        let stored = stored_in(&image, &scope);
        if image.permissions().get(&scope).is_some() {
            self.change_account(AccountCommand::Revoke(scope)).await?;
        } else if stored.is_none() {
            return Err(unknown(format!("no permissions of user '{}' in vhost '{}'", scope.user, scope.vhost)));
        }
        self.remove_access_rules(stored.into_iter().flat_map(|it| it.rules).collect()).await?;
        Ok(())
    }

    pub async fn change_account(&self, command: AccountCommand) -> Result<()> {
        // A controller of an earlier release could not decode the command.
        self.require(FeatureLevel::PERMISSIONS, "a topic permission or a limit")?;
        self.change_access(Command::Account(command)).await?;
        Ok(())
    }
}
