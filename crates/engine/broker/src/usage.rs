//! The resources that this process uses, as counted by the kernel.
//!
//! Owns: reading `/proc/self` and the memory limit of the machine or the control group; the limit on open files.
//!
//! Never: waits for a disk. These files are views of kernel memory, so reading them does not block.

use std::io::Seek as _;
use std::path::Path;
use std::sync::OnceLock;
use std::{fs, io};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::clock::Clock;

/// The processor time and memory of this process.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Usage {
    /// Processor time since the process started, user and system, in seconds.
    pub cpu_seconds: f64,
    /// Resident memory, in bytes. Includes the resident pages of mapped segments.
    pub rss_bytes: u64,
    /// The peak of resident memory, in bytes.
    pub rss_peak_bytes: u64,
}

/// The reason why the kernel's counters could not be read.
#[derive(Debug, thiserror::Error)]
pub enum UsageError {
    /// The file is missing or not readable.
    #[error("cannot read {path}: {source}; is /proc mounted?")]
    Unreadable {
        /// The path of the file.
        path: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file does not have the format that the kernel documents.
    #[error("{path} does not contain {field}")]
    Unexpected {
        /// The path of the file.
        path: &'static str,
        /// The missing field.
        field: &'static str,
    },
}

/// The highest limit that is requested: Linux allows a process no more unless it is configured otherwise.
const OPEN_FILES_MAX: u64 = 1 << 20;

const STAT: &str = "/proc/self/stat";
const STATUS: &str = "/proc/self/status";

impl Usage {
    /// Reads the counters of this process.
    ///
    /// # Errors
    /// When `/proc` is not mounted, or its files are not in the documented format.
    pub fn read() -> Result<Self, UsageError> {
        let stat = read(STAT)?;
        let status = read(STATUS)?;
        let field = |name| kib_of(&status, name).ok_or(UsageError::Unexpected { path: STATUS, field: name });
        Ok(Self {
            cpu_seconds: cpu_seconds(&stat).ok_or(UsageError::Unexpected { path: STAT, field: "utime and stime" })?,
            rss_bytes: field("VmRSS")? * 1024,
            rss_peak_bytes: field("VmHWM")? * 1024,
        })
    }
}

/// Measures the resident memory of this process that the kernel cannot take back, so without mapped files. It keeps its
/// file open, so that it also works while the process can open no further file.
#[derive(Debug)]
pub struct AnonymousMemory(fs::File);

impl AnonymousMemory {
    /// # Errors
    /// When `/proc` is not mounted.
    #[allow(clippy::disallowed_methods, reason = "this file is a view of the kernel, and on no disk")]
    pub fn open() -> Result<Self, UsageError> {
        fs::File::open(STATUS).map(Self).map_err(|source| UsageError::Unreadable { path: STATUS, source })
    }

    /// # Errors
    /// As [`Usage::read`].
    pub fn bytes(&mut self) -> Result<u64, UsageError> {
        let unreadable = |source| UsageError::Unreadable { path: STATUS, source };
        self.0.rewind().map_err(unreadable)?;
        let status = io::read_to_string(&self.0).map_err(unreadable)?;
        let field = "RssAnon";
        let kib = kib_of(&status, field).ok_or(UsageError::Unexpected { path: STATUS, field })?;
        Ok(kib * 1024)
    }
}

/// Returns a name of this process that is unique across machines. Nodes that report the same name run in one process
/// and share its resource figures.
pub fn process_name(clock: &Clock) -> &'static str {
    static NAME: OnceLock<String> = OnceLock::new();
    NAME.get_or_init(|| clock.unique_id().to_string())
}

/// Returns the memory that this process may use, in bytes: the smaller of its control group's limit and the machine's
/// memory. `None` if the kernel reports neither.
pub fn memory_limit_bytes() -> Option<u64> {
    let machine =
        fs::read_to_string("/proc/meminfo").ok().and_then(|text| kib_of(&text, "MemTotal")).map(|kib| kib * 1024);
    let limit = control_group_limit_bytes();
    match (machine, limit) {
        (Some(machine), Some(limit)) => Some(machine.min(limit)),
        (machine, limit) => machine.or(limit),
    }
}

