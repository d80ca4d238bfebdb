//! The defaults of options, which come from environment variables and the user's profile.
//!
//! The order of precedence: an option, `--profile`, an environment variable, the current profile, the built-in default.
//! `--profile` is an option like any other: who names a cluster must not reach the one of a variable.

use std::ffi::OsString;

use clap::{Command, ValueEnum as _};

use super::option;
use crate::args::TOKEN;
use crate::error::CliError;
use crate::nearest::nearest;
use crate::output::OutputForm;
use crate::profile::{Access, Profile, Profiles};

const SERVER: &str = "HIGHWATER_SERVER";
const OUTPUT: &str = "HIGHWATER_OUTPUT";
const PROFILE: &str = "HIGHWATER_PROFILE";
const CA: &str = "HIGHWATER_CA";
const CERT: &str = "HIGHWATER_CERT";
const CERT_KEY: &str = "HIGHWATER_CERT_KEY";
const USER: &str = "HIGHWATER_USER";
const PASSWORD_FILE: &str = "HIGHWATER_PASSWORD_FILE";
const TOKEN_FILE: &str = "HIGHWATER_TOKEN_FILE";

/// The values of options that the user did not give.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Defaults {
    pub(crate) server: Option<Vec<String>>,
    pub(super) output: Option<OutputForm>,
    /// The means to be let in.
    pub(crate) access: Access,
}

impl Defaults {
    /// Collects the defaults for a command line.
    pub(crate) fn load(words: &[OsString]) -> Result<Self, CliError> {
        let mut defaults = Self::of(option(words, "--profile"), |name| std::env::var(name).ok(), Profiles::load)?;
        // One kind of login on the command line replaces the other kind.
        if option(words, "--token-file").is_some() {
            defaults.access.user = None;
        }
        if option(words, "--user").is_some() {
            defaults.access.token_file = None;
        }
        Ok(defaults)
    }

    fn of(
        named: Option<String>,
        variable: impl Fn(&str) -> Option<String>,
        profiles: impl FnOnce() -> Result<Profiles, CliError>,
    ) -> Result<Self, CliError> {
        let of_environment = Self::of_environment(&variable)?;
        let is_named = named.is_some();
        let mut profile = match named.or_else(|| variable(PROFILE)) {
            // An empty name means none, also where the file with the profiles cannot be read.
            Some(name) if name.is_empty() => Profile::default(),
            Some(name) => profiles()?.get(&name).cloned().map_err(CliError::Usage)?,
            None => profiles()?.current().cloned().unwrap_or_default(),
        };
        if !is_named && variable(TOKEN).is_some_and(|token| !token.is_empty()) {
            (profile.access.user, profile.access.token_file) = (None, None);
        }
        let of_profile = Self {
            server: Some(profile.server).filter(|server| !server.is_empty()),
            output: profile.output,
            access: profile.access,
        };
        Ok(if is_named { of_profile.or(of_environment) } else { of_environment.or(of_profile) })
    }

    fn of_environment(variable: impl Fn(&str) -> Option<String>) -> Result<Self, CliError> {
        let set = |name| variable(name).filter(|value| !value.is_empty());
        let server = set(SERVER).map(|servers| servers.split(',').map(str::to_owned).collect());
        let output = set(OUTPUT).map(|form| {
            OutputForm::from_str(&form, true).map_err(|_| {
                let meant = nearest(&form, ["table", "json"]).map(|meant| format!("; did you mean '{meant}'?"));
                CliError::Usage(format!("{OUTPUT} is '{form}', not table or json{}", meant.unwrap_or_default()))
            })
        });
        let access = Access {
            ca: set(CA),
            cert: set(CERT),
            cert_key: set(CERT_KEY),
            user: set(USER),
            password_file: set(PASSWORD_FILE),
            token_file: set(TOKEN_FILE),
        };
        Ok(Self { server, output: output.transpose()?, access })
    }

    /// Returns these defaults, and where they are missing, the others.
    fn or(self, others: Self) -> Self {
        // Certificates and logins belong to the servers. So those of the others never go to these servers, and their own
        // servers are not reached without their CA because a login is given here.
        let access = if self.server.is_some() { self.access } else { self.access.or(others.access) };
        Self { server: self.server.or(others.server), output: self.output.or(others.output), access }
    }

