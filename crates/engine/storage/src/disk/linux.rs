//! What only Linux tells about files, or does with them. Elsewhere the defaults of the disk's traits apply.
#![allow(clippy::disallowed_methods, reason = "this is a part of the operating system's disk")]

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::FallocateFlags;

use super::sync_filesystem::{EXT4, XFS};

/// Names the boot of the kernel, and the folder on its device: a copy of the folder has other pages.
pub(super) fn page_cache_id(dir: &Path) -> io::Result<String> {
    let (boot, folder) = (fs::read_to_string("/proc/sys/kernel/random/boot_id")?, fs::metadata(dir)?);
    Ok(format!("{} {} {}", boot.trim(), folder.dev(), folder.ino()))
}

pub(super) fn overwrites_in_place(file: &File) -> io::Result<bool> {
    Ok([EXT4, XFS].contains(&i128::from(rustix::fs::fstatfs(file)?.f_type)) && file.metadata()?.nlink() == 1)
}

pub(super) fn discard(file: &File, range: Range<u64>) -> io::Result<()> {
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    Ok(rustix::fs::fallocate(file, flags, range.start, range.end.saturating_sub(range.start))?)
}