/// Returns the limit on open files; `None` if it is unlimited.
pub fn open_files_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Raises the limit on open files to the most that this process may set by itself. Systems start processes with a low
/// limit, often 1,024, for the sake of old programs; a node with some clients and partitions needs more.
pub fn raise_open_files_limit() {
    let limit = getrlimit(Resource::Nofile);
    let allowed = limit.maximum.unwrap_or(OPEN_FILES_MAX).min(OPEN_FILES_MAX);
    if limit.current.is_some_and(|current| current < allowed) {
        // On failure the limit stays as it is, and `open_files_limit` returns it.
        let _refused = setrlimit(Resource::Nofile, Rlimit { current: Some(allowed), ..limit });
    }
}

fn control_group_limit_bytes() -> Option<u64> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    smallest_limit_bytes(&groups, Path::new("/sys/fs/cgroup"))
}

/// Returns the smallest memory limit of the process's control groups and all their ancestors. Version 2 has one tree,
/// version 1 has one for each kind of limit; a machine may have both. `groups` has lines of the form
/// `NUMBER:KINDS:PATH`.
fn smallest_limit_bytes(groups: &str, mounted: &Path) -> Option<u64> {
    let limits = groups.lines().filter_map(|line| {
        let (_, group) = line.split_once(':')?;
        let (kinds, path) = group.split_once(':')?;
        let (root, file) = match kinds {
            "" => (mounted.to_owned(), "memory.max"),
            _ if kinds.split(',').any(|kind| kind == "memory") => (mounted.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        // In a container the path may be the host's. Then only the root exists, which is the container's own control
        // group.
        let own = root.join(path.trim_start_matches('/'));
        let folders = own.ancestors().take_while(|folder| folder.starts_with(&root));
        folders.filter_map(|folder| fs::read_to_string(folder.join(file)).ok()?.trim().parse().ok()).min()
    });
    limits.min()
}

fn read(path: &'static str) -> Result<String, UsageError> {
    fs::read_to_string(path).map_err(|source| UsageError::Unreadable { path, source })
}

/// Extracts user and system time from `/proc/self/stat`. The second field, the process name, may contain spaces and
/// brackets, so fields are counted from its last bracket.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let (_, fields) = stat.rsplit_once(')')?;
    // The line's fields 14 and 15; the rest begins with field 3.
    let mut fields = fields.split_ascii_whitespace().skip(11);
    let user: u32 = fields.next()?.parse().ok()?;
    let system: u32 = fields.next()?.parse().ok()?;
    let ticks_per_second = u32::try_from(rustix::param::clock_ticks_per_second()).ok()?;
    Some((f64::from(user) + f64::from(system)) / f64::from(ticks_per_second))
}

/// Parses the number in a line such as `Name:   123 kB`.
fn kib_of(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_brackets_does_not_shift_the_fields() {
        let stat = "42 (a) b (c) S 1 2 3 4 5 6 7 8 9 10 200 100 0 0 20 0 9 0 0";
        let ticks = f64::from(u32::try_from(rustix::param::clock_ticks_per_second()).unwrap());
        assert_eq!(cpu_seconds(stat), Some(300.0 / ticks));
        assert_eq!(cpu_seconds("42 (cut"), None);
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "the test creates files")]
    fn the_limit_of_a_container_is_found_with_either_version_of_control_groups() {
        let mounted = tempfile::tempdir().unwrap();
        let limit = |groups: &str| smallest_limit_bytes(groups, mounted.path());
        let write = |folder: &str, file: &str, text: &str| {
            let folder = mounted.path().join(folder);
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(file), text).unwrap();
        };
        let first = "5:cpu,cpuacct:/docker/ab\n4:memory:/docker/ab\n1:name=systemd:/docker/ab\n0::/docker/ab\n";
        assert_eq!(limit(first), None);
        write("memory", "memory.limit_in_bytes", "2147483648\n");
        assert_eq!(limit(first), Some(2 << 30), "the mounted tree is the container's own group");
        write("memory/docker/ab", "memory.limit_in_bytes", "1073741824\n");
        assert_eq!(limit(first), Some(1 << 30));
        assert_eq!(limit("0::/service/node\n"), None);
        write("service/node", "memory.max", "max\n");
        write("service", "memory.max", "536870912\n");
        assert_eq!(limit("0::/service/node\n"), Some(512 << 20), "the limit of a parent group applies too");
    }

    #[test]
    fn this_process_uses_memory() {
        let usage = Usage::read().unwrap();
        assert!(usage.rss_bytes > 0 && usage.rss_peak_bytes >= usage.rss_bytes, "{usage:?}");
        assert!(memory_limit_bytes().unwrap() > usage.rss_bytes);
    }
}
