//! A profile in the files `~/.aws/config` and `~/.aws/credentials`.
#![allow(clippy::disallowed_methods, reason = "these are the operator's files, and the bucket has threads of its own")]

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_types::text_file;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;

use super::Variables;

#[derive(Clone, Debug)]
pub(super) struct Profile {
    name: String,
    /// The later file overrides the earlier one.
    files: Vec<String>,
}

impl Profile {
    pub(super) fn new(variables: Variables<'_>) -> Self {
        let path =
            |(variable, name)| variables(variable).or_else(|| Some(format!("{}/.aws/{name}", variables("HOME")?)));
        let files = [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")];
        let name = variables("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
        Self { name, files: files.into_iter().filter_map(path).collect() }
    }

    /// Returns its values from the files that can be read. A service often may not enter its home directory.
    pub(super) fn read(&self) -> BTreeMap<String, String> {
        let mut values = BTreeMap::new();
        for text in self.files.iter().filter_map(|path| std::fs::read(path).and_then(text_file::decode).ok()) {
            let mut is_inside = false;
            for line in text.lines().map(str::trim) {
                if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                    is_inside = section.strip_prefix("profile ").unwrap_or(section).trim() == self.name;
                } else if let Some((key, value)) = line.split_once('=').filter(|_| is_inside) {
                    values.insert(key.trim().to_ascii_lowercase(), value.trim().to_owned());
                }
            }
        }
        values.retain(|_, value| !value.is_empty() && !value.contains(char::is_control));
        values
    }

    pub(super) fn credential(&self) -> Result<AwsCredential, String> {
        let mut values = self.read();
        match ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"].map(|key| values.remove(key)) {
            [Some(key_id), Some(secret_key), token] => Ok(AwsCredential { key_id, secret_key, token }),
            _ => Err(format!("no key of the profile '{}' can be read from the files {:?}", self.name, self.files)),
        }
    }
}

#[async_trait::async_trait]
impl CredentialProvider for Profile {
    type Credential = AwsCredential;

    /// Reads the files for each request, so that a key can be replaced without a restart.
    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let profile = self.clone();
        let credential = tokio::task::spawn_blocking(move || profile.credential()).await?;
        credential
            .map(Arc::new)
            .map_err(|reason| object_store::Error::Unauthenticated { path: String::new(), source: reason.into() })
    }
}
