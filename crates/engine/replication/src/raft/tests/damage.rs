//! Logs that are damaged on a minority of the nodes: damaged data is never served, nothing is lost, and no leader is
//! elected that lacks acknowledged entries.

use std::io::IoSlice;
use std::path::Path;
use std::time::Duration;

use highwater_storage::disk::Disk;
use highwater_storage::{EntryKind, RetentionPolicy, inspect};
use highwater_types::NodeId;
use tokio::time::timeout;

use super::cluster::{Cluster, Member, TIMEOUT, write};
use super::replica::Seen;
use super::rig::{KEY, Rig, batch};

/// Flips a bit in the log's file `name`, or in each of its segments.
fn damage(rig: &Rig, name: Option<&str>) {
    let folder = rig.data.log_path(KEY);
    if let Some(name) = name {
        return rig.disk.flip_bit(&folder.join(name), 30, 3).unwrap();
    }
    let mut flipped = 0;
    for entry in rig.disk.list(&folder).unwrap() {
        if entry.name.ends_with(".segment") && rig.disk.flip_bit(&folder.join(&entry.name), 200, 3).is_ok() {
            flipped += 1;
        }
    }
    assert!(flipped > 0);
}

/// Overwrites the last `bytes` bytes of the last used segment with zeros. To a scan this is a torn append.
fn wipe_end(rig: &Rig, bytes: usize) {
    let folder = rig.data.log_path(KEY);
    let names = rig.disk.list(&folder).unwrap().into_iter().map(|entry| entry.name);
    let used = names.filter(|name| name.ends_with(".segment")).filter_map(|name| {
        let file = rig.disk.open(&folder.join(&name)).unwrap();
        let mut content = vec![0; usize::try_from(file.size().unwrap()).unwrap()];
        file.read_at(0, &mut content).unwrap();
        let end = content.iter().rposition(|byte| *byte != 0)? + 1;
        Some((name, file, end))
    });
    let (_, file, end) = used.max_by(|one, other| one.0.cmp(&other.0)).unwrap();
    file.write_at((end - bytes) as u64, &mut [IoSlice::new(&vec![0; bytes])]).unwrap();
    file.sync_data().unwrap();
}

async fn until(what: &str, is_so: impl Fn() -> bool) {
    let reached = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, reached).await.expect(what);
}

async fn until_recovered(member: &Member) {
    until("it catches up", || !member.replica.is_recovering() && !member.rig.data.is_recovering(KEY)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_log_begins_anew_and_is_filled_by_the_others() {
    for file in [None, Some("manifest"), Some("checkpoint")] {
        let mut cluster = Cluster::start().await;
        let leader = cluster.leader(&[]).await.node;
        let end = write(cluster.member(leader), 30).await;
        let broken = cluster.nodes().into_iter().find(|node| *node != leader).unwrap();
        cluster.until_committed(end, cluster.nodes()).await;
        cluster.member(broken).replica.maintain().await.unwrap();
        let rig = cluster.stop(broken, true).await;
        damage(&rig, file);
        cluster.restart(rig, broken).await;
        let back = cluster.member(broken);
        let kept = back.rig.disk.list(Path::new("/data/quarantine")).unwrap();
        assert_eq!(kept.len(), 1, "{file:?}: what was damaged is kept");
        cluster.until_committed(end, [broken]).await;
        until_recovered(back).await;
        assert_eq!(back.seen.entries(), cluster.member(leader).seen.entries(), "{file:?}");
        let end = write(cluster.leader(&[]).await, 5).await;
        cluster.until_committed(end, cluster.nodes()).await;
        cluster.shutdown().await;
    }
}

/// Nothing readable behind the damage proves that it was durable, but the checkpoint does (`docs/adr/052`).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_end_that_is_gone_is_damage_once_a_checkpoint_stands_for_it() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader(&[]).await.node;
    let end = write(cluster.member(leader), 20).await;
    cluster.until_committed(end, cluster.nodes()).await;
    let broken = cluster.nodes().into_iter().find(|node| *node != leader).unwrap();
    cluster.member(broken).replica.maintain().await.unwrap();
    let rig = cluster.stop(broken, true).await;
    wipe_end(&rig, 100);
    cluster.restart(rig, broken).await;
    let kept = cluster.member(broken).rig.disk.list(Path::new("/data/quarantine")).unwrap();
    assert_eq!(kept.len(), 1, "it is not taken for a torn append");
    cluster.until_committed(end, [broken]).await;
    until_recovered(cluster.member(broken)).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_that_is_gone_is_a_damaged_one() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader(&[]).await.node;
    let end = write(cluster.member(leader), 10).await;
    cluster.until_committed(end, cluster.nodes()).await;
    let broken = cluster.nodes().into_iter().find(|node| *node != leader).unwrap();
    let rig = cluster.stop(broken, false).await;
    rig.disk.remove_dir_all(&rig.data.log_path(KEY)).unwrap();
    cluster.restart(rig, broken).await;
    assert!(cluster.member(broken).replica.is_recovering());
    cluster.until_committed(end, [broken]).await;
    until_recovered(cluster.member(broken)).await;
    cluster.shutdown().await;
}

/// One node has everything and is down, one lacks the end, one lost it: the two that are up must not elect a leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovering_replica_elects_nobody_who_lacks_what_it_lost() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader(&[]).await.node;
    let (broken, behind) = {
        let others: Vec<_> = cluster.nodes().into_iter().filter(|node| *node != leader).collect();
        (others[0], others[1])
    };
    let end = write(cluster.member(leader), 5).await;
    cluster.until_committed(end, cluster.nodes()).await;
    for other in [leader, broken] {
        cluster.network.cut(&cluster.member(behind).address, &cluster.member(other).address);
    }
    let end = end.max(write(cluster.member(leader), 20).await);
    cluster.until_committed(end, [broken]).await;
    let whole = cluster.stop(leader, false).await;
    let rig = cluster.stop(broken, true).await;
    damage(&rig, None);
    cluster.network.heal_all();
    cluster.restart(rig, broken).await;
    let elected = timeout(Duration::from_secs(4), cluster.leader(&[])).await;
    assert!(elected.is_err(), "a leader without acknowledged records");
    assert!(cluster.member(broken).replica.is_recovering());
    cluster.restart(whole, leader).await;
    let new = cluster.leader(&[]).await;
    assert_eq!(new.node, leader, "only it has everything");
    assert!(new.replica.read_barrier().await.unwrap().get() >= end);
    cluster.until_committed(end, cluster.nodes()).await;
    until_recovered(cluster.member(broken)).await;
    cluster.shutdown().await;
}

