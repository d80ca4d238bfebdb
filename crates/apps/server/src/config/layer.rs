//! A single source of settings as a provider for figment: the defaults, the file, an environment variable, or a flag.
//!
//! Each source has a name, so that every value, and every error about one, can name its source.
//!
//! The sections below `alone` in a file, such as `[alone.grpc]`, apply only to a node on its own. So one file can serve a
//! container that is started without any settings, and the nodes of a cluster, which have to name their addresses.

use std::path::{Path, PathBuf};

use figment::providers::{Format, Toml};
use figment::util::nest;
use figment::value::{Dict, Map, Value};
use figment::{Metadata, Profile, Provider};

use super::error::ConfigError;
use super::rabbitmq;
use super::raw::OPTIONS;

/// The prefix of environment variables that are settings.
const PREFIX: &str = "HIGHWATER_";
/// The part of a file for a node on its own.
const ALONE: &str = "alone";
/// The settings of a node that is not on its own: one of them has a value.
const COMPANY: [&str; 2] = ["cluster.first_voters", "cluster.join"];

/// The sources of settings, from the lowest to the highest precedence: defaults, `presets`, `file`, `environment`,
/// `flags`.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// A TOML file.
    pub file: Option<PathBuf>,
    /// Names and values. `HIGHWATER_GRPC__LISTEN` is `grpc.listen`; a name without a double underscore is not a
    /// setting.
    pub environment: Vec<(String, String)>,
    /// The settings given on the command line.
    pub flags: Vec<Flag>,
    /// The subcommand's defaults; every other source overrides them. Each has the name of the subcommand.
    pub presets: Vec<Flag>,
}

/// A setting given on the command line.
#[derive(Clone, Debug)]
pub struct Flag {
    /// The flag as the user types it, such as `--data`.
    pub name: String,
    /// The setting that the flag sets, such as `data.dir`.
    pub key: String,
    /// The value; numbers and booleans are written as in the file.
    pub value: String,
}

impl Sources {
    /// Returns the sources of this process: a file, if any, and the environment.
    pub fn of_process(file: Option<PathBuf>) -> Self {
        // A name or value that is not Unicode cannot be a setting.
        let environment = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .filter(|(name, _)| name.starts_with(PREFIX) || name.starts_with(rabbitmq::PREFIX))
            .collect();
        Self { file, environment, ..Self::default() }
    }

    /// Adds a flag, which overrides all other sources.
    #[must_use]
    pub fn with_flag(mut self, name: &str, key: &str, value: impl Into<String>) -> Self {
        self.flags.push(Flag { name: name.to_owned(), key: key.to_owned(), value: value.into() });
        self
    }

    /// Changes a setting's default for this subcommand.
    #[must_use]
    pub fn with_preset(mut self, verb: &str, key: &str, value: impl Into<String>) -> Self {
        self.presets.push(Flag { name: verb.to_owned(), key: key.to_owned(), value: value.into() });
        self
    }

    /// Returns the layers, the one with the lowest precedence first. All their keys are known settings.
    pub(super) fn layers(&self) -> Result<Vec<Layer>, ConfigError> {
        let mut layers = vec![Layer::defaults()?];
        for preset in &self.presets {
            layers.push(Layer::single(format!("default of {}", preset.name), &preset.key, &preset.value));
        }
        let mut alone = None;
        if let Some(path) = &self.file {
            let mut file = Layer::file(path)?;
            alone = file.take_part(ALONE).map(|part| (layers.len() + 1, part));
            layers.push(file);
        }
        for (name, value) in &self.environment {
            if let Some(key) = setting_of_variable(name)? {
                layers.push(Layer::single(format!("environment variable {name}"), &key, value));
            }
        }
        for flag in &self.flags {
            layers.push(Layer::single(format!("flag {}", flag.name), &flag.key, &flag.value));
        }
        for layer in layers.iter().chain(alone.as_ref().map(|(_, part)| part)) {
            layer.refuse_unknown_keys()?;
        }
        let is_set = |key: &&str| layers.iter().rev().find_map(|layer| layer.is_set(key)).unwrap_or(false);
        if let Some((place, part)) = alone.filter(|_| !COMPANY.iter().any(is_set)) {
            layers.insert(place, part);
        }
        let reads_rabbitmq = layers.iter().rev().find_map(|layer| layer.value("amqp.read_rabbitmq_variables"));
        if reads_rabbitmq.and_then(Value::to_bool) == Some(true) {
            let variables = rabbitmq::settings(self)
                .map(|(name, key, value)| Layer::single(format!("environment variable {name}"), key, value));
            // They override only the defaults.
            layers.splice(1..1, variables);
        }
        Ok(layers)
    }
}

