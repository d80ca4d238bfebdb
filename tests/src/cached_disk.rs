//! A real filesystem on a device with a volatile write cache, whose power a test can cut. Only root can make one.
//!
//! ```text
//!   data ─► loop device ─► file in `cache` (XFS) ─► loop device ─► file in memory
//! ```
//!
//! The page cache of `cache` is the volatile cache: a flush of the upper device syncs its file. The power fails when `cache`
//! is shut down without a sync. Everything is mounted in a namespace of its own, so that no other process holds a mount, and
//! nothing is left if the test is killed.

use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The longest wait for a loop device to release its file.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(60);
const MOUNT_CACHE: &str = "mount -o loop,nouuid platter cache";
const MOUNT_DATA: &str = "mount -o loop cache/disk data";

/// The filesystem, mounted while this value exists.
#[derive(Debug)]
pub struct CachedDisk {
    /// The process that owns the namespace. It ends with its standard input.
    owner: Child,
    top: tempfile::TempDir,
}

impl CachedDisk {
    /// Makes and mounts a filesystem of this type, `ext4`, `xfs` or `btrfs`.
    ///
    /// # Errors
    /// If this user or this machine cannot do that.
    pub fn new(filesystem: &str) -> Result<Self, String> {
        let top = tempfile::tempdir().map_err(|error| error.to_string())?;
        let mut owner = Command::new("unshare");
        owner.args(["--mount", "sh", "-c", "echo ready && exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut disk = Self { owner: owner.spawn().map_err(|error| format!("unshare: {error}"))?, top };
        let mut lines = disk.owner.stdout.take().into_iter().flat_map(|pipe| BufReader::new(pipe).lines());
        lines.next().ok_or("this user cannot create a mount namespace")?.map_err(|error| error.to_string())?;
        disk.run("mount -t tmpfs -o size=3g tmpfs \"$PWD\"")?;
        disk.run("command -v xfs_io && mkdir cache data && truncate -s 3G platter && mkfs.xfs -q platter")?;
        disk.run(&format!("{MOUNT_CACHE} && truncate -s 2G cache/disk && mkfs.{filesystem} -q cache/disk"))?;
        disk.run(&format!("{MOUNT_DATA} && sync -f data cache"))?;
        Ok(disk)
    }

    /// Returns the path by which processes outside the namespace reach the filesystem.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        format!("/proc/{}/root{}/data", self.owner.id(), self.top.path().display()).into()
    }

    /// Returns how often the device has flushed its cache.
    ///
    /// # Panics
    /// If the kernel does not tell.
    #[must_use]
    pub fn flushes(&self) -> u64 {
        let device = std::fs::metadata(self.path()).expect("the filesystem is mounted").dev();
        let file = format!("/sys/dev/block/{}:{}/stat", rustix::fs::major(device), rustix::fs::minor(device));
        let counters = std::fs::read_to_string(file).expect("the counters of the device");
        counters.split_whitespace().nth(15).and_then(|count| count.parse().ok()).expect("the count of flushes")
    }

    /// Returns whether this kernel's `syncfs` flushes the cache of the device even if nothing has changed.
    ///
    /// # Panics
    /// If the filesystem cannot be synced.
    #[must_use]
    pub fn is_flushed_by_every_syncfs(&self) -> bool {
        // The first calls still write the journal of the new filesystem.
        (0..20).all(|_| {
            let before = self.flushes();
            self.run("sync -f data").expect("the filesystem is synced");
            self.flushes() > before
        })
    }

    /// Takes all free space, as another program might. Most of it is only allocated, which costs no memory.
    ///
    /// # Panics
    /// If the commands cannot be run.
    pub fn fill(&self) {
        let allocate = "while fallocate -o $(stat -c %s data/other) -l $step data/other; do :; done";
        let write = "! dd if=/dev/zero bs=4k >> data/rest";
        let script = format!("touch data/other && for step in 128M 4M; do {allocate}; done && {write}");
        self.run(&script).expect("the filesystem is filled");
    }

    /// Takes a snapshot of Btrfs, which then shares all blocks.
    ///
    /// # Panics
    /// On another filesystem.
    pub fn take_snapshot(&self) {
        self.run("btrfs subvolume snapshot -r data data/snapshot").expect("the snapshot is taken");
    }

    /// Gives back the space that [`CachedDisk::fill`] has taken.
    ///
    /// # Panics
    /// If it was not filled.
    pub fn make_room(&self) {
        self.run("rm data/other data/rest && sync -f data").expect("the space is freed");
    }

    /// Cuts the power: what the device has not flushed is lost, and every later request fails.
    ///
    /// # Panics
    /// If the filesystem below cannot be shut down.
    pub fn cut_power(&self) {
        self.run("xfs_io -x -c shutdown cache").expect("the power is cut");
    }

    /// Mounts the filesystem again after a cut. All its files have to be closed.
    ///
    /// # Panics
    /// If it stays in use, or cannot be mounted.
    pub fn power_on(&self) {
        let deadline = Instant::now() + UNMOUNT_TIMEOUT;
        for mount in ["data", "cache"] {
            while let Err(error) = self.run(&format!("umount {mount}")) {
                assert!(Instant::now() < deadline, "{error}");
            }
        }
        self.run(&format!("{MOUNT_CACHE} && {MOUNT_DATA}")).expect("the filesystem recovers");
    }

    fn run(&self, script: &str) -> Result<(), String> {
        let mut command = Command::new("nsenter");
        command.args(["--mount", "--target", &self.owner.id().to_string(), "sh", "-c"]);
        let output = command.arg(format!("cd \"$0\" && {script}")).arg(self.top.path()).output();
        match output.map_err(|error| format!("nsenter: {error}"))? {
            output if output.status.success() => Ok(()),
            output => Err(format!("'{script}' failed: {}", String::from_utf8_lossy(&output.stderr).trim())),
        }
    }
}

impl Drop for CachedDisk {
    fn drop(&mut self) {
        // The loop devices would keep the filesystems below them alive.
        let _ = self.run("umount -l data; umount -l cache");
        let _ = self.owner.kill();
        let _ = self.owner.wait();
    }
}
