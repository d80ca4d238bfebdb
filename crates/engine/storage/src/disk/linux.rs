//! What only Linux tells about files, or does with them. Elsewhere the defaults of the disk's traits apply.
#![allow(clippy::disallowed_methods, reason = "this is a part of the operating system's disk")]

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{FallocateFlags, IFlags};

use super::sync_filesystem::{EXT4, XFS};

const BTRFS: i128 = 0x9123_683E;
/// More than another program writes between a reservation and its append.
const BTRFS_FULL_BELOW_BYTES: i128 = 64 << 20;
/// `FS_COMPR_FL` and `FS_NOCOMP_FL`, which only a file with copy-on-write can have.
const COMPRESSION_FLAGS: IFlags = IFlags::from_bits_retain(0x404);

/// Names the boot of the kernel, and the folder on its device: a copy of the folder has other pages.
pub(super) fn page_cache_id(dir: &Path) -> io::Result<String> {
    let (boot, folder) = (fs::read_to_string("/proc/sys/kernel/random/boot_id")?, fs::metadata(dir)?);
    Ok(format!("{} {} {}", boot.trim(), folder.dev(), folder.ino()))
}

pub(super) fn overwrites_in_place(file: &File) -> io::Result<bool> {
    Ok([EXT4, XFS].contains(&i128::from(rustix::fs::fstatfs(file)?.f_type)) && file.metadata()?.nlink() == 1)
}

/// Has Btrfs write an empty file in place from now on, like `chattr +C`. Otherwise only the first write to an allocated block
/// is sure of its space, and most appends begin in the block of the previous one.
pub(super) fn turn_off_copy_on_write(file: &File) -> io::Result<()> {
    if i128::from(rustix::fs::fstatfs(file)?.f_type) != BTRFS {
        return Ok(());
    }
    let inherited = rustix::fs::ioctl_getflags(file)?;
    let flags = inherited.difference(COMPRESSION_FLAGS);
    // Btrfs refuses to exchange them in one step.
    if flags != inherited {
        rustix::fs::ioctl_setflags(file, flags)?;
    }
    Ok(rustix::fs::ioctl_setflags(file, flags | IFlags::NOCOW)?)
}

pub(super) fn is_on_full_btrfs(file: &File) -> io::Result<bool> {
    let found = rustix::fs::fstatfs(file)?;
    let free_bytes = i128::from(found.f_bavail) * i128::from(found.f_bsize);
    Ok(i128::from(found.f_type) == BTRFS && free_bytes < BTRFS_FULL_BELOW_BYTES)
}

pub(super) fn discard(file: &File, range: Range<u64>) -> io::Result<()> {
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    Ok(rustix::fs::fallocate(file, flags, range.start, range.end.saturating_sub(range.start))?)
}
