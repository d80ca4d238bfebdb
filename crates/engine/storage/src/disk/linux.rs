//! What only Linux tells about files, or does with them. Elsewhere the defaults of the disk's traits apply.
#![allow(clippy::disallowed_methods, reason = "this is a part of the operating system's disk")]

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{FallocateFlags, IFlags};

use super::BLOCK_BYTES;
use super::sync_filesystem::{self, EXT4, XFS};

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

/// Checks that direct writes are tested with this system, and faster on it (`docs/adr/017`).
pub(super) fn check_direct_writes(dir: &Path) -> io::Result<()> {
    let refuse = |reason: &str| Err(io::Error::other(reason));
    if !sync_filesystem::is_sound(&File::open(dir)?)? {
        return refuse("they need ext4 or XFS on Linux 5.17 or later");
    }
    if rustix::param::page_size() != BLOCK_BYTES {
        return refuse("they need memory pages of 4 KiB");
    }
    let huge_pages = fs::read_to_string("/sys/kernel/mm/transparent_hugepage/enabled");
    if !huge_pages.is_ok_and(|modes| !modes.contains("[never]")) {
        return refuse("they need transparent huge pages");
    }
    Ok(())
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
