//! `highwater profile create|use|list|show|delete`: names for clusters, with what it takes to reach them.
//!
//! Owns: the arguments and the output of the subcommands. `store` keeps the profiles, `command::defaults` applies them.
//!
//! Never: contacts a server.

mod store;

use std::path::Path;

use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;

use crate::args::SYSTEM;
use crate::error::CliError;
use crate::output::{OutputArgs, OutputForm, Page, Report, Table, print_line, row};

pub(crate) use self::store::{Access, Profile, ProfileName, Profiles};

/// The subcommands of `highwater profile`.
#[derive(Debug, Subcommand)]
pub(crate) enum ProfileVerb {
    /// Create a profile
    Create(CreateArgs),
    /// Make a profile the current one, which all commands use
    Use(UseArgs),
    /// List the profiles
    #[command(visible_alias = "ls")]
    List(OutputArgs),
    /// Show a profile
    #[command(alias = "describe", alias = "get")]
    Show {
        /// The profile [default: the current one]
        name: Option<ProfileName>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete a profile
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        /// The profile
        name: ProfileName,
        /// Confirm the deletion
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
}

/// Arguments of `profile create`.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  highwater profile create prod --server node-1:7400,node-2:7400 --use")]
pub(crate) struct CreateArgs {
    /// The name: letters, digits, '.', '_' and '-'
    name: ProfileName,
    /// Bootstrap servers, as HOST:PORT; the other nodes are discovered
    #[arg(id = "nodes", long = "server", value_name = "HOST:PORT", value_delimiter = ',', required = true,
          value_parser = parse_address)]
    server: Vec<String>,
    /// CA certificate (PEM) that the nodes must present, or 'system' for this machine's CAs; enables TLS
    #[arg(id = "authority", long = "ca", value_name = "FILE")]
    ca: Option<String>,
    /// Client certificate (PEM)
    #[arg(id = "certificate", long = "cert", value_name = "FILE", requires = "certificate_key")]
    cert: Option<String>,
    /// Private key (PEM) of --cert
    #[arg(id = "certificate_key", long = "cert-key", value_name = "FILE", requires = "certificate")]
    cert_key: Option<String>,
    /// The user to log in as
    #[arg(id = "login", long = "user", value_name = "NAME", requires = "login_password_file")]
    user: Option<String>,
    /// The file with the password of --user
    #[arg(id = "login_password_file", long = "password-file", value_name = "FILE", requires = "login")]
    password_file: Option<String>,
    /// The file with a bearer token, instead of --user
    #[arg(id = "login_token_file", long = "token-file", value_name = "FILE", conflicts_with = "login")]
    token_file: Option<String>,
    /// How commands print their results with this profile [default: table]
    #[arg(id = "form", short = 'o', long = "output", value_name = "FORM")]
    output: Option<OutputForm>,
    /// Also make it the current profile
    #[arg(id = "current", long = "use")]
    is_current: bool,
    /// Replace a profile that has this name
    #[arg(long)]
    force: bool,
}

/// Arguments of `profile use`.
#[derive(Debug, Args)]
pub(crate) struct UseArgs {
    /// The profile
    #[arg(required_unless_present = "none")]
    name: Option<ProfileName>,
    /// Use no profile: commands connect to a node on this machine
    #[arg(long, conflicts_with = "name")]
    none: bool,
}

row! {
    struct ProfileRow(name: &str, profile: &Profile, is_current: bool) {
        name: String = name.to_owned(),
        current: bool = is_current,
        server: Vec<String> = profile.server.clone(),
        output: Option<OutputForm> = profile.output,
        #[serde(flatten)] access: Access = profile.access.clone(),
    }
}

impl Report for Vec<ProfileRow> {
    fn table(&self, page: Page) -> String {
        if self.is_empty() {
            return "there are no profiles; 'highwater profile create' creates one\n".to_owned();
        }
        let rows = self.iter().map(|row| {
            let mark = if row.current { "*" } else { "" };
            (format!("{}{mark}", row.name), &row.server, row.output.unwrap_or(OutputForm::Table))
        });
        Table::new(["PROFILE", "SERVER", "OUTPUT"]).wrap(["SERVER"]).rows(rows).render(page)
    }
}

/// A single profile, with the file that has it.
#[derive(Debug, Serialize)]
struct Shown {
    #[serde(flatten)]
    profile: ProfileRow,
    file: String,
}

