//! A small Debian system in a folder, without Highwater and without what this machine has.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use super::run;
use crate::compose::root;
use crate::node::Node;

/// See the module's documentation.
#[derive(Debug)]
pub struct Root(TempDir);

impl Root {
    /// Unpacks a new system below `build`, the folder for files of tests. It is of this machine's release, because the
    /// binary under test may use the C library.
    ///
    /// # Errors
    /// If this machine cannot create one: that takes root, `mmdebstrap` and Debian's packages.
    pub fn new(build: &Path) -> Result<Self, String> {
        Self::unpack(&[], build)
    }

    /// Does the same as [`Root::new`], for another release of Debian, and with these packages besides the essential ones.
    ///
    /// # Errors
    /// Like [`Root::new`].
    pub fn of(release: &str, packages: &str, build: &Path) -> Result<Self, String> {
        Self::unpack(&[release, packages], build)
    }

    /// Unpacks the system that `install-debian` downloads with these arguments.
    fn unpack(arguments: &[&str], build: &Path) -> Result<Self, String> {
        let system = run(Command::new(root().join("tests/deploy/install-debian")).arg(build).args(arguments))?;
        run(Command::new("unshare").args(["--mount", "true"]))?;
        let folder = tempfile::tempdir_in(build).map_err(|error| error.to_string())?;
        run(Command::new("tar").arg("-xf").arg(system.trim_end()).arg("-C").arg(folder.path()))?;
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/packages/inside");
        symlink(script, folder.path().join("inside")).map_err(|error| error.to_string())?;
        Ok(Self(folder))
    }

    /// Returns the path on this machine of a file in the system.
    #[must_use]
    pub fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file.trim_start_matches('/'))
    }

    /// Returns a program that runs the installed `highwater` in the system, as the user `highwater`.
    #[must_use]
    pub fn program(&self) -> PathBuf {
        self.path("inside")
    }

    /// Starts the server by the command of the installed unit, on free ports.
    ///
    /// # Panics
    /// If there is no such unit, or the server does not serve.
    #[must_use]
    pub fn start_service(&self) -> Node {
        let unit = std::fs::read_to_string(self.path("/usr/lib/systemd/system/highwater.service"));
        let unit = unit.expect("the package has a unit");
        let command = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("the unit has a command");
        let words: Vec<&str> = command.split_whitespace().collect();
        let ["/usr/bin/highwater", "server", "--config", config, "--data", data] = words[..] else {
            panic!("the unit's command has another form: {command}");
        };
        assert!(unit.contains("\nUser=highwater\n"), "the unit runs as another user than this test");
        Node::start_server(&self.program().to_string_lossy(), Path::new(data), &["--config", config])
    }
}
