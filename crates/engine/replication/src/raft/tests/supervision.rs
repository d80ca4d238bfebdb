//! The cost of an idle replica, and the result of stopping one.

use std::time::Duration;

use highwater_storage::EntryKind;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::replica::Seen;
use super::rig::{KEY, Rig, batch};
use crate::raft::driver::End;
use crate::raft::elections::Elections;
use crate::raft::supervisor::{Leadership, Supervisor};

/// A node has thousands of idle Raft groups. With openraft's ticks, each would wake two tasks twenty times a second.
#[tokio::test]
async fn a_leader_without_peers_sleeps_until_it_has_work() {
    let rig = Rig::new();
    let (replica, _log) = rig.replica(Seen::default()).await.unwrap();
    replica.propose(EntryKind::Data, batch(1, 10, None)).await.unwrap();
    tokio::time::sleep(Duration::from_millis(200)).await;
    tokio::time::pause();
    // Shorter than the interval of the supervisor's probe. The clock jumps from timer to timer.
    let wakes = async || {
        let before = Handle::current().metrics().worker_park_count(0);
        tokio::time::sleep(Duration::from_secs(3)).await;
        Handle::current().metrics().worker_park_count(0) - before
    };
    let woken = wakes().await;
    assert!(woken < 10, "woken {woken} times in 3 s");
    tokio::time::resume();
    replica.propose(EntryKind::Data, batch(1, 10, None)).await.unwrap();
    replica.shutdown().await;
}

#[tokio::test]
async fn a_replica_that_was_asked_to_stop_has_not_failed() {
    let rig = Rig::new();
    let log = rig.log();
    for is_asked in [true, false] {
        let (failure, failed) = watch::channel(None);
        let leadership = watch::Sender::new(Leadership::default());
        let mut supervisor = Supervisor::new("test".to_owned(), leadership, failure, Elections::default().of(KEY));
        if is_asked {
            supervisor.retire();
        }
        supervisor.end(End::failed("its core has stopped"), &log);
        assert_eq!(failed.borrow().is_none(), is_asked);
    }
}
