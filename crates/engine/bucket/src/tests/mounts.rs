//! Tests of a directory whose mount goes and comes back. Renames play the mount.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::*;

struct Mount {
    folder: tempfile::TempDir,
    bucket: Bucket,
}

impl Mount {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("hidden")).unwrap();
        Self { bucket: owned(in_directory(&folder.path().join("visible"))).await, folder }
    }

    fn hidden(&self) -> PathBuf {
        self.folder.path().join("hidden")
    }

    /// Removes the mount or brings it back, in one step.
    fn toggle(&self) {
        renameat_with(CWD, self.folder.path().join("visible"), CWD, self.hidden(), RenameFlags::EXCHANGE).unwrap();
    }

    #[track_caller]
    fn assert_mount_point_is_empty(&self) {
        assert_eq!(std::fs::read_dir(self.hidden()).unwrap().count(), 0);
    }
}

#[tokio::test]
async fn a_bare_mount_point_is_not_taken_for_the_bucket_while_the_last_check_still_holds() {
    let mount = Mount::new().await;
    let bucket = &mount.bucket;
    bucket.put("t/a", parts("kept")).await.unwrap();
    mount.toggle();
    for change in [bucket.put("t/b", parts("b")), bucket.delete("t/a"), bucket.delete_all("t")] {
        says(change.await, "cluster");
    }
    for list in [bucket.list("t"), bucket.directories("")] {
        says(list.await, "check that the directory is mounted");
    }
    assert!(!bucket.get("t/a").await.unwrap_err().is_missing(), "the operator would be told to give up the records");
    mount.toggle();
    mount.assert_mount_point_is_empty();
    assert_eq!(bucket.list("t").await.unwrap(), ["t/a"]);
    bucket.put("t/b", parts("b")).await.unwrap();
}

#[tokio::test]
async fn every_upload_that_succeeds_is_in_the_bucket_although_the_mount_comes_and_goes_within_it() {
    let (mount, is_over) = (Arc::new(Mount::new().await), Arc::new(AtomicBool::new(false)));
    let flapping = std::thread::spawn({
        let (mount, is_over) = (mount.clone(), is_over.clone());
        move || {
            while !is_over.load(Ordering::Relaxed) {
                for _ in 0..2 {
                    mount.toggle();
                    std::thread::park_timeout(Duration::from_micros(300));
                }
            }
        }
    });
    let (mut stored, mut refused) = (Vec::new(), 0);
    while stored.len() < 20 || refused < 20 {
        let key = format!("t/{}", stored.len() + refused);
        match mount.bucket.put(&key, parts("a")).await {
            Ok(()) => stored.push(key),
            Err(_) => refused += 1,
        }
    }
    is_over.store(true, Ordering::Relaxed);
    flapping.join().unwrap();
    mount.assert_mount_point_is_empty();
    let found = mount.bucket.list("t").await.unwrap();
    assert!(stored.iter().all(|key| found.contains(key)), "{stored:?} {found:?}");
}

#[tokio::test]
async fn objects_can_be_read_without_the_claim() {
    let mount = Mount::new().await;
    mount.bucket.put("t/a", parts("kept")).await.unwrap();
    std::fs::remove_dir_all(mount.folder.path().join("visible/owners")).unwrap();
    assert_eq!(mount.bucket.get("t/a").await.unwrap(), "kept");
    assert_eq!(mount.bucket.unidentified().list("").await.unwrap(), ["t/a"]);
}
