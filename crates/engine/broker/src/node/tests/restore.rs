//! Tests of restores from a bucket: of deleted topics and lost clusters; and of a node's starts and stops with a bucket.

use highwater_bucket::object_store::limit::LimitStore;
use highwater_bucket::object_store::memory::InMemory;
use highwater_bucket::object_store::{GetResult, ObjectStoreExt};
use highwater_bucket::{Bucket, BucketOptions};
use highwater_groups::queue::{Command, GroupId, Outcome, QueueConfig, TenantChange, TenantLimits, WorkerId};
use highwater_storage::disk::sim::SimDisk;
use highwater_tier::Tier;

use super::on_a_simulated_disk::sim_options;
use super::*;
use crate::partition::PartitionHandle;
use crate::restore::{RestoreError, RestoreOptions, SKIPPED_OFFSETS};

const DAY: Duration = Duration::from_secs(24 * 3_600);

fn tier(store: &Arc<InMemory>, interval: Duration, grace: Duration) -> Tier {
    Tier::new(Bucket::on(store.clone(), BucketOptions { interval, grace, ..BucketOptions::default() }), 64 << 20)
}

async fn start(dir: &TempDir, tier: &Tier) -> Node {
    let node = Node::start(NodeOptions { tier: Some(tier.clone()), ..options(dir) }).await.unwrap();
    until(async || tier.bucket().check_writable().await.is_ok()).await;
    node
}

pub(super) async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), wait).await.unwrap();
}

fn tiered(named: &str) -> CreateTopic {
    CreateTopic { settings: vec![("remote.storage.enable".into(), "true".into())], ..topic(named, 1) }
}

/// Returns a partition once the node leads it.
async fn led(node: &Node, topic: &str, number: u32) -> PartitionHandle {
    let partition = || node.router().partition(&name(topic), PartitionId::new(number));
    until(async || partition().is_ok_and(|handle| handle.leadership().serves_writes)).await;
    partition().unwrap()
}

async fn send(node: &Node, topic: &str, value: &[u8]) -> u64 {
    led(node, topic, 0).await;
    append(node, topic, value).await.unwrap().get()
}

