//! The address of a bucket.

use std::fmt;
use std::net::Ipv4Addr;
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
    pub region: Option<String>,
    /// Whether the metadata service of the machine or the container may be asked for credentials.
    pub uses_instance_role: bool,
    /// Whether the name of the bucket precedes the host of the endpoint, instead of beginning the path.
    pub is_virtual_hosted: bool,
    /// The checksum that is sent with each upload.
    pub checksum: Checksum,
    /// Whether the operator has confirmed that the server removes the versions of deleted objects.
    pub versions_expire: bool,
}

/// A checksum of uploads. A bucket with Object Lock requires one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Checksum {
    /// SHA-256, which more servers know.
    #[default]
    Sha256,
    /// CRC-64/NVME, which takes less time.
    Crc64Nvme,
    /// None, for a server that refuses both.
    None,
}

impl Checksum {
    /// All of them, with their names.
    pub const ALL: [(Self, &'static str); 3] =
        [(Self::Sha256, "sha256"), (Self::Crc64Nvme, "crc64nvme"), (Self::None, "none")];
}

impl Location {
    pub fn directory(path: impl Into<PathBuf>) -> Self {
        Self::Directory(path.into())
    }

    /// Reads `s3://BUCKET/PREFIX`, `file:///PATH`, or the path of a directory.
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

/// Returns the URL at which a server has a bucket as a host of its own; `None` if the server has no host name.
pub(crate) fn virtual_host(endpoint: &str, bucket: &str) -> Option<String> {
    let ((scheme, rest), uri) = (endpoint.split_once("://")?, endpoint.parse::<Uri>().ok()?);
    let is_named = uri.host().is_some_and(|host| is_name(host) && host.parse::<Ipv4Addr>().is_err());
    is_named.then(|| format!("{scheme}://{bucket}.{}", rest.trim_end_matches('/')))
}

/// Returns whether a text is the URL of a server, without a login or a query.
pub fn is_endpoint(text: &str) -> bool {
    let is_server = |uri: Uri| {
        let has_valid_port = uri.port().is_some() || uri.authority().map(|all| all.as_str()) == uri.host();
        matches!(uri.scheme_str(), Some("http" | "https")) && uri.host() != Some("") && has_valid_port
    };
    !text.contains(['@', '?', '#']) && text.parse().is_ok_and(is_server)
}
