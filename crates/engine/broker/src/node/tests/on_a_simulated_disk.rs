//! Tests of a node on the simulated disk: power cuts at any moment, and a disk that fills up.

use highwater_storage::disk::sim::{CrashMode, SimDisk};

use super::*;

const MIB: u64 = 1 << 20;

pub(super) fn sim_options(disk: &SimDisk) -> NodeOptions {
    let mut options = NodeOptions::new("/data", "127.0.0.1:7400");
    options.disk = Arc::new(disk.clone());
    options.free_bytes_min = Some(0);
    options.shutdown_grace = Duration::from_secs(2);
    options
}

/// Runs a first start, creates a topic, and writes a few records, as far as the disk allows. Returns what was
/// confirmed.
async fn first_day(disk: &SimDisk) -> Confirmed {
    let mut confirmed = Confirmed::default();
    let Ok(node) = Node::start(sim_options(disk)).await else { return confirmed };
    confirmed.identity = Some(node.identity());
    if node.controller().create_topic(topic("orders", 1)).await.is_ok() {
        confirmed.has_topic = true;
        let orders = node.router().topic(&name("orders")).unwrap();
        node.router().wait_until_open(orders.id, Duration::from_millis(500)).await;
        while confirmed.records < 5 && node.router().partition(&name("orders"), PartitionId::new(0)).is_ok() {
            match append(&node, "orders", b"record").await {
                Ok(_) => confirmed.records += 1,
                Err(_) => break,
            }
        }
    }
    confirmed.producer_id = node.controller().allocate_producer_id().await.ok().map(|(id, _)| id.get());
    // As after a kill; an orderly shutdown would wait for a disk that is gone.
    drop(node);
    confirmed
}

#[derive(Debug, Default)]
struct Confirmed {
    identity: Option<Identity>,
    has_topic: bool,
    records: u64,
    producer_id: Option<i64>,
}

/// Starts again after the power cut. Nothing that was confirmed may be missing, and the node must serve.
async fn second_day(disk: &SimDisk, confirmed: &Confirmed) {
    let node = Node::start(sim_options(disk)).await.unwrap();
    if let Some(identity) = confirmed.identity {
        assert_eq!(node.identity(), identity);
    }
    if node.router().topic(&name("orders")).is_err() {
        assert!(!confirmed.has_topic, "a confirmed topic is gone");
        create(&node, topic("orders", 1)).await;
    }
    let offset = append(&node, "orders", b"again").await.unwrap().get();
    assert!(offset >= confirmed.records, "{} records were confirmed, {offset} are there", confirmed.records);
    assert_eq!(read(&node, "orders", offset).await, ["again"]);
    let (id, _) = node.controller().allocate_producer_id().await.unwrap();
    assert!(confirmed.producer_id.is_none_or(|earlier| earlier < id.get()), "{id} was handed out before");
    node.shutdown().await.unwrap();
}

#[test]
fn power_may_go_at_any_moment_of_the_first_day() {
    let whole = SimDisk::new(1);
    runtime().block_on(first_day(&whole));
    let operations = whole.operations();
    assert!(operations > 40, "only {operations} calls to the disk");
    for at in 1..=operations {
        let disk = SimDisk::new(at);
        let mode = if at % 2 == 0 { CrashMode::LosePending } else { CrashMode::KeepSome };
        disk.crash_at(at, mode);
        let confirmed = runtime().block_on(first_day(&disk));
        let disk = disk.reboot();
        // Printed when the test fails.
        eprintln!("power cut at call {at} of {operations}: {confirmed:?}");
        runtime().block_on(second_day(&disk, &confirmed));
    }
}

#[test]
fn a_full_disk_refuses_records_and_takes_them_again_once_there_is_room() {
    let disk = SimDisk::new(7);
    disk.set_capacity(Some(256 * MIB));
    runtime().block_on(async {
        let mut options = sim_options(&disk);
        options.free_bytes_min = Some(64 * MIB);
        let node = Node::start(options).await.unwrap();
        create(&node, topic("orders", 1)).await;
        create(&node, topic("other", 1)).await;
        let gate = node.router().disk_gate();
        let mut taken = 0;
        let refusal = loop {
            match append(&node, "orders", &[7; 900_000]).await {
                Ok(_) => taken += 1,
                Err(refusal) => break refusal,
            }
            assert!(taken < 400, "the gate never closed");
        };
        assert!(matches!(refusal, AppendError::NoRoom(crate::disk_gate::NoRoom::BelowFloor(_))), "{refusal}");
        // Reads and deletes continue, and a delete makes room.
        assert_eq!(read(&node, "orders", 0).await[0].len(), 900_000);
        node.controller().delete_topic(name("orders")).await.unwrap();
        let opened = async {
            while gate.check().is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), opened).await.expect("the gate opens again");
        append(&node, "other", b"room again").await.unwrap();
        node.shutdown().await.unwrap();
    });
}