#[tokio::test]
async fn a_deleted_topic_comes_back_with_records_that_were_not_due_and_goes_after_its_grace_period() {
    let (dir, store) = (TempDir::new().unwrap(), Arc::default());
    let node = start(&dir, &tier(&store, DAY, DAY)).await;
    let first = create(&node, tiered("orders")).await;
    send(&node, "orders", b"old").await;
    node.controller().delete_topic(name("orders")).await.unwrap();
    create(&node, topic("orders", 1)).await;
    let deleted = node.deleted_topics(Clock::system());
    let (remains, _) = deleted.list().remove(0);
    let refusal = async |named| deleted.restore(&remains, name(named), false).await.unwrap_err().to_string();
    assert!(refusal("orders").await.contains("already exists"));
    let back = deleted.restore(&remains, name("back"), false).await.unwrap().topic;
    assert!(back.id != first.id && back.home() == first.id);
    assert!(refusal("twice").await.contains("cannot be restored"));
    assert_eq!(send(&node, "back", b"new").await, 1 + SKIPPED_OFFSETS);
    drop(deleted);
    node.shutdown().await.unwrap();

    let tier = tier(&store, DAY, Duration::from_secs(1));
    let node = start(&dir, &tier).await;
    assert_eq!(send(&node, "back", b"newer").await, 2 + SKIPPED_OFFSETS, "a restart does not begin the log again");
    assert_eq!(read(&node, "back", 0).await[0], "old");
    node.controller().delete_topic(name("back")).await.unwrap();
    until(async || node.router().image().remains().len() == 0).await;
    assert_eq!(tier.bucket().list("topics").await.unwrap(), Vec::<String>::new());
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_restored_partition_leaves_the_reserve_alone_and_waits_for_space() {
    let (disk, tier) = (SimDisk::new(1), tier(&Arc::default(), DAY, DAY));
    let node = Node::start(NodeOptions { tier: Some(tier.clone()), ..sim_options(&disk) }).await.unwrap();
    until(async || tier.bucket().check_writable().await.is_ok()).await;
    create(&node, tiered("orders")).await;
    send(&node, "orders", b"old").await;
    node.controller().delete_topic(name("orders")).await.unwrap();
    until(async || node.data.logs().unwrap().len() == 1).await;
    disk.fill();
    let deleted = node.deleted_topics(Clock::system());
    deleted.restore(&deleted.list().remove(0).0, name("orders"), false).await.unwrap();
    until(async || tier.bucket().failures().concat().contains("the disk is full: free space")).await;
    assert_eq!(node.data.logs().unwrap().len(), 1, "that of the metadata");
    disk.set_capacity(None);
    assert_eq!(send(&node, "orders", b"new").await, 1 + SKIPPED_OFFSETS);
    drop(deleted);
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_restore_that_does_not_fit_takes_neither_the_bucket_nor_the_space_of_other_topics() {
    let (dir, store, disk) = (TempDir::new().unwrap(), Arc::default(), SimDisk::new(1));
    let bucket = || tier(&store, DAY, DAY);
    let node = start(&dir, &bucket()).await;
    create(&node, topic("other", 1)).await;
    create(&node, with(topic("state", 1), "cleanup.policy=compact")).await;
    for key in 0..16 {
        set(&node, "state", &key.to_string(), Some(&"x".repeat(1_000_000))).await;
    }
    let owner = node.identity().cluster;
    node.shutdown().await.unwrap();

    let options = NodeOptions { free_bytes_min: Some(16 << 20), ..sim_options(&disk) };
    let restore = RestoreOptions {
        disk: options.disk.clone(),
        data_dir: options.data_dir.clone(),
        ..restore_into(&dir, bucket())
    };
    disk.set_capacity(Some(4 << 20));
    assert!(matches!(restore.restore().await, Err(RestoreError::FullDirectory(_))));
    assert_eq!(bucket().bucket().owner().await.unwrap(), Some(owner));

    disk.set_capacity(Some(32 << 20));
    restore.restore().await.unwrap();
    let tier = bucket();
    let node = Node::start(NodeOptions { tier: Some(tier.clone()), ..options }).await.unwrap();
    until(async || tier.bucket().failures().concat().contains("would leave less free space")).await;
    send(&node, "other", b"tea").await;
    assert!(node.data.space().unwrap().free_bytes >= 16 << 20);
    node.controller().delete_topic(name("state")).await.unwrap();
    until(async || tier.bucket().failures().is_empty()).await;
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn no_offset_is_given_twice_by_restores_in_a_row_and_damage_is_passed_over_only_on_request() {
    let ([old, lost, new], store) = ([(); 3].map(|()| TempDir::new().unwrap()), Arc::default());
    let bucket = || tier(&store, Duration::ZERO, DAY);
    let into = |dir| {
        let NodeOptions { disk, data_dir, clock, .. } = options(dir);
        RestoreOptions {
            tier: bucket(),
            disk,
            data_dir,
            nodes: 1,
            replicas_per_node_max: 2,
            skip: 10,
            skips_damaged: false,
            clock,
        }
    };
    assert!(matches!(into(&new).restore().await, Err(RestoreError::NoCluster(_))));
    let old_tier = bucket();
    let node = start(&old, &old_tier).await;
    for (named, topic) in [("kept", tiered("kept")), ("local", topic("local", 1))] {
        create(&node, topic).await;
        send(&node, named, b"old").await;
    }
    let (producer, _) = node.controller().allocate_producer_id().await.unwrap();
    until(async || {
        let plans = into(&new).plan().await.into_iter().flat_map(|plan| plan.topics).flat_map(|topic| topic.partitions);
        plans.map(|plan| (plan.records.len(), plan.continues_at().get())).eq([(1, 11), (0, 11)])
    })
    .await;
    node.shutdown().await.unwrap();
    let small = RestoreOptions { replicas_per_node_max: 1, ..into(&new) };
    assert!(matches!(small.restore().await, Err(RestoreError::TooManyReplicas(2))));

    let first = into(&lost);
    first.restore().await.unwrap();
    assert!(matches!(first.restore().await, Err(RestoreError::NotEmpty(_))));
    assert!(old_tier.bucket().check_writable().await.unwrap_err().to_string().contains("taken over"));
    let damaged = format!("{}1", first.tier.bucket().list("state/metadata").await.unwrap().pop().unwrap());
    first.tier.bucket().put(&damaged, vec![Bytes::from_static(b"damaged")]).await.unwrap();
    assert!(matches!(into(&new).plan().await, Err(RestoreError::Damaged { key, .. }) if key == damaged));
    assert_eq!(RestoreOptions { skips_damaged: true, ..into(&new) }.restore().await.unwrap().damaged, [damaged]);

    let node = start(&new, &bucket()).await;
    assert_eq!([send(&node, "kept", b"new").await, send(&node, "local", b"new").await], [21, 21]);
    assert_eq!(read(&node, "kept", 0).await[0], "old");
    assert!(node.controller().allocate_producer_id().await.unwrap().0.get() > producer.get() + (1 << 40));
    node.shutdown().await.unwrap();
}

async fn uploaded_end(node: &Node, topic: &str, end: u64) {
    let handle = node.router().partition(&name(topic), PartitionId::new(0)).unwrap();
    until(async || handle.remote_part().offsets.end.get() == end).await;
}

#[tokio::test]
async fn an_interval_is_kept_that_is_shorter_than_the_pause_of_the_maintenance() {
    let (dir, store) = (TempDir::new().unwrap(), Arc::default());
    let tier = tier(&store, Duration::from_millis(100), DAY);
    let options = NodeOptions { tier: Some(tier.clone()), maintenance_pause: DAY, ..options(&dir) };
    let node = Node::start(options).await.unwrap();
    create(&node, tiered("orders")).await;
    for end in 1..=2 {
        send(&node, "orders", b"tea").await;
        uploaded_end(&node, "orders", end).await;
    }
    until(async || !tier.bucket().list("state/metadata").await.unwrap().is_empty()).await;
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn only_the_owner_claims_a_bucket_again_and_only_once() {
    let ([own, other], [store, elsewhere]) =
        ([(); 2].map(|()| TempDir::new().unwrap()), [(); 2].map(|()| Arc::default()));
    let id_of = |node: &Node| node.router().image().shared_bucket().map(|shared| shared.id);
    let replacing = async |dir, store, replaced_bucket| {
        let tier = tier(store, Duration::ZERO, DAY);
        let options = NodeOptions { tier: Some(tier.clone().replacing(replaced_bucket)), ..options(dir) };
        (Node::start(options).await.unwrap(), tier.bucket().clone())
    };
    let until_says = async |bucket: &Bucket, words| until(async || bucket.failures().concat().contains(words)).await;
    let mut ids = Vec::new();
    for (dir, store) in [(&own, &store), (&other, &elsewhere)] {
        let tier = tier(store, Duration::ZERO, DAY);
        let node = start(dir, &tier).await;
        create(&node, tiered("orders")).await;
        send(&node, "orders", b"old").await;
        uploaded_end(&node, "orders", 1).await;
        ids.push(id_of(&node));
        node.shutdown().await.unwrap();
    }
    store.delete(&"owners/1".into()).await.unwrap();
    for (dir, replaces, words) in [(&own, None, "no claim in owners/"), (&other, ids[1], "has no owner")] {
        let (node, bucket) = replacing(dir, &store, replaces).await;
        until_says(&bucket, words).await;
        node.shutdown().await.unwrap();
    }

    let (node, _) = replacing(&own, &store, ids[0]).await;
    until(async || id_of(&node) != ids[0]).await;
    send(&node, "orders", b"new").await;
    uploaded_end(&node, "orders", 2).await;
    node.shutdown().await.unwrap();
    let bare = Arc::default();
    let (node, bucket) = replacing(&own, &bare, ids[0]).await;
    until_says(&bucket, "is not the one that this cluster uses").await;
    node.shutdown().await.unwrap();
}

fn restore_into(dir: &TempDir, tier: Tier) -> RestoreOptions {
    let NodeOptions { disk, data_dir, clock, .. } = options(dir);
    RestoreOptions { tier, disk, data_dir, nodes: 1, replicas_per_node_max: 9, skip: 10, skips_damaged: false, clock }
}

fn with(mut topic: CreateTopic, settings: &str) -> CreateTopic {
    let pairs = settings.split(' ').map(|word| word.split_once('=').unwrap());
    topic.settings.extend(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())));
    topic
}

async fn set(node: &Node, topic: &str, key: &str, value: Option<&str>) {
    let handle = led(node, topic, 0).await;
    let (mut builder, now) = (BatchBuilder::new(Compression::None), Clock::system().now());
    builder.append(now, Some(key.as_bytes()), value.map(str::as_bytes), highwater_types::batch::NO_HEADERS).unwrap();
    let (batch, permit) = (ValidBatch::check(builder.finish().unwrap(), 1 << 20).unwrap(), ByteBudget::new(1 << 20));
    handle.append(batch, Acks::Quorum, permit.acquire(1).await.unwrap()).await.unwrap().await.unwrap();
}

/// Returns the offsets of all records of a topic.
async fn offsets(node: &Node, topic: &str) -> Vec<u64> {
    let (handle, mut found) = (node.router().partition(&name(topic), PartitionId::new(0)).unwrap(), Vec::new());
    let mut from = handle.watermarks().log_start;
    while from < handle.watermarks().committed {
        let request = ReadFrom { from, bytes_max: 1 << 20, bytes_min: 0, wait: Duration::ZERO, may_follow: false };
        let read = handle.read(request).await.unwrap();
        let records = read.batches.into_iter().flat_map(|batch| highwater_types::batch::records(batch).unwrap());
        found.extend(records.map(|record| record.unwrap().offset.get()));
        from = read.next_offset;
    }
    found
}

#[tokio::test]
async fn an_orderly_stop_uploads_what_waits_and_a_restore_names_what_it_lacks() {
    let ([old, new], store) = ([(); 2].map(|()| TempDir::new().unwrap()), Arc::default());
    let node = start(&old, &tier(&store, DAY, DAY)).await;
    for topic in [tiered("kept"), with(tiered("paused"), "remote.log.copy.disable=true")] {
        create(&node, topic).await;
    }
    // A new leader uploads at once.
    until(async || tier(&store, DAY, DAY).bucket().list("topics").await.unwrap().len() == 2).await;
    for named in ["kept", "kept", "paused"] {
        send(&node, named, b"tea").await;
    }
    create(&node, topic("late", 1)).await;
    node.shutdown().await.unwrap();
    let plan = restore_into(&new, tier(&store, DAY, DAY)).plan().await.unwrap();
    let found = ["kept", "paused", "late"].map(|named| {
        let plan = &plan.topics.iter().find(|plan| plan.topic.name == name(named)).unwrap().partitions[0];
        (plan.records.len(), Vec::from_iter(plan.missing.iter().map(|range| (range.start.get(), range.end.get()))))
    });
    assert_eq!(found, [(2, vec![]), (0, vec![(0, 1)]), (0, vec![])]);
}

#[tokio::test]
async fn a_queue_group_that_one_partition_has_stored_comes_back_in_all() {
    let [old, new] = [(); 2].map(|()| TempDir::new().unwrap());
    let store = Arc::default();
    let group = GroupId::new("mail").unwrap();
    let config = QueueConfig { attempts_max: 17, ..QueueConfig::default() };
    let limits = TenantLimits { rate: None, concurrency: Some(2) };
    let node = start(&old, &tier(&store, DAY, DAY)).await;
    create(&node, CreateTopic { partitions: 2, ..tiered("kept") }).await;
    create(&node, topic("local", 2)).await;
    for topic in ["kept", "local"] {
        send(&node, topic, b"tea").await;
        let tenants = vec![TenantChange { tenant: "acme".into(), resets: true, limits }];
        led(&node, topic, 1).await.queues().create_with_tenants(&group, config, tenants, false).await.unwrap();
    }
    node.shutdown().await.unwrap();

    restore_into(&new, tier(&store, DAY, DAY)).restore().await.unwrap();
    let node = start(&new, &tier(&store, DAY, DAY)).await;
    for (topic, has_record) in [("kept", true), ("local", false)] {
        let queues = led(&node, topic, 0).await.queues().image();
        let queue = queues.queue(&group).unwrap();
        assert_eq!(queue.config().attempts_max, 17);
        assert_eq!(queue.tenant_limits().get("acme"), Some(&limits));
        assert_eq!(queue.is_open(Offset::ZERO), has_record);
    }
    node.shutdown().await.unwrap();
}

/// Moves the first message of `jobs` to `dead`, and returns whether a restore has it in each of the two.
async fn restore_after_a_move(is_orderly: bool) -> [bool; 2] {
    let [old, new] = [(); 2].map(|()| TempDir::new().unwrap());
    let store = Arc::default();
    let bucket = || tier(&store, DAY, DAY);
    let group = GroupId::new("mail").unwrap();
    let stop_timeout = if is_orderly { Duration::from_mins(1) } else { Duration::ZERO };
    let options = BucketOptions { interval: DAY, grace: DAY, stop_timeout };
    let node = start(&old, &Tier::new(Bucket::on(Arc::<InMemory>::clone(&store), options), 64 << 20)).await;
    create(&node, with(tiered("jobs"), "segment.ms=1 local.retention.bytes=0 retention.queues=ack:mail")).await;
    create(&node, tiered("dead")).await;
    led(&node, "jobs", 0).await.queues().create(&group, QueueConfig::default(), false).await.unwrap();
    send(&node, "jobs", b"old").await;
    // After this, only the closed segments of `jobs` are uploaded before the interval ends.
    node.last_uploads.answer(node.router().node()).await;

    let queues = led(&node, "jobs", 0).await.queues().clone();
    let worker = WorkerId::new("mover").unwrap();
    let leases = queues.acquire(&group, worker.clone(), 1, Default::default()).await.unwrap().leases;
    send(&node, "dead", b"old").await;
    queues.ask(&group, Command::Settle { worker, outcomes: vec![(leases[0].token, Outcome::Ack)] }).await.unwrap();
    drop(queues);
    send(&node, "jobs", b"new").await;
    until(async || {
        let plan = restore_into(&new, bucket()).plan().await.unwrap();
        plan.topics.iter().any(|topic| topic.partitions[0].records.end.get() == 2)
    })
    .await;
    node.shutdown().await.unwrap();

    restore_into(&new, bucket()).restore().await.unwrap();
    let node = start(&new, &bucket()).await;
    let queues = led(&node, "jobs", 0).await.queues().image();
    led(&node, "dead", 0).await;
    let found = [queues.queue(&group).unwrap().is_open(Offset::ZERO), offsets(&node, "dead").await == [0]];
    node.shutdown().await.unwrap();
    found
}

#[tokio::test]
async fn a_message_that_has_moved_comes_back_in_its_old_queue_until_the_bucket_has_the_new_one() {
    assert_eq!(restore_after_a_move(false).await, [true, false]);
    assert_eq!(restore_after_a_move(true).await, [false, true]);
}

#[tokio::test]
async fn a_compacted_topic_comes_back_twice_is_compacted_further_and_leaves_nothing_when_it_is_deleted() {
    let ([first, second, third], store) = ([(); 3].map(|()| TempDir::new().unwrap()), Arc::default());
    let bucket = || tier(&store, DAY, DAY);
    let node = start(&first, &bucket()).await;
    create(&node, with(topic("state", 1), "cleanup.policy=compact")).await;
    for (key, value) in [("a", "1"), ("b", "1"), ("c", "1")] {
        set(&node, "state", key, Some(value)).await;
    }
    node.shutdown().await.unwrap();

    restore_into(&second, bucket()).restore().await.unwrap();
    let node = start(&second, &bucket()).await;
    for (key, value) in [("a", None), ("b", Some("2"))] {
        set(&node, "state", key, value).await;
    }
    assert_eq!(offsets(&node, "state").await, [0, 1, 2, 13, 14]);
    node.shutdown().await.unwrap();

    restore_into(&third, bucket()).restore().await.unwrap();
    let last = bucket();
    let node = start(&third, &last).await;
    set(&node, "state", "d", Some("1")).await;
    assert_eq!(offsets(&node, "state").await, [0, 1, 2, 13, 14, 25]);
    let eager = with(topic("state", 1), "segment.ms=1 delete.retention.ms=0 min.cleanable.dirty.ratio=0").settings;
    let change = AlterTopic { name: name("state"), set: eager, unset: vec![], partitions: None };
    node.controller().alter_topic(change).await.unwrap();
    until(async || offsets(&node, "state").await == [2, 14, 25]).await;
    node.controller().delete_topic(name("state")).await.unwrap();
    until(async || last.bucket().list("compacted").await.unwrap().is_empty()).await;
    node.shutdown().await.unwrap();
}

/// A bucket that takes one request at a time.
struct Stalling(Arc<LimitStore<InMemory>>);

impl Stalling {
    fn new() -> Self {
        Self(Arc::new(LimitStore::new(InMemory::new(), 1)))
    }

    fn tier(&self) -> Tier {
        let options = BucketOptions { interval: DAY, grace: DAY, stop_timeout: Duration::from_millis(500) };
        Tier::new(Bucket::on(self.0.clone(), options), 64 << 20)
    }

    /// Keeps it from answering until the result is dropped.
    async fn stall(&self) -> GetResult {
        self.0.put(&"stall".into(), "x".into()).await.unwrap();
        self.0.get(&"stall".into()).await.unwrap()
    }
}

#[tokio::test]
async fn a_stalled_bucket_delays_neither_other_topics_after_a_deletion_nor_retention() {
    let (dir, store) = (TempDir::new().unwrap(), Stalling::new());
    let node = start(&dir, &store.tier()).await;
    let deleted = create(&node, tiered("deleted")).await;
    send(&node, "deleted", b"last").await;
    let stall = store.stall().await;
    node.controller().delete_topic(name("deleted")).await.unwrap();
    // Their first manifests take all the turns.
    create(&node, CreateTopic { partitions: 16, ..tiered("busy") }).await;
    let id = highwater_types::TopicPartition { topic: deleted.id, partition: PartitionId::new(0) };
    assert!(node.router().open_partition(id).is_some(), "the other topic has opened while the last upload waits");
    let leads = |number| node.router().partition(&name("busy"), PartitionId::new(number)).is_ok_and(|it| it.leads());
    until(async || (0..16).all(leads)).await;
    // The node's timers fire in order with this one, so the turns are given out before the next topic can get one.
    tokio::time::sleep(2 * options(&dir).maintenance_pause).await;

    let began = highwater_bucket::now();
    create(&node, with(tiered("short"), "segment.ms=1 retention.ms=1")).await;
    send(&node, "short", b"expired").await;
    let handle = node.router().partition(&name("short"), PartitionId::new(0)).unwrap();
    until(async || handle.watermarks().log_start.get() == 1).await;
    assert!(began.elapsed() < Duration::from_secs(15), "it has waited for the timeout of the other requests");
    drop((stall, handle));
    until(async || node.router().open_partition(id).is_none()).await;
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_stalled_bucket_delays_neither_a_start_with_a_restored_partition_nor_a_stop() {
    let ([old, new], store) = ([(); 2].map(|()| TempDir::new().unwrap()), Stalling::new());
    let node = start(&old, &store.tier()).await;
    create(&node, tiered("kept")).await;
    send(&node, "kept", b"old").await;
    node.last_uploads.answer(node.router().node()).await;
    node.shutdown().await.unwrap();
    restore_into(&new, store.tier()).restore().await.unwrap();

    let (stall, began) = (store.stall().await, highwater_bucket::now());
    let node = Node::start(NodeOptions { tier: Some(store.tier()), ..options(&new) }).await.unwrap();
    create(&node, tiered("new")).await;
    send(&node, "new", b"tea").await;
    node.shutdown().await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(15), "it has waited for the timeout of a request");
    drop(stall);
    let node = start(&new, &store.tier()).await;
    assert_eq!(send(&node, "kept", b"new").await, 11);
    node.shutdown().await.unwrap();
}
