//! Users as RabbitMQ's tools manage them. The tag `administrator` makes an administrator, and every other tag is a role.

use highwater_api_core::error::unknown;
use highwater_api_core::login::Password;
use highwater_api_core::permissions::RuleFilter;
use highwater_api_core::{ApiError, Result};
use highwater_metadata::access::monitoring_rules;
use highwater_metadata::user::{ADMINISTRATOR, MONITORING};
use highwater_metadata::{Command, ROLES_MAX, SetUserMode, User};
use highwater_routing::extensions::USER_TAG_PREFIX;
use highwater_routing::limit::Limits;
use highwater_types::FeatureLevel;
use highwater_types::access::ANY;

use super::printable;
use crate::AmqpService;

/// The tag of a user who may put any name into `user_id`.
pub(crate) const IMPERSONATOR: &str = "impersonator";

#[derive(Clone, Debug)]
pub struct TaggedUser {
    pub name: String,
    pub tags: Vec<String>,
    pub limits: Limits,
}

/// A user as it is to be.
#[derive(Clone, Debug)]
pub struct UserChange {
    pub name: String,
    /// `None` keeps the password of an existing user.
    pub password: Option<Password>,
    pub tags: Vec<String>,
}

impl UserChange {
    /// Returns the change as the audit records it.
    pub fn about(&self) -> String {
        format!("user:{} tags:{}", self.name, self.tags.join(","))
    }
}

/// Returns the roles of a user with these tags. Those that stand for no tag stay.
pub(super) fn roles_with(user: Option<&User>, tags: &[String]) -> Result<Vec<String>> {
    let kept = user.into_iter().flat_map(|user| &user.roles).filter(|role| !role.starts_with(USER_TAG_PREFIX)).cloned();
    let tagged = tags.iter().filter(|tag| *tag != ADMINISTRATOR).map(|tag| format!("{USER_TAG_PREFIX}{tag}"));
    let mut roles: Vec<String> = kept.chain(tagged).collect();
    roles.sort();
    roles.dedup();
    match roles.iter().find_map(|role| Some((role, User::invalid_name(role)?))) {
        Some((role, reason)) => {
            Err(ApiError::invalid(printable(&format!("a tag cannot be the role '{role}': {reason}"))))
        }
        None if roles.len() > ROLES_MAX => {
            Err(ApiError::invalid(format!("a user may have {ROLES_MAX} tags and roles")))
        }
        None => Ok(roles),
    }
}

/// In a rule, this name stands for all users, so the rules of such a user would be everybody's.
pub(super) fn check_not_any(name: &str) -> Result<()> {
    match name {
        ANY => Err(ApiError::invalid("the name '*' stands for all users; choose another one")),
        _ => Ok(()),
    }
}

pub(super) fn no_user(name: &str) -> ApiError {
    unknown(format!("no user '{name}'"))
}

pub(super) fn no_password() -> ApiError {
    ApiError::invalid("a new user needs 'password' or 'password_hash'")
}

impl AmqpService {
    /// Returns whether the client's user has a tag.
    pub(crate) fn has_tag(&self, tag: &str) -> bool {
        self.own_tags().iter().any(|it| it == tag)
    }

    pub fn own_tags(&self) -> Vec<String> {
        let image = self.router.image();
        let user = self.login().name().and_then(|name| image.user(name));
        user.into_iter().flat_map(|user| user.tags()).map(str::to_owned).collect()
    }

    pub fn tagged_users(&self) -> Vec<TaggedUser> {
        let tagged = |user: &User| TaggedUser {
            name: user.name.clone(),
            tags: user.tags().map(str::to_owned).collect(),
            limits: user.limits.clone(),
        };
        self.router.image().users().map(|user| tagged(user)).collect()
    }

    /// Creates or changes a user, and returns whether it is new.
    pub async fn put_user(&self, UserChange { name, password, tags }: UserChange) -> Result<bool> {
        self.require(FeatureLevel::SEVENTEEN, "a user with RabbitMQ's tags")?;
        check_not_any(&name)?;
        let known = self.router.image().user(&name).cloned();
        let roles = roles_with(known.as_deref(), &tags)?;
        let is_admin = tags.iter().any(|tag| tag == ADMINISTRATOR);
        match (&known, password) {
            (None, None) => return Err(no_password()),
            (None, Some(password)) => {
                self.set_user(name.clone(), password, is_admin, SetUserMode::CreateOrdinary).await.map(drop)?
            }
            (Some(user), password) => self.update_user(user, password, is_admin).await?,
        }
        if tags.iter().any(|tag| tag == MONITORING) {
            self.add_rules(monitoring_rules().into()).await?;
        }
        if roles != known.as_ref().map_or(&[][..], |user| &user.roles) {
            self.change_access(Command::SetRoles { name, roles }).await?;
        }
        Ok(known.is_none())
    }

    async fn update_user(&self, user: &User, password: Option<Password>, is_admin: bool) -> Result<()> {
        password.as_ref().map(Password::check).transpose()?;
        if user.is_admin != is_admin {
            self.change_access(Command::SetAdmin { name: user.name.clone(), is_admin }).await?;
        }
        // Tools repeat the password with every change, and a new one would end the user's connections.
        if let Some(password) = password
            && !self.has_password(user.clone(), password.clone()).await?
        {
            self.set_user(user.name.clone(), password, is_admin, SetUserMode::Replace).await?;
        }
        Ok(())
    }

    /// Deletes a user with the rules that name it, so that a later user of this name begins without permissions.
    pub async fn remove_user_with_rules(&self, name: &str) -> Result<()> {
        check_not_any(name)?;
        self.router.image().user(name).ok_or_else(|| no_user(name))?;
        self.change_access(Command::RemoveUser { name: name.to_owned() }).await?;
        self.remove_access_rules(self.rules(&RuleFilter { user: Some(name.to_owned()), ..RuleFilter::default() }))
            .await?;
        Ok(())
    }
}
