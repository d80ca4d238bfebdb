//! Certificates from `highwater cert`, for nodes on this machine and for one client.

use std::path::{Path, PathBuf};
use std::process::Command;

use highwater_client::Tls;

use crate::binary::highwater_binary;

/// A folder with the certificates of nodes on this machine and of one client.
#[derive(Debug)]
pub struct Certificates(tempfile::TempDir);

impl Certificates {
    /// Makes certificates that are valid for three days.
    ///
    /// # Panics
    /// If the binary cannot make them.
    #[must_use]
    pub fn create() -> Self {
        let certificates = Self(tempfile::tempdir().expect("a temporary folder"));
        certificates.issue("3");
        certificates
    }

    /// Makes a certificate for the nodes that is valid for this number of days.
    ///
    /// # Panics
    /// If the binary cannot make it.
    pub fn issue(&self, days: &str) {
        let dir = self.0.path().to_string_lossy().into_owned();
        let made = Command::new(highwater_binary())
            .args(["cert", "create", "localhost", "--dir", &dir, "--days", days])
            .output();
        let made = made.expect("the binary starts");
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    }

    #[must_use]
    pub fn folder(&self) -> &Path {
        self.0.path()
    }

    /// Returns the path of a file.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Returns the settings of a node. With `also_plain`, all its ports take both kinds of connections.
    #[must_use]
    pub fn settings(&self, also_plain: bool) -> Vec<(String, String)> {
        let files = [
            ("certificate", "localhost.crt"),
            ("key", "localhost.key"),
            ("authority", "authority.crt"),
            ("client_authority", "client-authority.crt"),
        ];
        let mut settings: Vec<_> = files
            .into_iter()
            .map(|(key, name)| (format!("tls.{key}"), self.file(name).to_string_lossy().into_owned()))
            .collect();
        settings.push(("tls.node_names".to_owned(), "highwater-node".to_owned()));
        let plain = if also_plain { "cluster,grpc,http,kafka,amqp" } else { "" };
        settings.push(("tls.also_plain".to_owned(), plain.to_owned()));
        settings
    }

    /// Returns what a client shows.
    ///
    /// # Panics
    /// If a file is missing.
    pub fn tls(&self) -> Tls {
        let read = |name: &str| std::fs::read(self.file(name)).expect("the file was made");
        Tls::new().authority(read("authority.crt")).certificate(read("client.crt"), read("client.key"))
    }
}
