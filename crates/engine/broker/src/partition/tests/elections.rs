//! Batches that arrive between the election of a leader and the commit of its first entry.

use std::pin::pin;

use highwater_storage::Flusher;

use super::*;

/// Starts a partition again, on a disk that syncs nothing after the votes of its election. The clock moves only while
/// all tasks wait.
async fn just_elected() -> Running {
    let Running { rig, partition, handle, .. } = Running::new().await;
    drop(handle);
    partition.shutdown().await;
    let disk = rig.disk.clone();
    drop(rig);
    tokio::time::pause();
    let rig = Rig::start(disk, false);
    let (log, flusher) = (rig.log(), Arc::clone(rig.data.flusher()));
    let (seen, last) = (log.clone(), log.state().last);
    tokio::spawn(sync_while(flusher, move || seen.state().last == last));
    let run = Running::open(rig, log).await;
    run.partition.replica.leadership().wait_for(|led| led.is_leader).await.unwrap();
    assert!(!run.handle.leadership().serves_writes);
    run
}

/// The tests have one thread, so nothing is appended between the check and the round.
async fn sync_while(flusher: Arc<Flusher>, holds: impl Fn() -> bool) {
    while holds() {
        flusher.run_round();
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn a_batch_waits_for_a_leader_that_was_just_elected() {
    let run = just_elected().await;
    let mut ticket = pin!(run.send(batch(1, 20, None), Acks::Quorum).await);
    // Every task that the batch wakes runs before a timer does.
    assert!(tokio::time::timeout(Duration::from_millis(1), &mut ticket).await.is_err(), "answered before the sync");
    let flusher = Arc::clone(run.rig.data.flusher());
    tokio::spawn(sync_while(flusher, || true));
    assert_eq!(base(&ticket.await.unwrap()), 0);
}

#[tokio::test]
async fn a_batch_does_not_wait_for_ever_for_a_leader_that_commits_nothing() {
    let run = just_elected().await;
    let answer = tokio::time::timeout(Duration::from_secs(30), run.append(batch(1, 20, None))).await;
    assert_eq!(answer.unwrap().unwrap_err(), AppendError::NotLeader { leader: None });
}
