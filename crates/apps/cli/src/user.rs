//! `highwater user create|list|passwd|delete`: manages the users of a cluster.
#![allow(clippy::disallowed_methods, reason = "files of the user of the command line; only the broker is simulated")]

use std::io::Read as _;

use clap::{Args, Subcommand};
use highwater_client::User;
use highwater_service::login::new_password;
use highwater_types::text_file;
use serde::Serialize;
use serde_json::json;

use crate::args::OnCluster;
use crate::console::remark;
use crate::error::CliError;
use crate::output::{OutputArgs, Page, Report, Table};

/// The value of `--new-password-file` that stands for standard input.
const STDIN: &str = "-";

/// The subcommands of `highwater user`.
#[derive(Debug, Subcommand)]
pub(crate) enum UserVerb {
    /// Create a user; the first one is an administrator, and from then on all clients must log in
    Create {
        #[command(flatten)]
        password: PasswordArgs,
        /// Make the user an administrator; others may do what 'highwater acl' allows
        #[arg(long)]
        admin: bool,
    },
    /// List the users
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Change a user's password; connections that used the old one are closed
    #[command(alias = "password")]
    Passwd(PasswordArgs),
    /// Replace a user's roles; 'highwater acl allow role:NAME' says what a role may do
    Roles {
        /// The user
        #[arg(value_name = "USER")]
        name: String,
        /// The roles [default: none]
        #[arg(value_name = "ROLE")]
        roles: Vec<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete a user; its connections are closed
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        /// The user
        #[arg(value_name = "USER")]
        name: String,
        /// Confirm the deletion
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// A user with a new password.
#[derive(Debug, Args)]
pub(crate) struct PasswordArgs {
    /// The user
    #[arg(value_name = "USER")]
    name: String,
    /// The file with the new password, '-' for standard input [default: generate one, and print it]
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// A user whose password was set.
#[derive(Debug, Serialize)]
struct Set {
    user: String,
    /// The password, if it was made here.
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<String>,
}

impl Report for Set {
    fn table(&self, _page: Page) -> String {
        match &self.password {
            Some(password) => format!("{} has the password {password}, which is shown only now\n", self.user),
            None => format!("{} has the new password\n", self.user),
        }
    }
}

#[derive(Debug, Serialize)]
struct UserRow {
    user: String,
    is_admin: bool,
    roles: Vec<String>,
}

impl From<User> for UserRow {
    fn from(User { name, is_admin, roles }: User) -> Self {
        Self { user: name, is_admin, roles }
    }
}

impl Report for Vec<UserRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "there are no users, so nobody needs a login\n".to_owned();
        }
        let is_admin = |row: &UserRow| if row.is_admin { "yes" } else { "no" };
        let cells = self.iter().map(|row| (&row.user, is_admin(row), row.roles.join(",")));
        let mut text = Table::new(["USER", "ADMINISTRATOR", "ROLES"]).rows(cells).render(page);
        if !self.iter().any(|row| row.is_admin) {
            text.push_str(
                "there is no administrator; 'highwater user create' creates one, after which all clients must log in\n",
            );
        }
        text
    }
}

/// Runs a subcommand of `highwater user`.
pub(crate) async fn run(OnCluster { connect, verb }: OnCluster<UserVerb>) -> Result<(), CliError> {
    if let UserVerb::Delete { name, yes: false, .. } = &verb {
        return Err(CliError::NeedsYes(format!("deletes the user {name}, who cannot log in any more")));
    }
    let admin = connect.admin().await?;
    match verb {
        UserVerb::Create { password: args, admin: is_admin } => {
            let (password, set) = args.password()?;
            let is_first = !is_admin && admin.list_users().await.is_ok_and(|all| all.iter().all(|it| !it.is_admin));
            match is_admin {
                true => admin.create_admin(&args.name, &password).await?,
                false => admin.create_user(&args.name, &password).await?,
            }
            if is_first {
                remark(format_args!("{} is an administrator, because the cluster had none", args.name));
            }
            args.output.print(&set)
        }
        UserVerb::Passwd(args) => {
            let (password, set) = args.password()?;
            admin.set_password(&args.name, &password).await?;
            args.output.print(&set)
        }
        UserVerb::List(output) => {
            let users = admin.list_users().await?;
            output.print(&users.into_iter().map(UserRow::from).collect::<Vec<_>>())
        }
        UserVerb::Roles { name, roles, output } => {
            admin.set_roles(&name, &roles).await?;
            let text = if roles.is_empty() { "no role".to_owned() } else { roles.join(", ") };
            output.done(format_args!("{name} has {text}"), &json!({"user": name, "roles": roles}))
        }
        UserVerb::Delete { name, output, .. } => {
            admin.delete_user(&name).await?;
            output.done(format_args!("deleted {name}"), &json!({"user": name, "deleted": true}))
        }
    }
}

impl PasswordArgs {
    /// Returns the new password, and what to print once the user has it.
    fn password(&self) -> Result<(String, Set), CliError> {
        let given = self.new_password_file.as_deref().map(|path| {
            let read = match path {
                STDIN => {
                    let mut bytes = Vec::new();
                    std::io::stdin().read_to_end(&mut bytes).map(|_| bytes)
                }
                path => std::fs::read(path),
            };
            let password = read.and_then(text_file::decode_password);
            password.map_err(|error| CliError::Usage(format!("cannot read {path}: {error}")))
        });
        let given = given.transpose()?;
        let user = self.name.clone();
        Ok(match given {
            Some(password) => (password, Set { user, password: None }),
            None => {
                let password = new_password();
                (password.clone(), Set { user, password: Some(password) })
            }
        })
    }
}