    /// Sets the defaults of all options of a tree of subcommands.
    pub(super) fn apply(&self, command: Command) -> Command {
        let command = command.mut_args(|arg| match (arg.get_id().as_str(), &self.server, self.output) {
            ("server", Some(servers), _) if arg.get_value_delimiter().is_some() => arg.default_values(servers),
            ("server", Some(servers), _) => arg.default_value(servers.join(",")),
            // Its other form has another name where records are printed.
            ("output", _, Some(OutputForm::Json)) => arg.default_value("json"),
            (name, _, _) => match self.access.get(name) {
                Some(path) => arg.default_value(path.to_owned()),
                None => arg,
            },
        });
        command.mut_subcommands(|subcommand| self.apply(subcommand))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profiles() -> Result<Profiles, CliError> {
        let text = "current = 'prod'\n[profile.prod]\nserver = ['prod:1']\noutput = 'json'\n[profile.test]\nserver = ['test:1']";
        Ok(toml::from_str(text).unwrap())
    }

    /// Returns the server and the output with `--profile` and with environment variables.
    fn found(named: Option<&str>, variables: &[(&str, &str)]) -> (String, Option<OutputForm>) {
        let variable =
            |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
        let defaults = Defaults::of(named.map(str::to_owned), variable, profiles).unwrap();
        (defaults.server.map_or_else(|| "-".to_owned(), |servers| servers.join(",")), defaults.output)
    }

    #[test]
    fn the_nearest_to_the_command_wins() {
        let json = Some(OutputForm::Json);
        assert_eq!(found(None, &[]), ("prod:1".to_owned(), json));
        assert_eq!(found(None, &[(SERVER, "a:1,b:1")]), ("a:1,b:1".to_owned(), json));
        assert_eq!(found(None, &[(PROFILE, "test")]), ("test:1".to_owned(), None));
        assert_eq!(found(None, &[(PROFILE, "test"), (SERVER, "a:1")]), ("a:1".to_owned(), None));
        assert_eq!(found(Some("test"), &[(SERVER, "a:1"), (OUTPUT, "JSON")]), ("test:1".to_owned(), json));
        assert_eq!(found(None, &[(PROFILE, ""), (SERVER, "")]), ("-".to_owned(), None), "no profile at all");
    }

    fn access(variables: &[(&str, &str)]) -> String {
        let text = "current = 'prod'\n[profile.prod]\nserver = ['prod:1']\nca = 'ca'\ncert = 'c'\ncert_key = 'k'\n\
                    user = 'ben'\npassword_file = 'p'";
        let variable =
            |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
        let found = Defaults::of(None, variable, || Ok(toml::from_str(text).unwrap())).unwrap().access;
        crate::args::AccessArgs::OPTIONS.map(|(_, option)| found.get(option).unwrap_or("-")).join(" ")
    }

    #[test]
    fn a_login_in_variables_keeps_the_encryption_of_the_profile() {
        assert_eq!(access(&[(USER, "anna")]), "ca c k anna - -", "without the password of the profile's user");
        assert_eq!(access(&[(TOKEN_FILE, "t")]), "ca c k - - t");
        assert_eq!(access(&[(PASSWORD_FILE, "q")]), "ca c k ben q -");
        assert_eq!(access(&[(CA, "other")]), "other c k ben p -");
        assert_eq!(access(&[(CERT, "d"), (CERT_KEY, "l")]), "ca d l ben p -");
        assert_eq!(access(&[(SERVER, "a:1"), (USER, "anna")]), "- - - anna - -", "other servers get nothing of it");
    }

    #[test]
    fn what_cannot_be_is_refused_with_the_nearest() {
        let refused = |variables: &[(&str, &str)], named: Option<&str>| {
            let variable =
                |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
            Defaults::of(named.map(str::to_owned), variable, profiles).unwrap_err().to_string()
        };
        assert!(refused(&[(OUTPUT, "jsn")], None).contains("did you mean 'json'?"));
        assert!(refused(&[], Some("prd")).contains("did you mean 'prod'?"));
    }
}
