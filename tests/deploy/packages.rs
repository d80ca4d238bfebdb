//! Each format of a release, installed in a clean place: it gives a server and a command line that work.
//!
//! Packs the binary under test, or with `HIGHWATER_RELEASE=FOLDER` takes the files of `just release`. What this machine
//! cannot install prints SKIPPED.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(
    clippy::disallowed_methods,
    reason = "these tests read the source tree, and change files of an installed system"
)]

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use highwater_tests::Node;
use highwater_tests::compose::root;
use highwater_tests::packages::{Format, Root, first_message, package, run};
use highwater_tests::skip;
use tempfile::TempDir;

/// Where tests keep their files.
const BUILD: &str = env!("CARGO_TARGET_TMPDIR");

/// Runs a command that must succeed.
#[track_caller]
fn must(command: &mut Command) -> String {
    run(command).unwrap_or_else(|why| panic!("{why}"))
}

/// Starts an installed program as `docs/start/install.md` does, and writes and reads the first message.
fn works(program: &Path) {
    let data = tempfile::tempdir().expect("a temporary folder");
    let node = Node::start(&program.to_string_lossy(), data.path());
    first_message(program, &node);
}

/// Unpacks a tar file into a new folder.
fn unpack(file: &Path) -> TempDir {
    let folder = TempDir::new().expect("a temporary folder");
    must(Command::new("tar").args(["--strip-components=1", "-xzf"]).arg(file).arg("-C").arg(folder.path()));
    folder
}

#[test]
fn the_tar_file_works_where_it_is_unpacked() {
    let folder = unpack(&package(Format::Tar, Path::new(BUILD)).expect("tar is everywhere"));
    for file in ["doc/highwater/LICENSE-MIT", "man/man1/highwater.1", "bash-completion/completions/highwater"] {
        let file = folder.path().join("share").join(file);
        assert!(file.metadata().is_ok_and(|file| file.len() > 0), "{}", file.display());
    }
    works(&folder.path().join("bin/highwater"));
}

#[test]
fn pip_installs_the_command() {
    let environment = TempDir::new().expect("a temporary folder");
    if let Err(why) = run(Command::new("python3").args(["-m", "venv"]).arg(environment.path())) {
        return skip("the Python wheel", &why);
    }
    let file = package(Format::Wheel, Path::new(BUILD)).expect("Python packs it");
    let pip = environment.path().join("bin/pip");
    must(Command::new(pip).args(["install", "--quiet", "--no-index", "--disable-pip-version-check"]).arg(file));
    works(&environment.path().join("bin/highwater"));
}

#[test]
fn npm_installs_the_command() {
    let file = match package(Format::Npm, Path::new(BUILD)) {
        Ok(file) => file,
        Err(why) => return skip("the npm package", &why),
    };
    let folder = TempDir::new().expect("a temporary folder");
    must(Command::new("npm").args(["install", "--silent", "--offline", "--prefix"]).arg(folder.path()).arg(file));
    works(&folder.path().join("node_modules/.bin/highwater"));
}

#[test]
fn the_debian_package_gives_a_service_and_keeps_data_until_it_is_purged() {
    let build = Path::new(BUILD);
    let (root, file) = match Root::new(build).and_then(|root| Ok((root, package(Format::Deb, build)?))) {
        Ok(both) => both,
        Err(why) => return skip("the .deb package", &why),
    };
    let dpkg = || {
        let mut dpkg = Command::new("dpkg");
        dpkg.arg("--root").arg(root.path("/")).env("DEBIAN_FRONTEND", "noninteractive");
        dpkg
    };
    must(dpkg().arg("--install").arg(&file));
    first_message(&root.program(), &root.start_service());

    let settings = root.path("/etc/highwater/node.toml");
    let installed = std::fs::read_to_string(&settings).expect("a file of the package");
    assert!(installed.contains("\ndir = \"/var/lib/highwater/data\"\n"), "the settings name the service's directory");

    // An upgrade keeps the settings and the data.
    std::fs::write(&settings, "[topic]\ndefault_partitions = 3\n").expect("a file of the system");
    must(dpkg().arg("--install").arg(&file));
    assert_kept(&root, "3 partitions");

    must(dpkg().args(["--remove", "highwater"]));
    assert!(!root.path("/usr/bin/highwater").exists() && settings.exists(), "removal keeps the settings alone");
    assert!(root.path("/var/lib/highwater/data").exists(), "removal keeps the data");
    must(dpkg().args(["--purge", "highwater"]));
    assert!(!root.path("/var/lib/highwater").exists() && !root.path("/etc/highwater").exists(), "nothing is left");
}

