//! Checks rules of the source tree that the compiler does not: dependencies between crates, module docs, file sizes,
//! and the use of `unsafe`.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests read the source tree")]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The crates of this workspace that each crate may depend on.
const ARROWS: &[(&str, &[&str])] = &[
    ("golden", &[]),
    ("types", &[]),
    ("json", &[]),
    ("notation", &["types", "json"]),
    ("net", &["types"]),
    ("oidc", &["types", "notation", "json", "net"]),
    ("schemas", &["types", "json", "notation", "runtime", "net"]),
    ("storage", &["types"]),
    ("bucket", &["types", "net"]),
    ("tier", &["types", "bucket"]),
    ("routing", &["types", "json"]),
    ("amqp-wire", &["routing"]),
    ("metadata", &["types", "routing"]),
    ("groups", &["types"]),
    ("proto", &[]),
    ("client", &["types", "proto"]),
    ("testing", &[]),
    ("runtime", &["types"]),
    ("replication", &["types", "runtime", "net", "storage", "proto"]),
    (
        "broker",
        &[
            "types",
            "notation",
            "runtime",
            "net",
            "storage",
            "bucket",
            "tier",
            "metadata",
            "groups",
            "proto",
            "replication",
        ],
    ),
    (
        "server",
        &[
            "types", "notation", "runtime", "net", "storage", "bucket", "tier", "metadata", "broker", "schemas",
            "service",
        ],
    ),
    (
        "cli",
        &[
            "types", "notation", "runtime", "net", "storage", "bucket", "tier", "metadata", "broker", "service",
            "server", "schemas", "client",
        ],
    ),
];

/// The crates of the service, with those of them that each may depend on.
const SUBJECTS: &[(&str, &[&str])] = &[
    ("api-core", &[]),
    ("api-topology", &["api-core"]),
    ("api-relay", &["api-core"]),
    ("api-log", &["api-core", "api-topology"]),
    ("api-queues", &["api-core", "api-topology", "api-relay", "api-log"]),
    ("api-groups", &["api-core", "api-log", "api-queues"]),
    ("api-amqp", &["api-core", "api-topology", "api-relay", "api-log", "api-queues"]),
    ("api-sqs", &["api-core", "api-topology", "api-log", "api-queues"]),
    ("api-redis", &["api-core", "api-relay", "api-log", "api-queues"]),
    ("api-mirrors", &["api-core", "api-log", "api-queues", "api-groups"]),
    ("api-schedules", &["api-core", "api-log"]),
    ("api-fairness", &["api-core", "api-relay", "api-queues"]),
    (
        "service",
        &[
            "api-core",
            "api-topology",
            "api-relay",
            "api-log",
            "api-queues",
            "api-groups",
            "api-amqp",
            "api-sqs",
            "api-redis",
            "api-mirrors",
            "api-schedules",
            "api-fairness",
        ],
    ),
];

/// What else a crate of the service may depend on.
const BELOW_SERVICE: &[&str] = &[
    "types", "json", "notation", "runtime", "net", "oidc", "storage", "routing", "metadata", "groups", "proto",
    "broker",
];

/// The crates that a synchronous crate must not depend on.
const ASYNC_CRATES: &[&str] = &["tokio", "tokio-util", "tokio-stream", "futures-util", "tonic", "openraft"];
const SYNC: &[&str] = &["types", "storage", "routing", "amqp-wire", "metadata", "groups"];

/// What a front may depend on. A crate that no table above lists is a front, and only `server` may use it. No subject is
/// among these, so the permission check in `service` is the only entrance.
const OF_FRONTS: &[&str] = &[
    "types",
    "json",
    "notation",
    "runtime",
    "net",
    "routing",
    "amqp-wire",
    "definitions",
    "web",
    "schemas",
    "proto",
    "service",
];

/// The only file that may contain `unsafe`.
const UNSAFE_FILE: &str = "crates/engine/storage/src/disk/system_calls.rs";

/// The maximum number of lines in a file, without its test module.
const FILE_LINES_MAX: usize = 500;
/// The maximum number of lines in the `src` of a crate under `crates/api`.
const SUBJECT_LINES_MAX: usize = 12_000;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the tests are a member of the workspace").to_owned()
}

