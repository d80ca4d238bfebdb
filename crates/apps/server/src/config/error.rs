//! The errors of the configuration. Every message names the setting, its value, the value's source and the allowed
//! values.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use highwater_metadata::nearest;

use super::raw::OPTIONS;

/// The reason why the configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file is missing or not readable.
    #[error("cannot read the configuration file {}: {source}", path.display())]
    FileUnreadable {
        /// The path of the file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    #[error("{source_name} is not valid TOML: {message}")]
    NotToml {
        /// The source of the text.
        source_name: String,
        /// The parser's message, with the line.
        message: String,
    },
    #[error("unknown setting '{key}' from {source_name}; {hint}")]
    UnknownKey {
        /// The unknown name.
        key: String,
        /// The source of the name.
        source_name: String,
        /// The most similar name, or all names.
        hint: String,
    },
    /// An environment variable that would name a setting if it had one more underscore.
    #[error("environment variable {variable} is not a setting: two underscores separate section and name, {meant}")]
    SingleUnderscore {
        /// The name of the variable.
        variable: String,
        /// The correct name.
        meant: String,
    },
    /// The value does not have the setting's type.
    #[error("{key} = {value} from {source_name}: {problem}")]
    WrongType {
        /// The name of the setting.
        key: String,
        /// The value as given.
        value: String,
        /// The source of the value.
        source_name: String,
        /// The expected type.
        problem: String,
    },
    /// The value has the right type but is out of range.
    #[error("{key} = {value} from {source_name}: must be {allowed}")]
    NotAllowed {
        /// The name of the setting.
        key: &'static str,
        /// The value as given.
        value: String,
        /// The source of the value.
        source_name: String,
        /// The allowed values.
        allowed: String,
    },
    /// A listener that other machines can reach, and that no certificates protect.
    #[error(
        "{key} = {listen} from {source_name} can be reached from other machines, and nothing protects it. Create \
         certificates with `highwater cert create`, which prints the settings that use them; or require a login with \
         auth.first_user; or listen on 127.0.0.1; or set {section}.allow_insecure_network = true to give full access \
         to everyone who can reach the port"
    )]
    InsecureNetwork {
        /// The section of the listener.
        section: &'static str,
        /// The name of the setting.
        key: &'static str,
        /// The address of the listener.
        listen: SocketAddr,
        /// The source of the address.
        source_name: String,
    },
    /// The listener is bound to every address of the machine, so it does not determine an address to advertise.
    #[error("{section}.listen = {listen} is not an address that clients can connect to; set {advertised} to HOST:PORT")]
    NothingToAdvertise {
        /// The section of the listener.
        section: &'static str,
        /// The setting that needs a value.
        advertised: &'static str,
        /// The address of the listener.
        listen: SocketAddr,
    },
    #[error(
        "cluster.first_voters and cluster.join are both set: a new node either forms a cluster or joins one; unset \
         one of them"
    )]
    FormOrJoin,
}

impl ConfigError {
    pub(super) fn unknown_key(key: String, source: &str) -> Self {
        let last = key.rsplit('.').next().unwrap_or(&key);
        // Whole keys would look similar merely because they share a section.
        let name = nearest(last, OPTIONS.iter().map(|option| option.name));
        let hint = match OPTIONS.iter().find(|option| Some(option.name) == name) {
            Some(option) => format!("did you mean '{}'?", option.key),
            None => {
                let known: Vec<&str> = OPTIONS.iter().map(|option| option.key).collect();
                format!("the settings are: {}", known.join(", "))
            }
        };
        Self::UnknownKey { key, source_name: source.to_owned(), hint }
    }
}