#[test]
fn the_rpm_package_gives_a_service_and_keeps_data() {
    let build = Path::new(BUILD);
    let (root, file) = match Root::new(build).and_then(|root| Ok((root, package(Format::Rpm, build)?))) {
        Ok(both) => both,
        Err(why) => return skip("the .rpm package", &why),
    };
    let rpm = || {
        let mut rpm = Command::new("rpm");
        // The system is Debian's, so rpm does not know what is installed there.
        rpm.arg("--root").arg(root.path("/")).args(["--force-debian", "--nodeps"]);
        rpm
    };
    must(rpm().arg("--install").arg(&file));
    first_message(&root.program(), &root.start_service());

    let settings = root.path("/etc/highwater/node.toml");
    std::fs::write(&settings, "[topic]\ndefault_partitions = 3\n").expect("a file of the system");
    must(rpm().args(["--upgrade", "--replacepkgs"]).arg(&file));
    assert_kept(&root, "3 partitions");

    must(rpm().args(["--erase", "highwater"]));
    assert!(!root.path("/usr/bin/highwater").exists(), "the program is removed");
    assert!(root.path("/var/lib/highwater/data").exists(), "removal keeps the data");
}

/// Checks after an upgrade that the first message is still there, and that a new topic follows the changed settings.
fn assert_kept(root: &Root, partitions: &str) {
    let node = root.start_service();
    let run = |arguments: &[&str]| {
        highwater_tests::highwater(&root.program().to_string_lossy(), node.address(), arguments, b"").ok()
    };
    assert_eq!(run(&["consume", "hello", "--exit-at-end"]).text(), "my first message\n");
    let created = run(&["topic", "create", "second"]);
    let said = format!("{}{}", created.text(), created.stderr);
    assert!(said.contains(partitions), "the settings were not kept: {said}");
}

/// Returns the folder of a finished release, for the tests that need one.
fn release() -> PathBuf {
    let folder = std::env::var_os("HIGHWATER_RELEASE").expect("HIGHWATER_RELEASE names the folder of `just release`");
    PathBuf::from(folder)
}

#[test]
#[ignore = "needs a release, which takes long to build: just release release-test"]
fn the_release_is_complete_and_needs_no_library() {
    let checked = must(Command::new("sha256sum").args(["--check", "SHA256SUMS"]).current_dir(release()));
    for machine in ["x86_64", "aarch64"] {
        for format in [Format::Tar, Format::Deb, Format::Rpm, Format::Wheel, Format::Npm, Format::Sbom] {
            let file = format.file(&release(), machine);
            let name = file.file_name().expect("a file has a name").to_string_lossy();
            assert!(checked.contains(&format!("{name}: OK")), "SHA256SUMS has no {name}");
        }
        let folder = unpack(&Format::Tar.file(&release(), machine));
        let headers = must(
            Command::new("readelf").args(["--file-header", "--segments"]).arg(folder.path().join("bin/highwater")),
        );
        assert!(headers.contains("LOAD") && !headers.contains("INTERP"), "the program is not static: {headers}");
    }
}

#[test]
#[ignore = "needs a release, which takes long to build: just release release-test"]
fn the_program_for_arm64_works() {
    let folder = unpack(&Format::Tar.file(&release(), "aarch64"));
    let bin = folder.path().join("bin");
    symlink(root().join("tests/src/packages/emulated"), bin.join("emulated")).expect("a link can be made");
    works(&bin.join("emulated"));
}

#[test]
#[ignore = "needs a release, which takes long to build: just release release-test"]
fn names_are_looked_up_where_the_c_library_is_newer() {
    let root = Root::of("trixie", "passwd,libnss-myhostname", Path::new(BUILD)).expect("mmdebstrap can install it");
    let file = package(Format::Deb, Path::new(BUILD)).expect("the release has it");
    must(Command::new("dpkg").arg("--root").arg(root.path("/")).arg("--install").arg(file));
    // The module belongs to that C library, and would crash the static program.
    std::fs::write(root.path("/etc/nsswitch.conf"), "hosts: myhostname files\n").expect("a file of the system");
    std::fs::write(root.path("/etc/hosts"), "127.0.0.1 node-a\n").expect("a file of the system");
    let node = root.start_service();
    let by_name = node.address().replace("127.0.0.1", "node-a");
    let health = highwater_tests::highwater(&root.program().to_string_lossy(), &by_name, &["health"], b"");
    assert_eq!(health.code, Some(0), "{}", health.stderr);
}

#[test]
fn cargo_install_finds_one_package_with_binaries() {
    // `cargo install --git URL` reads every manifest of the repository, also those outside the workspace.
    let files =
        must(Command::new("git").arg("-C").arg(root()).args(["ls-files", "*Cargo.toml", "*src/main.rs", "*src/bin/*"]));
    let has_binary = |file: &&str| {
        !file.ends_with(".toml")
            || std::fs::read_to_string(root().join(file)).is_ok_and(|text| text.contains("\n[[bin]]"))
    };
    let folders: std::collections::BTreeSet<_> = files
        .lines()
        .filter(has_binary)
        .map(|file| file.split("/src/").next().unwrap_or(file).trim_end_matches("/Cargo.toml"))
        .collect();
    assert_eq!(folders.into_iter().collect::<Vec<_>>(), ["crates/apps/cli"], "make other programs examples");
}
