//! Installs the tools, once for all tests: see `tests/deploy/install`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::compose::root;

/// Programs that are installed together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tools {
    /// `prometheus` and `promtool`.
    Prometheus,
    /// `nginx`, and beside it `ngx_stream_module.so`.
    Nginx,
    /// Helm, kubectl, and the programs of a Kubernetes cluster.
    Kubernetes,
    /// The S3 server `minio`.
    Minio,
}

/// Returns the folder of the programs, and installs them below `folder` first if needed.
///
/// # Errors
/// If they cannot be installed; the message is one line.
///
/// # Panics
/// If the folder cannot be written.
pub fn installed(tools: Tools, folder: &Path) -> Result<PathBuf, String> {
    std::fs::create_dir_all(folder).expect("the build folder can be written");
    // Several tests may get here at the same time.
    let turn = File::create(folder.join("deploy.lock")).expect("a file can be written");
    turn.lock().expect("a file can be locked");
    let name = match tools {
        Tools::Prometheus => "prometheus",
        Tools::Nginx => "nginx",
        Tools::Kubernetes => "kubernetes",
        Tools::Minio => "minio",
    };
    let mut install = Command::new(root().join("tests/deploy/install"));
    let ran = install.arg(name).arg(folder.join("deploy")).output().map_err(|error| format!("bash: {error}"))?;
    let last = |said: &[u8]| String::from_utf8_lossy(said).lines().last().unwrap_or_default().to_owned();
    if ran.status.success() { Ok(PathBuf::from(last(&ran.stdout))) } else { Err(last(&ran.stderr)) }
}