impl Report for Shown {
    fn table(&self, page: Page) -> String {
        let ProfileRow { name, current, server, output, access } = &self.profile;
        let mut table = Table::default();
        table.row(("profile", format!("{name}{}", if *current { " (current)" } else { "" })));
        table.row(("server", server));
        for (name, path) in [
            ("ca", &access.ca),
            ("cert", &access.cert),
            ("cert key", &access.cert_key),
            ("user", &access.user),
            ("password", &access.password_file),
            ("token", &access.token_file),
        ] {
            if let Some(path) = path {
                table.row((name, path));
            }
        }
        table.row(("output", output.unwrap_or(OutputForm::Table)));
        table.row(("file", &self.file));
        table.render(page)
    }
}

/// Runs a subcommand of `highwater profile`.
pub(crate) fn run(verb: ProfileVerb) -> Result<(), CliError> {
    let mut profiles = Profiles::load()?;
    match verb {
        ProfileVerb::Create(args) => create(&mut profiles, args),
        ProfileVerb::Use(UseArgs { name: Some(name), .. }) => {
            profiles.make_current(Some(&*name)).map_err(CliError::NotThere)?;
            profiles.save()?;
            print_line(format_args!("{name} is the current profile"))
        }
        ProfileVerb::Use(_) => {
            profiles.make_current(None).map_err(CliError::NotThere)?;
            profiles.save()?;
            print_line("no profile is current")
        }
        ProfileVerb::List(output) => {
            let rows = profiles.iter().map(|(name, profile)| ProfileRow::new(name, profile, profiles.is_current(name)));
            output.print(&rows.collect::<Vec<_>>())
        }
        ProfileVerb::Show { name, output } => {
            let name = name.map(|name| name.to_string()).or_else(|| profiles.current_name().map(str::to_owned));
            let Some(name) = name else {
                let text = "no profile is current; 'highwater profile list' lists them";
                return Err(CliError::NotThere(text.to_owned()));
            };
            let profile = profiles.get(&name).map_err(CliError::NotThere)?;
            let profile = ProfileRow::new(&name, profile, profiles.is_current(&name));
            output.print(&Shown { profile, file: store::path()?.display().to_string() })
        }
        ProfileVerb::Delete { name, yes, output } => {
            profiles.get(&name).map_err(CliError::NotThere)?;
            if !yes {
                return Err(CliError::NeedsYes(format!("deletes the profile {name}")));
            }
            profiles.remove(&name);
            profiles.save()?;
            output.done(format_args!("deleted {name}"), &json!({"name": name.to_string(), "deleted": true}))
        }
    }
}

/// Checks that an address has the form HOST:PORT. Whether somebody answers is seen when it is used.
fn parse_address(text: &str) -> Result<String, &'static str> {
    let is_valid =
        |(host, port): (&str, &str)| !host.is_empty() && !host.contains(['/', '@', ' ']) && port.parse::<u16>().is_ok();
    match text.rsplit_once(':').is_some_and(is_valid) {
        true => Ok(text.to_owned()),
        false => Err("it must have the form HOST:PORT, such as 127.0.0.1:7400"),
    }
}

/// Returns the path of a file that exists, from the root: the profile is used from any folder. Links are kept,
/// because Kubernetes renews a file by pointing its link elsewhere.
fn absolute(path: String) -> Result<String, CliError> {
    let found = Path::new(&path).canonicalize().and_then(|_| std::path::absolute(&path));
    let found = found.map_err(|error| CliError::Usage(format!("cannot read {path}: {error}")))?;
    Ok(found.to_string_lossy().into_owned())
}

fn create(profiles: &mut Profiles, args: CreateArgs) -> Result<(), CliError> {
    let CreateArgs { name, server, ca, cert, cert_key, user, password_file, token_file, output, is_current, force } =
        args;
    let access = Access {
        ca: ca.map(|ca| if ca == SYSTEM { Ok(ca) } else { absolute(ca) }).transpose()?,
        cert: cert.map(absolute).transpose()?,
        cert_key: cert_key.map(absolute).transpose()?,
        user,
        password_file: password_file.map(absolute).transpose()?,
        token_file: token_file.map(absolute).transpose()?,
    };
    if !force && profiles.get(&name).is_ok() {
        return Err(CliError::Usage(format!("there is already a profile {name}; --force replaces it")));
    }
    profiles.insert(&name, Profile { server, output, access });
    if is_current {
        profiles.make_current(Some(&*name)).map_err(CliError::NotThere)?;
    }
    profiles.save()?;
    let next = match is_current {
        true => "it is the current profile".to_owned(),
        false => format!("'highwater profile use {name}' makes it the current one, --profile {name} uses it once"),
    };
    print_line(Page::stdout().wrap(&format!("created {name}: {next}")))
}