#[test]
fn new_partitions_leave_the_reserve_to_a_start_on_a_full_disk() {
    let disk = SimDisk::new(9);
    runtime().block_on(async {
        let node = Node::start(sim_options(&disk)).await.unwrap();
        let old = node.controller().create_topic(topic("old", 1)).await.unwrap();
        node.router().wait_until_open(old.id, Duration::from_secs(20)).await;
        disk.fill();
        node.controller().create_topic(topic("new", 100)).await.unwrap();
        node.shutdown().await.unwrap();
    });
    let disk = disk.reboot();
    runtime().block_on(async {
        let node = Node::start(sim_options(&disk)).await.unwrap();
        assert_eq!(node.data.logs().unwrap().len(), 2, "those of the metadata and the old topic");
        node.router().open_partitions()[0].1.replica().wait_until_serving().await.unwrap();
        node.shutdown().await.unwrap();
    });
}

#[test]
fn a_partition_that_found_no_room_is_opened_once_there_is_some() {
    let disk = SimDisk::new(8);
    runtime().block_on(async {
        let node = Node::start(sim_options(&disk)).await.unwrap();
        let space = node.data.space().unwrap();
        disk.set_capacity(Some(space.total_bytes - space.free_bytes + 4_096));
        let orders = node.controller().create_topic(topic("orders", 1)).await.unwrap();
        node.router().wait_until_open(orders.id, Duration::from_millis(500)).await;
        let not_open = node.router().partition(&name("orders"), PartitionId::new(0)).unwrap_err();
        assert!(not_open.is_retryable(), "{not_open}");
        disk.set_capacity(None);
        node.router().wait_until_open(orders.id, Duration::from_secs(20)).await;
        assert_eq!(append(&node, "orders", b"first").await.unwrap().get(), 0);
        node.shutdown().await.unwrap();
    });
}

#[test]
fn many_busy_partitions_share_their_checkpoints_until_they_are_few() {
    let disk = SimDisk::new(3);
    let partitions = |node: &Node| node.router().open_partitions().into_iter().map(|(_, partition)| partition);
    runtime().block_on(async {
        let options = NodeOptions { maintenance_pause: Duration::from_secs(3600), ..sim_options(&disk) };
        let node = Node::start(options).await.unwrap();
        create(&node, topic("orders", 300)).await;
        let ahead = || {
            let replicas = partitions(&node).map(|partition| partition.replica().clone());
            replicas.filter(Replica::is_ahead_of_checkpoint).collect::<Vec<_>>()
        };
        // The second write is the last shared one, for the partitions that have relied on it.
        for (busy, is_awaited, left) in [(300, false, 0), (5, true, 0), (5, false, 5)] {
            for partition in partitions(&node).take(busy) {
                let permit = ByteBudget::new(1).acquire(1).await.unwrap();
                partition.append(batch(b"x"), Acks::Quorum, permit).await.unwrap().await.unwrap();
            }
            let has_applied = async {
                while ahead().len() < busy {
                    tokio::task::yield_now().await;
                }
            };
            tokio::time::timeout(Duration::from_secs(60), has_applied).await.unwrap();
            assert!(ahead().iter().all(|replica| replica.awaits_shared_checkpoint() == is_awaited));
            let mut writing = node.network.share_checkpoints(ahead(), Arc::clone(node.data.flusher()));
            if futures_util::FutureExt::now_or_never(&mut writing).is_none() {
                assert!(!ahead().iter().any(Replica::awaits_shared_checkpoint), "the first write may fail");
                writing.await;
            }
            assert_eq!(ahead().len(), left);
        }
        disk.crash(CrashMode::LosePending);
    });
    runtime().block_on(async {
        let node = Node::start(sim_options(&disk.reboot())).await.unwrap();
        assert_eq!(partitions(&node).map(|partition| partition.watermarks().log_end.get()).sum::<u64>(), 310);
        assert_eq!(read(&node, "orders", 0).await, ["x"; 3]);
    });
}

#[test]
fn a_new_partition_without_other_replicas_costs_few_disk_operations() {
    let disk = SimDisk::new(4);
    runtime().block_on(async {
        let options = NodeOptions { maintenance_pause: Duration::from_secs(3600), ..sim_options(&disk) };
        let node = Node::start(options).await.unwrap();
        let before = disk.operations();
        create(&node, topic("orders", 100)).await;
        // Its files take nine, and its election up to six if it shares no round. A log that is created alone takes twenty.
        let each = (disk.operations() - before) / 100;
        assert!(each <= 15, "{each} operations for each partition");
    });
}