/// Returns every source file of the tree that is not generated, by its path from the root.
pub(crate) fn sources() -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    let mut folders: Vec<PathBuf> = ["crates", "tests", "fuzz"].iter().map(|name| root().join(name)).collect();
    while let Some(folder) = folders.pop() {
        let Ok(entries) = std::fs::read_dir(&folder) else { continue };
        for entry in entries {
            let path = entry.expect("a readable folder").path();
            if path.is_dir() && !path.ends_with("target") && !path.ends_with("proto/generated") {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let name = path.strip_prefix(root()).expect("below the root").to_string_lossy().into_owned();
                found.insert(name, std::fs::read_to_string(&path).expect("source code is text"));
            }
        }
    }
    assert!(found.len() > 20, "the source tree was not found: {} files below {}", found.len(), root().display());
    found
}

/// Returns the names in one table of a manifest, such as `dependencies`.
fn table(manifest: &str, name: &str) -> Vec<String> {
    let head = format!("[{name}]");
    let lines = manifest.lines().skip_while(|line| line.trim() != head).skip(1);
    lines
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| line.split(['.', '=', ' ']).next())
        .filter(|name| !name.is_empty() && !name.starts_with('#'))
        .map(str::to_owned)
        .collect()
}

/// Returns the manifests, each with the name of its package without `highwater-`.
fn manifests() -> Vec<(String, String)> {
    let inside =
        |folder: PathBuf| std::fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    inside(root().join("crates"))
        .flat_map(inside)
        // This crate names every dependency, and uses none.
        .filter(|folder| !folder.ends_with("test-features"))
        .map(|folder| {
            let text = std::fs::read_to_string(folder.join("Cargo.toml")).expect("every crate has a manifest");
            let name = text.lines().find_map(|line| line.strip_prefix("name = \"highwater-")?.strip_suffix('"'));
            (name.expect("every package has a name").to_owned(), text)
        })
        .collect()
}

#[test]
fn crates_use_only_what_the_arrows_allow() {
    for (name, manifest) in manifests() {
        let arrows = |of: &str| ARROWS.iter().chain(SUBJECTS).find(|(from, _)| *from == of).map(|(_, to)| *to);
        let mut allowed = arrows(&name).unwrap_or(OF_FRONTS).to_vec();
        if SUBJECTS.iter().any(|(subject, _)| *subject == name) {
            allowed.extend(BELOW_SERVICE);
        }
        for used in table(&manifest, "dependencies") {
            let Some(used) = used.strip_prefix("highwater-") else { continue };
            assert!(
                allowed.contains(&used) || (name == "server" && arrows(used).is_none()),
                "the crate {name} must not use {used}; see docs/internals/architecture.md"
            );
        }
    }
}

#[test]
fn crates_that_must_not_wait_have_no_async_dependency() {
    for (name, manifest) in manifests() {
        for used in table(&manifest, "dependencies") {
            let is_fine = !SYNC.contains(&name.as_str()) || !ASYNC_CRATES.contains(&used.as_str());
            assert!(is_fine, "the crate {name} is synchronous and must not use {used}");
        }
    }
}

#[test]
fn only_the_replication_names_openraft() {
    let uses_it = |manifest: &str| table(manifest, "dependencies").iter().any(|used| used == "openraft");
    let users: Vec<_> =
        manifests().into_iter().filter(|(_, manifest)| uses_it(manifest)).map(|(name, _)| name).collect();
    assert_eq!(users, ["replication"], "openraft may change with each release, so one crate adapts to it");
}

/// The engine's handle is a public method of a partition, so the compiler cannot keep it from the other subjects.
#[test]
fn there_is_one_way_to_the_queue_engine_and_one_way_to_lease() {
    let users_of = |texts: &[&str]| {
        let mut files = api_sources();
        files.retain(|_, source| {
            let code: String = source.split("\nmod tests {").take(1).flat_map(str::split_whitespace).collect();
            texts.iter().any(|text| code.contains(text))
        });
        Vec::from_iter(files.into_keys())
    };
    let users = users_of(&["handle.queues()", "partition.queues()", "QueueHandle", "LeaseTable"]);
    let is_of_queues = |name: &String| name.starts_with("crates/api/queues/");
    assert!(!users.is_empty() && users.iter().all(is_of_queues), "use LocalQueue or Worker: {users:?}");
    assert_eq!(users_of(&["Command::Acquire"]), ["crates/api/queues/src/local/take.rs"]);
}

/// Returns the files of the libraries under `crates/api`.
fn api_sources() -> BTreeMap<String, String> {
    let mut files = sources();
    files.retain(|name, _| name.starts_with("crates/api/") && name.split('/').nth(3) == Some("src"));
    files
}

