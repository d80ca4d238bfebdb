//! Writes everything on a filesystem to its device with one call, where that proves something: on Linux.
#![cfg_attr(
    not(target_os = "linux"),
    allow(dead_code, reason = "elsewhere the answer is always that it cannot be done")
)]

use std::fs::File;
use std::io::{self, ErrorKind};

/// First Linux version whose `syncfs` reports every failure: those of written pages since 5.8, those of the
/// filesystem's own metadata only since this one. In older versions, success proves nothing.
const SYNCFS_REPORTS_SINCE: (u32, u32) = (5, 17);

/// The filesystems whose power `tests/faults/power_loss.rs` cuts (linux/magic.h). Others may treat `syncfs` as a hint, such
/// as most FUSE filesystems, never receive it, such as the filesystem below a container's overlay, or skip the sync of an
/// unchanged file that has to follow it, such as Btrfs.
const SYNCFS_IS_SOUND_ON: [i128; 2] = [EXT4, XFS];
pub(super) const EXT4: i128 = 0xEF53;
pub(super) const XFS: i128 = 0x5846_5342;

/// Syncs the filesystem of an open folder.
#[cfg(target_os = "linux")]
pub(super) fn of(folder: &File) -> io::Result<()> {
    if !is_sound(folder)? {
        return Err(ErrorKind::Unsupported.into());
    }
    rustix::io::retry_on_intr(|| rustix::fs::syncfs(folder))?;
    Ok(())
}

/// Returns whether the kernel and the filesystem of an open folder report every failed write.
#[cfg(target_os = "linux")]
pub(super) fn is_sound(folder: &File) -> io::Result<bool> {
    let kernel = rustix::system::uname();
    let kind = i128::from(rustix::fs::fstatfs(folder)?.f_type);
    Ok(syncfs_reports_errors(&kernel.release().to_string_lossy()) && SYNCFS_IS_SOUND_ON.contains(&kind))
}

/// Returns that the filesystem cannot be synced as a whole.
#[cfg(not(target_os = "linux"))]
pub(super) fn of(_folder: &File) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// Returns whether `syncfs` reports failed write-backs in this release of the kernel, such as `6.1.0-18-amd64`.
fn syncfs_reports_errors(release: &str) -> bool {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map_while(|number| number.parse::<u32>().ok());
    matches!((numbers.next(), numbers.next()), (Some(major), Some(minor)) if (major, minor) >= SYNCFS_REPORTS_SINCE)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::disk::Disk as _;
    use crate::disk::os::OsDisk;

    #[test]
    fn a_filesystem_is_synced_whole_only_where_that_proves_something() {
        for (release, reports) in [
            ("6.18.5", true),
            ("5.17.0-1-amd64", true),
            ("5.16.20", false),
            ("5.8.0", false),
            ("4.19", false),
            ("", false),
        ] {
            assert_eq!(syncfs_reports_errors(release), reports, "{release}");
        }
        let (fuse, overlay, nfs, btrfs) = (0x6573_5546, 0x794C_7630, 0x6969, 0x9123_683E);
        assert!([fuse, overlay, nfs, btrfs].iter().all(|kind| !SYNCFS_IS_SOUND_ON.contains(kind)));
        // A filesystem in memory accepts the call, but is not on the list.
        let refused = OsDisk::new().sync_filesystem(Path::new("/dev/shm")).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Unsupported);
    }
}
