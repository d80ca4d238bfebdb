//! The users, permissions and limits of an import.
//!
//! Invariants:
//! - They come after all declarations, because the first administrator ends the rights of a client without a login.
//! - What restricts a user comes before what it is allowed, so an interrupted import grants no more than a complete one.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::FutureExt as _;
use highwater_api_core::{ApiError, Result};
use highwater_metadata::{Access, AccountCommand, Command, Permission, SetUserMode, User};
use highwater_types::{FeatureLevel, Operation};

use super::{Rehearsal, together};
use crate::AmqpService;
use crate::management::permission_rules::stored_in;
use crate::management::users::{check_not_any, no_password, roles_with};
use crate::management::{LimitChange, UserChange, about_permission};

/// The name and the password of the account that every RabbitMQ has, and admits only from its own machine.
const GUEST: &str = "guest";

#[derive(Debug, Default)]
pub(super) struct Accounts {
    pub(super) users: Vec<UserChange>,
    pub(super) limits: Vec<LimitChange>,
    pub(super) permissions: Vec<Permission>,
}

impl AmqpService {
    /// Records one change of an import, whose permission was checked at its beginning.
    async fn audited<T>(
        &self,
        action: &'static str,
        about: String,
        work: impl Future<Output = Result<T>>,
    ) -> Result<()> {
        let grant = self.grant(action, &[Access::cluster(Operation::Alter)], &|| about.clone());
        grant.end(work.await.map(drop))
    }
}

impl Accounts {
    pub(super) async fn carry_out(self, service: &AmqpService) -> Result<()> {
        let (restricting, allowing): (Vec<_>, _) =
            self.permissions.into_iter().partition(|it| it.scope.exchange.is_some());
        together(self.users, |it| service.audited("put_user", it.about(), service.put_user(it)).boxed()).await?;
        together(self.limits, |it| service.audited("set_limit", it.about(), service.change_account(it.into())).boxed())
            .await?;
        for permissions in [restricting, allowing] {
            let set =
                |it| service.audited("set_permissions", about_permission(&it), service.set_permission(it)).boxed();
            together(permissions, set).await?;
        }
        Ok(())
    }
}

impl Rehearsal {
    /// Returns whether the cluster can have the permissions and the limits of an import.
    pub fn has_accounts(&self) -> bool {
        self.image.feature_level() >= FeatureLevel::PERMISSIONS
    }

    pub fn has_user(&self, name: &str) -> bool {
        self.image.user(name).is_some()
    }

    /// Creates a user. An existing one stays as it is, since its clients may use other protocols and another password.
    pub fn user(&mut self, change: UserChange) -> Result<()> {
        check_not_any(&change.name)?;
        if let Some(known) = self.image.user(&change.name) {
            let has_tags = BTreeSet::from_iter(known.tags()) == change.tags.iter().map(String::as_str).collect();
            if !has_tags || change.password.is_some_and(|password| !password.is_of(known)) {
                return Err(ApiError::invalid("it exists, and keeps its password and its tags"));
            }
            self.existing += 1;
            return Ok(());
        }
        let password = change.password.as_ref().ok_or_else(no_password)?;
        password.check()?;
        if change.name == GUEST && password.is(GUEST) {
            return Err(ApiError::invalid("everybody knows its password, and here it could log in from any machine"));
        }
        let user = User { name: change.name.clone(), roles: roles_with(None, &change.tags)?, ..User::default() };
        self.is_change(&Command::SetUser { user, mode: SetUserMode::CreateOrdinary, node_secret: Bytes::new() })?;
        self.accounts.users.push(change);
        Ok(())
    }

    pub fn permission(&mut self, permission: Permission) -> Result<()> {
        check_not_any(&permission.scope.user)?;
        let has_rules = stored_in(&self.image, &permission.scope).is_some();
        if self.is_change(&Command::Account(AccountCommand::Permit(permission.clone())))? || has_rules {
            // Changes are made together, so of two for the same thing only the last may remain.
            self.accounts.permissions.retain(|it| it.scope != permission.scope);
            self.accounts.permissions.push(permission);
        }
        Ok(())
    }

    pub fn limit(&mut self, change: LimitChange) -> Result<()> {
        if self.is_change(&Command::Account(change.clone().into()))? {
            self.accounts.limits.retain(|it| it.of != change.of || it.limit != change.limit);
            self.accounts.limits.push(change);
        }
        Ok(())
    }

    /// Carries out a command in the copy, and counts it as existing if it changes nothing.
    fn is_change(&mut self, command: &Command) -> Result<bool> {
        let is_change = !self.service.topology().rehearse(&mut self.image, command)?.records.is_empty();
        self.existing += u64::from(!is_change);
        Ok(is_change)
    }
}
