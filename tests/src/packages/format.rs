//! The files of a release, one for each format.

use std::env::consts::ARCH;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::run;
use crate::binary::highwater_binary;
use crate::compose::root;

/// A format in `deploy/release`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A tar file with `bin` and `share`.
    Tar,
    /// A package for Debian and Ubuntu.
    Deb,
    /// A package for Fedora, RHEL and SUSE.
    Rpm,
    /// A package for Python.
    Wheel,
    /// A package for Node.js.
    Npm,
    /// The software bill of materials.
    Sbom,
}

impl Format {
    /// Returns its name for `make-packages`, the end of its file names, and its words for x86-64 and Arm64.
    const fn names(self) -> (&'static str, &'static str, [&'static str; 2]) {
        match self {
            Self::Tar => ("tar", ".tar.gz", ["x86_64", "aarch64"]),
            Self::Deb => ("deb", ".deb", ["amd64", "arm64"]),
            Self::Rpm => ("rpm", ".rpm", ["x86_64", "aarch64"]),
            Self::Wheel => ("wheel", ".whl", ["x86_64", "aarch64"]),
            Self::Npm => ("npm", ".tgz", ["x64", "arm64"]),
            Self::Sbom => ("sbom", ".cdx.json", ["x86_64", "aarch64"]),
        }
    }

    /// Returns the file of this format and machine (`x86_64` or `aarch64`) in a folder.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn file(self, folder: &Path, machine: &str) -> PathBuf {
        let (_, end, [x86_64, arm64]) = self.names();
        let word = if machine == "x86_64" { x86_64 } else { arm64 };
        let files = std::fs::read_dir(folder).expect("the folder can be read").flatten().map(|file| file.path());
        let mut named = files.filter(|file| {
            let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
            name.ends_with(end) && name.contains(word)
        });
        named.next().unwrap_or_else(|| panic!("{} has no file '*{word}*{end}'", folder.display()))
    }
}

/// Returns the package of this format for this machine: of the release in `HIGHWATER_RELEASE`, or else packed from the
/// binary under test, below `build`.
///
/// # Errors
/// If a program that packs it is missing or fails.
pub fn package(format: Format, build: &Path) -> Result<PathBuf, String> {
    if let Some(release) = std::env::var_os("HIGHWATER_RELEASE") {
        return Ok(format.file(Path::new(&release), ARCH));
    }
    // Tests of different formats run at the same time.
    let folder = build.join("packages").join(format.names().0);
    collect_material(&folder)?;
    let mut pack = Command::new(root().join("deploy/release/make-packages"));
    pack.arg(format!("{ARCH}-unknown-linux-gnu"));
    pack.args([folder.join("highwater"), folder.join("share"), folder.join("files")]).arg(format.names().0);
    run(pack.env("HIGHWATER_QUICK", "1"))?;
    Ok(format.file(&folder.join("files"), ARCH))
}

/// Fills a new folder with what a package is made of.
fn collect_material(folder: &Path) -> Result<(), String> {
    let _ = std::fs::remove_dir_all(folder);
    std::fs::create_dir_all(folder).expect("the build folder can be written");
    run(Command::new("strip").arg("-o").args([folder.join("highwater"), highwater_binary()]))?;
    let mut collect = Command::new(root().join("deploy/release/collect-shared-files"));
    run(collect.args([folder.join("share"), highwater_binary()])).map(drop)
}