/// Opening a log does not read its sealed segments. The first reader may be the start of the Raft group, which searches
/// for the beginnings of its terms.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_that_the_start_of_a_group_meets_is_marked_and_the_log_can_be_set_aside_at_once() {
    let mut rig = Rig::new();
    rig.options.segment_bytes_max = 64 << 10;
    rig.options.index_interval_bytes = 1 << 20;
    // Each start begins a new term.
    for _ in 0..4 {
        let (replica, log) = rig.replica(Seen::default()).await.unwrap();
        for _ in 0..12 {
            replica.propose(EntryKind::Data, batch(1, 10_000, None)).await.unwrap();
        }
        replica.maintain().await.unwrap();
        replica.shutdown().await;
        drop((replica, log));
        rig = rig.restart();
    }
    let folder = rig.data.log_path(KEY);
    let names = rig.disk.list(&folder).unwrap().into_iter().map(|entry| entry.name);
    let mut sealed: Vec<String> = names.filter(|name| name.ends_with(".segment")).collect();
    sealed.sort();
    sealed.truncate(sealed.len() - 2);
    sealed.remove(0);
    assert!(sealed.len() >= 3, "{sealed:?}");
    // Only damage where the term changes hides the term, so each batch is hit.
    for name in &sealed {
        let path = folder.join(name);
        for position in (200..rig.disk.open(&path).unwrap().size().unwrap()).step_by(5_000) {
            rig.disk.flip_bit(&path, position, 3).unwrap();
        }
    }
    let refused = rig.replica(Seen::default()).await.expect_err("it is damaged").to_string();
    assert!(sealed.iter().any(|name| refused.contains(name)), "{refused}");
    assert!(rig.data.is_marked_damaged(KEY), "{refused}");
    let (_log, _) = crate::raft::open_log(&rig.data, KEY, &rig.options, "test", true, &|| false).unwrap();
    assert!(rig.data.is_recovering(KEY));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_replica_is_never_set_aside() {
    let rig = Rig::new();
    let (replica, log) = rig.replica(Seen::default()).await.unwrap();
    replica.propose(EntryKind::Data, batch(3, 200, None)).await.unwrap();
    replica.shutdown().await;
    drop((replica, log));
    let rig = rig.restart();
    damage(&rig, Some("manifest"));
    let refused = crate::raft::open_log(&rig.data, KEY, &rig.options, "test", false, &|| false).unwrap_err();
    assert!(refused.is_damage(), "{refused}");
    assert!(refused.to_string().contains("manifest"), "{refused}");
    assert!(!rig.data.is_recovering(KEY));
}

