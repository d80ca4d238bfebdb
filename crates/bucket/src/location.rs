//! The address of a bucket.

use std::fmt;
use std::path::PathBuf;

use hyper::Uri;
use object_store::path::Path;

/// The place of a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// A directory, which all nodes must share.
    Directory(PathBuf),
    /// Amazon S3, or a compatible server.
    S3 {
        /// The name of the bucket.
        bucket: String,
        /// The beginning of all keys; it may be empty.
        prefix: Path,
        /// The server.
        options: S3Options,
    },
}

/// The settings for an S3 server. What is missing is taken from the variables and files of AWS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct S3Options {
    /// The URL of the server.
    pub endpoint: Option<String>,
    /// The region.
    pub region: Option<String>,
    /// Whether the metadata service of the machine or the container may be asked for credentials.
    pub uses_instance_role: bool,
}

impl Location {
    /// Returns the location of a directory.
    pub fn directory(path: impl Into<PathBuf>) -> Self {
        Self::Directory(path.into())
    }

    /// Reads `s3://BUCKET/PREFIX`, `file:///PATH`, or the path of a directory.
    #[must_use]
    pub fn parse(url: &str, options: S3Options) -> Option<Self> {
        let Some(rest) = url.strip_prefix("s3://") else {
            let path = url.strip_prefix("file://").filter(|path| path.starts_with('/')).unwrap_or(url);
            // A mistyped URL must not become a directory on the local disk.
            let has_scheme = path.split('/').next().is_some_and(|first| first.contains(':'));
            return (!path.is_empty() && !has_scheme).then(|| Self::directory(path));
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let prefix = Path::parse(prefix).ok().filter(|_| is_name(bucket) && !prefix.contains(['?', '#', '@']))?;
        Some(Self::S3 { bucket: bucket.to_owned(), prefix, options })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            Self::S3 { bucket, prefix, .. } => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

/// Returns whether a text can be the name of a bucket or a region.
pub(crate) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

/// Returns whether a text is the URL of a server, without a login or a query.
#[must_use]
pub fn is_endpoint(text: &str) -> bool {
    let is_server = |uri: Uri| {
        let has_valid_port = uri.port().is_some() || uri.authority().map(|all| all.as_str()) == uri.host();
        matches!(uri.scheme_str(), Some("http" | "https")) && uri.host() != Some("") && has_valid_port
    };
    !text.contains(['@', '?', '#']) && text.parse().is_ok_and(is_server)
}
