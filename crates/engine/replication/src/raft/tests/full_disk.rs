//! Writes that openraft demands of a replica while its disk is full, and the reserve is gone.

use std::time::Duration;

use highwater_storage::testing::{NOW, entry};
use highwater_storage::{EntryKind, Log};
use highwater_types::EntryId;
use openraft::storage::RaftLogStorage;
use tokio_util::sync::CancellationToken;

use super::replica::append;
use super::rig::Rig;
use crate::raft::types::log_id;

fn log_on_a_full_disk(rig: &Rig) -> Log {
    let log = rig.log();
    log.append(&[0, 1, 2].map(|index| entry(1, index, EntryKind::Blank, "")), NOW, None).unwrap();
    rig.data.flusher().flush().unwrap();
    rig.disk.fill();
    log.write_checkpoint(b"takes the reserve").unwrap();
    rig.disk.fill();
    log
}

#[tokio::test]
async fn a_truncation_waits_for_space_or_the_end_of_the_replica() {
    for gets_space in [true, false] {
        let (rig, stop, kept) = (Rig::new(), CancellationToken::new(), EntryId::new(1, 0));
        let log = log_on_a_full_disk(&rig);
        let (mut store, calls) = (rig.store(&log).stopped_by(stop.clone()), rig.disk.operations());
        let truncation = tokio::spawn(async move { store.truncate_after(Some(log_id(kept))).await });
        // An attempt makes four calls to the disk.
        while rig.disk.operations() < calls + 12 {
            assert!(!truncation.is_finished(), "it has to try again");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        if gets_space {
            rig.disk.set_capacity(None)
        } else {
            stop.cancel()
        }
        assert_eq!(truncation.await.unwrap().is_ok(), gets_space);
        assert_eq!(log.state().last == Some(kept), gets_space);
    }
}

#[tokio::test]
async fn the_append_after_a_truncation_waits_for_space() {
    let rig = Rig::new();
    let log = log_on_a_full_disk(&rig);
    let (mut store, new) = (rig.store(&log), EntryId::new(2, 1));
    rig.disk.set_capacity(None);
    log.reserve(100).unwrap();
    store.truncate_after(Some(log_id(EntryId::new(1, 0)))).await.unwrap();
    rig.disk.set_capacity(Some(0));
    let mut appended = Box::pin(append(&mut store, [openraft::entry::RaftEntry::new_blank(log_id(new))]));
    assert!(futures_util::FutureExt::now_or_never(&mut appended).is_none());
    assert_ne!(log.state().last, Some(new));
    rig.disk.set_capacity(None);
    appended.await;
    assert_eq!(log.state().last, Some(new));
}