/// Seals the active segment, and flips a bit of an entry.
fn flip_sealed_entry(member: &Member, index: u64) {
    member.log.seal().unwrap();
    let disk = &member.rig.disk;
    let found =
        inspect::log_files(disk, &member.rig.data.log_path(KEY)).unwrap().segments.into_iter().find_map(|file| {
            let mut frames = inspect::segment(disk, &file.path).unwrap().map(Result::unwrap);
            Some((frames.find(|frame| frame.header.unwrap().id.index.get() == index)?.position, file.path))
        });
    let (position, path) = found.unwrap();
    disk.flip_bit(&path, position + 50, 0).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newcomer_waits_at_damage_without_a_vote_until_the_entry_is_deleted() {
    let cluster = Cluster::start_with_spare(1).await;
    let (leader, newcomer) = (cluster.leader(&[]).await, NodeId::new(4));
    let end = write(leader, 40).await;
    cluster.until_committed(end, (1..=3).map(NodeId::new)).await;
    flip_sealed_entry(leader, 5);

    let voters = [leader.node, newcomer].into();
    let refusal = leader.replica.change_members(&voters).await.unwrap_err().to_string();
    assert!(refusal.contains("has not caught up yet (it has entry 4,"), "{refusal}");
    let end = write(leader, 5).await;
    assert!(!leader.rig.data.is_marked_damaged(KEY));

    leader.replica.maintain().await.unwrap();
    let (policy, committed) =
        (RetentionPolicy { age_ms_max: None, bytes_max: Some(8_192) }, *leader.replica.committed().borrow());
    let boundary = leader.log.retention_boundary(&policy, leader.rig.clock.now(), committed).unwrap();
    leader.replica.trim(boundary).await.unwrap();
    leader.replica.change_members(&voters).await.unwrap();
    cluster.until_committed(end, [newcomer]).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_gives_up_its_log_for_a_damaged_entry_that_it_cannot_commit() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader(&[]).await;
    write(leader, 1).await;
    let others: Vec<_> = cluster.members.iter().filter(|member| member.node != leader.node).collect();
    others.iter().for_each(|other| cluster.network.cut(&leader.address, &other.address));
    cluster.network.cut(&others[0].address, &others[1].address);
    let proposals = (0..20).map(|_| leader.replica.propose(EntryKind::Data, batch(2, 250, None)));
    tokio::select! {
        () = until("they are in its log", || leader.log.state().log_end.get() == 42) => {}
        outcomes = futures_util::future::join_all(proposals) => panic!("{outcomes:?}"),
    }
    flip_sealed_entry(leader, 5);
    let (leader, behind, away) = (leader.node, others[0].node, others[1].node);
    cluster.stop(away, true).await;
    // The entries that are on their way must not arrive.
    let rig = cluster.stop(behind, false).await;
    cluster.network.heal_all();
    cluster.restart(rig, behind).await;
    until("it gives up", || cluster.member(leader).rig.data.is_marked_damaged(KEY)).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_change_of_members_and_no_restart_leaves_only_a_replica_that_waits_at_damage() {
    let mut cluster = Cluster::start().await;
    let leader = cluster.leader(&[]).await.node;
    let others: Vec<_> = cluster.nodes().into_iter().filter(|node| *node != leader).collect();
    cluster.until_committed(write(cluster.member(leader), 1).await, cluster.nodes()).await;
    let behind = cluster.stop(others[0], false).await;
    write(cluster.member(leader), 20).await;
    flip_sealed_entry(cluster.member(leader), 10);
    cluster.restart(behind, others[0]).await;
    let refusal = cluster.member(leader).replica.change_members(&[others[0]].into()).await.unwrap_err().to_string();
    assert!(refusal.contains("has not caught up yet"), "{refusal}");
    write(cluster.member(leader), 1).await;

    cluster.stop(others[1], false).await;
    let damaged = cluster.stop(leader, false).await;
    cluster.restart(damaged, leader).await;
    let Member { replica, rig, .. } = cluster.member(leader);
    until("it leads", || replica.current_leadership().is_leader).await;
    // Together these take longer than a leader waits for an entry that is not committed.
    for _ in 0..2 {
        timeout(TIMEOUT, replica.read_barrier()).await.expect("the barrier ends").unwrap_err();
    }
    assert!(!rig.data.is_marked_damaged(KEY));
    cluster.shutdown().await;
}