/// Returns the setting that an environment variable names, if any.
///
/// Variables without a double underscore are ignored: `HIGHWATER_SERVER` belongs to the client, and Kubernetes derives
/// variables such as `HIGHWATER_SERVICE_HOST` from the name of a service. But a variable that only lacks the second
/// underscore is a mistake of the user and must be reported.
fn setting_of_variable(name: &str) -> Result<Option<String>, ConfigError> {
    let Some(rest) = name.strip_prefix(PREFIX) else { return Ok(None) };
    let key = rest.to_ascii_lowercase();
    if key.contains("__") {
        return Ok(Some(key.replace("__", ".")));
    }
    match OPTIONS.iter().find(|option| option.key.replace('.', "_") == key) {
        Some(option) => Err(ConfigError::SingleUnderscore {
            variable: name.to_owned(),
            meant: format!("{PREFIX}{}", option.key.replace('.', "__").to_ascii_uppercase()),
        }),
        None => Ok(None),
    }
}

/// The settings of one source.
#[derive(Clone, Debug)]
pub(super) struct Layer {
    source: String,
    data: Dict,
}

impl Layer {
    fn defaults() -> Result<Self, ConfigError> {
        let mut text = String::new();
        for option in OPTIONS {
            text.push_str(&format!("{} = {}\n", option.key, option.default));
        }
        Self::toml("default".to_owned(), &text)
    }

    #[allow(clippy::disallowed_methods, reason = "the user's file is not part of a data directory")]
    fn file(path: &Path) -> Result<Self, ConfigError> {
        let text = std::fs::read(path)
            .and_then(highwater_types::text_file::decode)
            .map_err(|source| ConfigError::FileUnreadable { path: path.to_owned(), source })?;
        Self::toml(format!("file {}", path.display()), &text)
    }

    fn toml(source: String, text: &str) -> Result<Self, ConfigError> {
        match Toml::from_str::<Dict>(text) {
            Ok(data) => Ok(Self { source, data }),
            Err(error) => Err(ConfigError::NotToml { source_name: source, message: error.to_string() }),
        }
    }

    /// Creates a layer with a single key from a variable or flag. The text is parsed as a TOML value if possible,
    /// unless the setting is a string.
    fn single(source: String, key: &str, text: &str) -> Self {
        let value = match text.parse::<Value>() {
            // The id of a client at an identity provider may be a number, and a rule or a path may have brackets.
            Ok(value) if value.as_str().is_none() && is_text(key) => text.into(),
            Ok(value) => value,
            Err(never) => match never {},
        };
        let data = nest(key, value).into_dict().unwrap_or_default();
        Self { source, data }
    }

    /// Removes the sections below this name, and returns them as a layer of their own.
    fn take_part(&mut self, name: &str) -> Option<Self> {
        self.data.get(name)?.as_dict()?;
        let data = self.data.remove(name)?.into_dict()?;
        Some(Self { source: format!("{}, [{name}]", self.source), data })
    }

    fn value(&self, key: &str) -> Option<&Value> {
        let (section, name) = key.split_once('.')?;
        self.data.get(section)?.as_dict()?.get(name)
    }

    /// Returns whether a setting has a value that is not empty; `None` if it is missing here.
    fn is_set(&self, key: &str) -> Option<bool> {
        let value = self.value(key)?;
        Some(value.as_str() != Some("") && value.as_array().is_none_or(|items| !items.is_empty()))
    }

    fn refuse_unknown_keys(&self) -> Result<(), ConfigError> {
        for key in leaf_keys(&self.data, "") {
            if !OPTIONS.iter().any(|option| option.key == key) {
                return Err(ConfigError::unknown_key(key, &self.source));
            }
        }
        Ok(())
    }
}

impl Provider for Layer {
    fn metadata(&self) -> Metadata {
        Metadata::named(self.source.clone())
    }

    fn data(&self) -> figment::Result<Map<Profile, Dict>> {
        Ok(Map::from([(Profile::Default, self.data.clone())]))
    }
}

fn is_text(key: &str) -> bool {
    OPTIONS.iter().any(|option| option.key == key && ["String", "PathBuf"].contains(&option.kind))
}

fn leaf_keys(data: &Dict, prefix: &str) -> Vec<String> {
    data.iter()
        .flat_map(|(name, value)| match value.as_dict() {
            // Sections do not nest, so a key inside a nested one is unknown; the error shows its full name.
            Some(inner) => leaf_keys(inner, &format!("{prefix}{name}.")),
            None => vec![format!("{prefix}{name}")],
        })
        .collect()
}
