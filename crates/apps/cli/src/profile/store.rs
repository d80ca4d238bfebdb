//! The file with a user's profiles: `highwater/profiles.toml` in the folder for configuration, which is
//! `$XDG_CONFIG_HOME` or `~/.config`.
//!
//! Invariants: only its owner can read the file, because profiles are the place for credentials. It is replaced as a
//! whole, so that a reader never sees half of it. What this version does not know is refused and not dropped.
#![allow(clippy::disallowed_methods, reason = "a file of the user of the command line; only the broker is simulated")]

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use highwater_types::text_file;
use serde::{Deserialize, Serialize};

use crate::console::remark;
use crate::error::CliError;
use crate::nearest::nearest;
use crate::output::OutputForm;

/// What it takes to reach a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Fields")]
pub(crate) struct Profile {
    /// The nodes to contact first, as HOST:PORT.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) server: Vec<String>,
    /// How commands print their results.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) output: Option<OutputForm>,
    /// The means to be let in.
    #[serde(flatten)]
    pub(crate) access: Access,
}

/// A profile as it is read: without parts, because an error about a part does not know its line.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Fields {
    server: Vec<String>,
    output: Option<OutputForm>,
    ca: Option<String>,
    cert: Option<String>,
    cert_key: Option<String>,
    user: Option<String>,
    password_file: Option<String>,
    token_file: Option<String>,
}

impl From<Fields> for Profile {
    fn from(fields: Fields) -> Self {
        let Fields { server, output, ca, cert, cert_key, user, password_file, token_file } = fields;
        Self { server, output, access: Access { ca, cert, cert_key, user, password_file, token_file } }
    }
}

/// The means to be let in: files for encryption, and a login.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Access {
    /// The authority of the nodes, or "system".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ca: Option<String>,
    /// The certificate of the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cert: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cert_key: Option<String>,
    /// The name of the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<String>,
    /// The file with the user's password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) password_file: Option<String>,
    /// The file with a bearer token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) token_file: Option<String>,
}

impl Access {
    /// Returns the value for an option.
    pub(crate) fn get(&self, option: &str) -> Option<&str> {
        match option {
            "ca" => self.ca.as_deref(),
            "cert" => self.cert.as_deref(),
            "cert_key" => self.cert_key.as_deref(),
            "user" => self.user.as_deref(),
            "password_file" => self.password_file.as_deref(),
            "token_file" => self.token_file.as_deref(),
            _ => None,
        }
    }

    /// Returns this CA, client certificate and login, and for each that is missing, that of the others.
    pub(crate) fn or(self, others: Self) -> Self {
        let has_certificate = self.cert.is_some() || self.cert_key.is_some();
        let (cert, cert_key) =
            if has_certificate { (self.cert, self.cert_key) } else { (others.cert, others.cert_key) };
        let (user, password_file, token_file) = match (self.user, self.token_file) {
            (None, None) => (others.user, self.password_file.or(others.password_file), others.token_file),
            (user, token_file) => (user, self.password_file, token_file),
        };
        Self { ca: self.ca.or(others.ca), cert, cert_key, user, password_file, token_file }
    }
}

/// All profiles, and which of them is current.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Profiles {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    current: Option<String>,
    #[serde(default, rename = "profile")]
    profiles: BTreeMap<String, Profile>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProfileName(String);

impl FromStr for ProfileName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_allowed = |c: char| c.is_alphanumeric() || ['.', '_', '-'].contains(&c);
        match !text.is_empty() && !text.starts_with('-') && text.chars().all(is_allowed) {
            true => Ok(Self(text.to_owned())),
            false => Err("name must contain only letters, digits, '.', '_' and '-', and must not start with '-'"),
        }
    }
}

impl std::ops::Deref for ProfileName {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ProfileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns the path of the file.
pub(super) fn path() -> Result<PathBuf, CliError> {
    // A relative path is invalid here and must be ignored, says the XDG specification.
    let folder = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|folder| folder.is_absolute());
    let folder = folder.or_else(|| Some(std::env::home_dir()?.join(".config")));
    let folder = folder.ok_or_else(|| {
        CliError::Usage("there is no directory for profiles: neither XDG_CONFIG_HOME nor HOME is set".to_owned())
    })?;
    Ok(folder.join("highwater").join("profiles.toml"))
}

