//! Changes users and rules. An action with a password has no preview, which would write it into a page.

use highwater_proto::v1;
use highwater_types::{AccessRule, Operation, ResourceKind};
use highwater_web::problem::{Problem, Result};
use maud::html;
use serde::Deserialize;

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;

#[derive(Deserialize)]
pub(crate) struct CreateUser {
    user: String,
    password: String,
    #[serde(default)]
    admin: bool,
}

impl Action for CreateUser {
    const PATH: &'static str = "/console/users/create";
    const SECTION: Section = Section::Users;

    fn command(&self) -> String {
        Command::new("user create", &[&self.user]).flag("admin", self.admin).option("new-password-file", "-").line()
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client
            .create_user(v1::CreateUserRequest {
                name: self.user.clone(),
                password: self.password.clone(),
                admin: self.admin,
            })
            .await?;
        Ok(format!("Created {}.", self.user))
    }
}

#[derive(Deserialize)]
pub(crate) struct SetPassword {
    user: String,
    password: String,
}

impl Action for SetPassword {
    const PATH: &'static str = "/console/users/password";
    const SECTION: Section = Section::Users;

    fn command(&self) -> String {
        Command::new("user passwd", &[&self.user]).option("new-password-file", "-").line()
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client
            .set_password(v1::SetPasswordRequest { name: self.user.clone(), password: self.password.clone() })
            .await?;
        Ok(format!("{} has a new password. Connections that used the old one are closed.", self.user))
    }
}

#[derive(Deserialize)]
pub(crate) struct SetRoles {
    user: String,
    roles: String,
}

impl Action for SetRoles {
    const PATH: &'static str = "/console/users/roles";
    const SECTION: Section = Section::Users;

    fn command(&self) -> String {
        let arguments: Vec<_> = [self.user.as_str()].into_iter().chain(self.roles.split_whitespace()).collect();
        Command::new("user roles", &arguments).line()
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let roles = self.roles.split_whitespace().map(str::to_owned).collect();
        client.set_roles(v1::SetRolesRequest { name: self.user.clone(), roles }).await?;
        Ok(format!("Set the roles of {}.", self.user))
    }
}

#[derive(Deserialize)]
pub(crate) struct DeleteUser {
    user: String,
}

impl Action for DeleteUser {
    const PATH: &'static str = "/console/users/delete";
    const SECTION: Section = Section::Users;

    fn command(&self) -> String {
        Command::new("user delete", &[&self.user]).flag("yes", true).line()
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let body = html! { p.notice.bad { "The connections and tokens of " b { (self.user) } " end within seconds." } };
        Ok(Some(Preview { order: "Delete the user".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.delete_user(v1::DeleteUserRequest { name: self.user.clone() }).await?;
        Ok(format!("Deleted {}.", self.user))
    }
}

#[derive(Deserialize)]
pub(crate) struct ChangeRule {
    user: String,
    denied: bool,
    operation: String,
    kind: String,
    name: String,
    /// Given for a rule that exists. In the name of a new one, a `*` at the end makes a prefix.
    prefix: Option<bool>,
    host: String,
    #[serde(default)]
    remove: bool,
}

impl ChangeRule {
    fn rule(&self) -> Option<AccessRule> {
        let (operation, kind) = (Operation::from_name(&self.operation)?, ResourceKind::from_name(&self.kind)?);
        let rule = AccessRule::allow(&self.user, operation, kind, &self.name);
        Some(match self.prefix {
            Some(is_prefix) => AccessRule { name: self.name.clone(), is_prefix, ..rule },
            None => rule,
        })
    }
}

impl Action for ChangeRule {
    const PATH: &'static str = "/console/permissions/change";
    const SECTION: Section = Section::Rules;

    fn command(&self) -> String {
        let verb = match (self.remove, self.denied) {
            (true, _) => "acl remove",
            (false, true) => "acl deny",
            (false, false) => "acl allow",
        };
        let resource = self.rule().map(|rule| rule.resource_text()).unwrap_or_default();
        Command::new(verb, &[&self.user, &self.operation, &resource]).option("host", &self.host).line()
    }

    async fn preview(&self, _: &Client) -> Result<Option<Preview>> {
        let effect = if self.denied {
            "Other rules may then allow what it denies."
        } else {
            "Calls that depend on it end within seconds."
        };
        Ok(self.remove.then(|| Preview { order: "Remove the rule".to_owned(), body: html! { p { (effect) } } }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let rule = self.rule().ok_or_else(|| Problem::invalid("unknown operation or resource type"))?;
        let rules = vec![v1::AccessRule {
            user: rule.user,
            resource: rule.resource.number(),
            name: rule.name,
            prefix: rule.is_prefix,
            operation: rule.operation.number(),
            host: self.host.clone(),
            denied: self.denied,
        }];
        if self.remove {
            client.remove_rules(v1::RemoveRulesRequest { rules }).await?;
            return Ok("Removed the rule.".to_owned());
        }
        client.add_rules(v1::AddRulesRequest { rules }).await?;
        Ok("Added the rule.".to_owned())
    }
}
