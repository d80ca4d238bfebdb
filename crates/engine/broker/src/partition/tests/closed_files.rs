//! A partition whose log has closed its file, and cannot open it again.

use std::path::Path;

use highwater_storage::disk::Disk as _;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_that_cannot_be_opened_is_not_reported_as_a_full_disk() {
    let run = Running::new().await;
    run.append(batch(3, 20, None)).await.unwrap();
    // Moved before the file is closed, so that no other task of the partition can open it again.
    let (folder, away) = (run.rig.data.log_path(KEY), Path::new("/data/away"));
    run.rig.disk.rename(&folder, away).unwrap();
    let log = &run.handle.reader.log;
    while !log.is_at_rest() {
        log.maintain(run.rig.clock.now()).unwrap();
        tokio::task::yield_now().await;
    }

    let refused = run.append(batch(1, 20, None)).await.unwrap_err();
    assert_eq!(refused.code(), ErrorCode::Overloaded);
    assert!(refused.to_string().contains("the open file limit"), "{refused}");
    assert_eq!(run.handle.delete_below(offset(1)).await.unwrap_err().code(), ErrorCode::Overloaded);

    run.rig.disk.rename(away, &folder).unwrap();
    assert_eq!(base(&run.append(batch(1, 20, None)).await.unwrap()), 3);
}