impl Profiles {
    /// Reads the profiles of the user; without a file there are none.
    pub(crate) fn load() -> Result<Self, CliError> {
        // Without a home, as in many containers, there are no profiles either.
        let Ok(path) = path() else { return Ok(Self::default()) };
        match std::fs::read(&path).and_then(text_file::decode) {
            Ok(text) => Self::parse(&text, &path),
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(Self::default()),
            // As with `sudo -u`, which may keep the home of another user.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                remark(format_args!("continuing without profiles: {} cannot be read: {error}", path.display()));
                Ok(Self::default())
            }
            Err(error) => Err(CliError::Usage(format!("{} cannot be read: {error}", path.display()))),
        }
    }

    fn parse(text: &str, path: &Path) -> Result<Self, CliError> {
        toml::from_str(text).map_err(|error: toml::de::Error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let (path, line) = (path.display(), before.matches('\n').count() + 1);
            CliError::Usage(format!("{path}, line {line}: {}", error.message()))
        })
    }

    /// Replaces the file.
    pub(super) fn save(&self) -> Result<(), CliError> {
        // The file may be a link to where its user keeps such files.
        let path = path()?;
        let path = path.canonicalize().unwrap_or(path);
        self.save_to(&path).map_err(|error| {
            let error = io::Error::new(error.kind(), format!("{}: {error}", path.display()));
            CliError::Io("the profiles could not be written", error)
        })
    }

    fn save_to(&self, path: &Path) -> io::Result<()> {
        let folder = path.parent().unwrap_or(path);
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        let text = toml::to_string(self).map_err(io::Error::other)?;
        // Such a file is readable by its owner only, from the start.
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        Ok(())
    }

    /// Returns a profile. The error says that it does not exist, and which is the nearest that does.
    pub(crate) fn get(&self, name: &str) -> Result<&Profile, String> {
        self.profiles.get(name).ok_or_else(|| {
            let meant = nearest(name, self.profiles.keys().map(String::as_str));
            let advice = match meant {
                Some(meant) => format!("did you mean '{meant}'?"),
                None => "'highwater profile list' lists them".to_owned(),
            };
            format!("there is no profile '{name}'; {advice}")
        })
    }

    /// Returns all profiles, by name.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &Profile)> {
        self.profiles.iter().map(|(name, profile)| (name.as_str(), profile))
    }

    pub(crate) fn current(&self) -> Option<&Profile> {
        self.profiles.get(self.current.as_ref()?)
    }

    pub(super) fn current_name(&self) -> Option<&str> {
        self.current.as_deref()
    }

    pub(super) fn is_current(&self, name: &str) -> bool {
        self.current_name() == Some(name)
    }

    pub(super) fn make_current(&mut self, name: Option<&str>) -> Result<(), String> {
        if let Some(name) = name {
            self.get(name)?;
        }
        self.current = name.map(str::to_owned);
        Ok(())
    }

    pub(super) fn insert(&mut self, name: &str, profile: Profile) {
        self.profiles.insert(name.to_owned(), profile);
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.profiles.remove(name);
        self.current.take_if(|current| current == name);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn prod() -> Profile {
        Profile {
            server: vec!["a:1".to_owned(), "b:1".to_owned()],
            output: Some(OutputForm::Json),
            access: Access::default(),
        }
    }

    #[test]
    fn a_file_is_its_owners_and_comes_back_as_it_was() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("new/highwater/profiles.toml");
        let mut profiles = Profiles::default();
        profiles.insert("prod", prod());
        profiles.insert("eu.test-1", Profile::default());
        profiles.make_current(Some("prod")).unwrap();
        profiles.save_to(&path).unwrap();
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&path), mode(path.parent().unwrap())), (0o600, 0o700));
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        profiles.save_to(&path).unwrap();
        assert_eq!(mode(&path), 0o600, "whatever it was before");
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(Profiles::parse(&text, &path).unwrap(), profiles, "{text}");
        profiles.remove("prod");
        assert_eq!((profiles.current(), profiles.iter().count()), (None, 1));
    }

    #[test]
    fn what_is_not_known_is_refused_with_its_line() {
        let refused = |text: &str| Profiles::parse(text, Path::new("p.toml")).unwrap_err().to_string();
        let unknown = refused("current = 'prod'\n\n[profile.prod]\nsever = ['a:1']\n");
        assert!(unknown.starts_with("p.toml, line 4: unknown field `sever`"), "{unknown}");
        assert!(refused("[profile.prod]\noutput = 'xml'").starts_with("p.toml, line 2: "));
        assert!(refused("current =").starts_with("p.toml, line 1: "));
    }

    #[test]
    fn a_name_is_easy_to_type() {
        assert!(["prod", "eu-1.test", "größe"].iter().all(|name| name.parse::<ProfileName>().is_ok()));
        assert!(["", "a b", "-a", "a/b", "a\n"].iter().all(|name| name.parse::<ProfileName>().is_err()));
    }
}