#[test]
fn no_subject_of_the_service_is_large() {
    let mut lines = BTreeMap::<String, usize>::new();
    for (name, text) in api_sources() {
        let subject = name.split('/').nth(2).expect("the folder of a crate");
        *lines.entry(subject.to_owned()).or_default() += text.lines().count();
    }
    assert!(lines.len() > SUBJECTS.len(), "the crates were not found: {lines:?}");
    lines.retain(|_, count| *count > SUBJECT_LINES_MAX);
    assert!(lines.is_empty(), "the limit is {SUBJECT_LINES_MAX} lines; give a part a crate of its own: {lines:?}");
}

#[test]
fn the_reader_of_manifests_sees_dependencies() {
    let manifest =
        "[lints]\nworkspace = true\n\n[dependencies]\nbytes.workspace = true\na-b = { path = \"x\" }\n\n[dev]\nx = 1\n";
    assert_eq!(table(manifest, "dependencies"), ["bytes", "a-b"]);
    assert!(table(manifest, "build-dependencies").is_empty());
}

#[test]
fn every_module_says_what_it_owns() {
    let silent: Vec<String> = sources()
        .into_iter()
        .filter(|(_, text)| {
            let first = text.lines().find(|line| !line.is_empty() && !line.starts_with("#!["));
            !first.is_some_and(|line| line.starts_with("//!"))
        })
        .map(|(name, _)| name)
        .collect();
    assert!(silent.is_empty(), "these files do not start with a //! comment: {silent:#?}");
}

#[test]
fn no_file_is_long() {
    let mut long = Vec::new();
    for (name, text) in sources() {
        if name.contains("tests") {
            continue;
        }
        let lines = text.lines().position(|line| line == "#[cfg(test)]").unwrap_or_else(|| text.lines().count());
        if lines > FILE_LINES_MAX {
            long.push(format!("{name}: {lines} lines"));
        }
    }
    assert!(long.is_empty(), "the limit is {FILE_LINES_MAX} lines per file without tests: {long:#?}");
}

#[test]
fn unsafe_stands_in_one_file() {
    for (name, text) in sources() {
        let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        let has_unsafe = code.into_iter().any(|line| {
            let words = line.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            !line.contains('"') && words.into_iter().any(|word| word == "unsafe")
        });
        assert!(!has_unsafe || name == UNSAFE_FILE, "{name} contains `unsafe`; only {UNSAFE_FILE} may");
    }
}

#[test]
fn nothing_names_the_machine_it_was_written_on() {
    // Written in two parts, so that this file does not match.
    let homes = [["/ho", "me/"].concat(), ["/ro", "ot/"].concat(), ["/Us", "ers/"].concat(), ["/wo", "rk/"].concat()];
    for (name, text) in sources() {
        for home in &homes {
            assert!(!text.contains(home.as_str()), "{name} contains a path of a specific machine: {home}");
        }
    }
}

#[test]
fn all_test_helpers_run_a_node_with_the_same_script() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).expect(path);
    let original = "crates/apps/testing/src/supervise.sh";
    for copy in ["clients/python/src/highwater/testing/supervise.sh", "clients/node/supervise.sh"] {
        assert!(read(copy) == read(original), "{copy} differs from {original}; copy the newer one");
    }
}

#[test]
fn the_service_restarts_for_as_long_as_its_comment_says() {
    let unit = std::fs::read_to_string(root().join("deploy/highwater.service")).expect("the unit of systemd");
    let value = |key: &str| {
        let line = unit.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        line.unwrap_or_else(|| panic!("the unit has no {key}"))
    };
    let seconds = |key: &str| value(key).trim_end_matches('s').parse::<u32>().expect("a number of seconds");
    let starts: u32 = value("StartLimitBurst").parse().expect("a number");
    let restarts_for_seconds = starts * seconds("RestartSec");
    assert!((600..=660).contains(&restarts_for_seconds), "a little more than ten minutes: {restarts_for_seconds} s");
    assert_eq!(value("StartLimitIntervalSec"), "1h", "longer than all these restarts take together");
}

#[test]
fn no_two_recipes_have_the_same_name() {
    let justfile = std::fs::read_to_string(root().join("justfile")).unwrap();
    let recipes = justfile.lines().filter(|line| line.starts_with(char::is_alphabetic) && line.ends_with(':'));
    let mut names: Vec<&str> = recipes.filter_map(|line| line.split([' ', ':']).next()).collect();
    names.sort_unstable();
    let repeated: Vec<_> = names.windows(2).filter(|pair| pair[0] == pair[1]).collect();
    assert!(names.len() > 10 && repeated.is_empty(), "just would run none of them: {repeated:?}");
}
