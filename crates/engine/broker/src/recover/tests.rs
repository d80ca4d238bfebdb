//! Recoveries of logs on a simulated disk, with damage at every place and a crash at every step.

use std::collections::BTreeSet;
use std::path::PathBuf;

use bytes::Bytes;
use highwater_groups::transaction::{Producer, Transaction, TransactionalId};
use highwater_metadata::{Assignment, MetadataRecord, NodeRegistration, TopicSettings, record};
use highwater_storage::disk::sim::{CrashMode, SimDisk};
use highwater_storage::testing::{self, NOW, edit_file};
use highwater_storage::{EntryKind, LogOptions, inspect};
use highwater_types::batch::{BatchHeader, Marker, ProducerStamp, ValidBatch};
use highwater_types::{NodeId, Offset, ProducerEpoch, ProducerId, Sequence, wire};

use super::survey::LogSurvey;
use super::*;
use crate::partition::salvage::Tables;

const KEY: LogKey = LogKey::new([7; 16], 0);
const SKIP: u64 = 5_000_000_000;

type Entries = Vec<(EntryKind, Bytes)>;

fn try_open(disk: &SimDisk) -> Result<StoppedNode> {
    let options = RecoverOptions { skip: SKIP, bucket: None, ignores_bucket: false, now: NOW };
    StoppedNode::open(Arc::new(disk.clone()), Path::new("/data"), options)
}

fn open(disk: &SimDisk) -> StoppedNode {
    try_open(disk).unwrap()
}

fn ids(nodes: &[u64]) -> Vec<NodeId> {
    nodes.iter().copied().map(NodeId::new).collect()
}

/// Returns the disk of node 1 with one partition, in segments of 1 KiB. Its only voter is the last node.
fn disk_with(nodes: &[u64], entries: Entries) -> SimDisk {
    let (disk, Identity { cluster, node, uuid }, nodes) = (SimDisk::new(1), testing::identity(1), ids(nodes));
    let data = testing::data_dir(Arc::new(disk.clone()), Path::new("/data"), DataDirOptions::default()).unwrap();
    let (id, name, partitions) = (partition_of(KEY).topic, "t".parse().unwrap(), vec![Assignment::new(nodes.clone())]);
    let topic = Topic {
        id,
        name,
        created_at: NOW,
        replicas: 1,
        partitions,
        settings: TopicSettings::default(),
        origin: None,
        mirrored: None,
        wanted_replicas: None,
        creator: None,
    };
    let mut records = vec![MetadataRecord::ClusterFormed { cluster }, MetadataRecord::TopicCreated(topic)];
    records.extend(nodes.iter().map(|node| MetadataRecord::NodeRegistered(NodeRegistration::new(*node, uuid))));
    let metadata = records.chunks(1).map(|one| (EntryKind::Metadata, record::encode(one))).collect();
    for (key, mut entries) in [(METADATA_LOG, metadata), (KEY, entries)] {
        let (log, _) = data.open_log(key, LogOptions { segment_bytes_max: 1024, ..LogOptions::default() }).unwrap();
        entries.insert(0, (EntryKind::Membership, offline::sole_membership(*nodes.last().unwrap(), &[])));
        for (index, (kind, payload)) in (0..).zip(entries) {
            log.append(&[testing::entry(index / 7, index, kind, payload)], NOW, None).unwrap();
        }
        offline::begin_term(&data, key, Term::new(9), node).unwrap();
        log.close().unwrap();
    }
    disk
}

/// Returns a batch of one record, whose timestamp is the offset that it is going to get.
fn batch(offset: i64) -> Bytes {
    testing::batch([(offset, b"value".to_vec())])
}

fn twenty() -> Entries {
    (0..20).map(|offset| (EntryKind::Data, batch(offset))).collect()
}

fn file(key: LogKey, name: &str) -> PathBuf {
    format!("/data/logs/{key}/{name}").into()
}

fn segments(disk: &SimDisk, key: LogKey) -> Vec<PathBuf> {
    let files = inspect::log_files(disk, Path::new(&format!("/data/logs/{key}"))).unwrap();
    files.segments.into_iter().filter(|segment| segment.facts.is_some()).map(|segment| segment.path).collect()
}

fn damage_entry(disk: &SimDisk, key: LogKey, index: u64) {
    for path in segments(disk, key) {
        let mut frames = inspect::segment(disk, &path).unwrap().map(|frame| frame.unwrap());
        if let Some(frame) = frames.find(|frame| frame.header.is_ok_and(|header| header.id.index.get() == index)) {
            disk.flip_bit(&path, frame.position + index % 40, 3).unwrap();
        }
    }
}

/// Returns the offsets of the committed records, and the end of the log.
fn content(node: &StoppedNode) -> (BTreeSet<u64>, u64) {
    let ((mut state, tables), (log, _)) =
        (Tables::with_state(), node.data.open_log(KEY, LogOptions::default()).unwrap());
    if let Some(saved) = offline::read_checkpoint(&node.data, KEY).unwrap() {
        state.restore(&saved.state).unwrap();
    }
    let (mut next, mut offsets) = (log.state().purged.map(|id| id.index.next()).unwrap_or_default(), BTreeSet::new());
    while next <= log.state().last.unwrap().index {
        let entry = log.read_entries(next, next.next(), 1).unwrap().remove(0);
        let batch = BatchHeader::read(&entry.payload).ok().filter(|batch| batch.record_count > 0 && !batch.is_control);
        if let Some(batch) = batch.filter(|batch| !batch.is_transactional || tables.is_committed(batch) == Some(true)) {
            assert_eq!(batch.max_timestamp.as_ms().unsigned_abs(), entry.base_offset.get(), "a record has moved");
            offsets.insert(entry.base_offset.get());
        }
        next = next.next();
    }
    log.close().unwrap();
    (offsets, log.state().log_end.get())
}

/// Recovers one log, and checks that the dry run has said the same and that nothing is left to do.
fn recover(node: &StoppedNode) -> Outcome {
    let (told, mut done) = (node.recover_logs(Mode::DryRun).unwrap(), node.recover_logs(Mode::Change).unwrap());
    assert_eq!((format!("{told:?}"), 1), (format!("{done:?}"), done.len()));
    assert!(node.recover_logs(Mode::DryRun).unwrap().is_empty());
    done.remove(0)
}

/// Recovers [`twenty`], and checks that exactly the reported records are lost. Returns their number, and the end.
fn loss_of_twenty(damage: impl FnOnce(&SimDisk)) -> (usize, u64) {
    let disk = disk_with(&[1], twenty());
    damage(&disk);
    let node = open(&disk);
    let (outcome, (kept, end)) = (recover(&node), content(&node));
    let is_reported =
        |offset| outcome.lost.iter().chain(&outcome.skipped).any(|it| it.start <= offset && offset < it.end);
    assert_eq!(kept, (0..20).filter(|offset| !is_reported(Offset::new(*offset).unwrap())).collect());
    (20 - kept.len(), end)
}

#[test]
fn a_damaged_entry_costs_only_its_own_records() {
    for index in 0..=20 {
        assert_eq!(
            loss_of_twenty(|disk| damage_entry(disk, KEY, index)),
            (usize::from(index > 0), 20),
            "entry {index}"
        );
    }
}

#[test]
fn an_earlier_copy_in_quarantine_is_named() {
    let node = open(&disk_with(&[1], twenty()));
    let folder = node.data.quarantine_log(KEY, "a flipped bit").unwrap().unwrap();
    let of_cluster = node.recover_cluster(&Plan::new(vec![node.survey().unwrap()]).unwrap(), Mode::DryRun).unwrap();
    for told in [format!("{of_cluster:?}"), format!("{:?}", recover(&node))] {
        assert!(told.contains(folder.to_str().unwrap()), "{told}");
    }
}

#[test]
fn a_log_that_is_put_back_from_quarantine_needs_a_new_survey_and_is_read_whole() {
    let disk = disk_with(&[1, 2], twenty());
    damage_entry(&disk, KEY, 3);
    let node = open(&disk);
    let (plan, folder) = (|| Plan::new(vec![node.survey().unwrap()]).unwrap(), node.data.log_path(KEY));
    let copy = node.data.quarantine_log(KEY, "a flipped bit").unwrap().unwrap();
    node.data.open_log(KEY, LogOptions::default()).unwrap().0.close().unwrap();
    let outdated = plan();
    disk.remove_dir_all(&folder).unwrap();
    disk.rename(&copy, &folder).unwrap();

    let refusal = node.recover_cluster(&outdated, Mode::Change).unwrap_err().to_string();
    assert!(refusal.contains("has changed since"), "{refusal}");
    node.recover_cluster(&plan(), Mode::Change).unwrap();
    assert_eq!(content(&node).0.len(), 19);
}

#[test]
fn a_damaged_log_that_is_set_aside_is_named_if_it_has_later_entries() {
    let node = open(&disk_with(&[1, 2, 3], twenty()));
    let mut own = node.survey().unwrap();
    let log = own.logs.get_mut(&partition_of(KEY)).unwrap();
    let intact = log.clone();
    log.is_damaged = true;
    for (last, is_named) in [(Some((1, 9)), true), (intact.last, false)] {
        let logs = [(partition_of(KEY), LogSurvey { last, ..intact.clone() })].into();
        let plan = Plan::new(vec![own.clone(), Survey { node: NodeId::new(2), logs, ..own.clone() }]).unwrap();
        let told = format!("{:?}", node.recover_cluster(&plan, Mode::DryRun).unwrap());
        assert_eq!(told.contains("has later entries than the log of node 2"), is_named, "{told}");
    }
}

#[test]
fn a_segment_is_read_without_its_header() {
    let zero = |disk: &SimDisk, bytes| edit_file(disk, &segments(disk, KEY)[1], |file| file[..bytes].fill(0));
    assert_eq!(loss_of_twenty(|disk| zero(disk, 100)), (0, 20));
    assert_eq!(loss_of_twenty(|disk| zero(disk, 200)), (1, 20));
}

#[test]
fn the_manifest_tells_what_a_missing_or_short_segment_had() {
    for nth in 0..3 {
        let (missing, end) = loss_of_twenty(|disk| disk.remove(&segments(disk, KEY)[nth]).unwrap());
        assert!((6..=7).contains(&missing) && end == 20, "{missing} of {end}");
        assert_eq!(loss_of_twenty(|disk| disk.cut(&segments(disk, KEY)[nth], 330).unwrap()), (missing - 1, 20));
    }
}

#[test]
fn a_gap_follows_where_the_end_is_not_known() {
    assert_eq!(loss_of_twenty(|disk| disk.flip_bit(&file(KEY, "manifest"), 30, 0).unwrap()), (0, 20 + SKIP));
    assert_eq!(
        loss_of_twenty(|disk| disk.remove_dir_all(file(KEY, "manifest").parent().unwrap()).unwrap()),
        (20, SKIP)
    );
    assert_eq!(loss_of_twenty(|disk| testing::write_file(disk, &file(KEY, "checkpoint"), b"damaged")), (0, 20));
}

#[test]
fn aborted_records_stay_hidden_whichever_two_entries_are_lost() {
    let (id, epoch, mut entries) = (ProducerId::new(5), ProducerEpoch::new(0), Entries::new());
    for (number, offset, is_commit) in [(1, 0, false), (2, 2, true), (3, 4, false), (4, 6, true)] {
        let begun = Transaction { id: TransactionalId::new("t").unwrap(), producer: Producer { id, epoch }, number };
        let stamp = ProducerStamp { id, epoch, first_sequence: Sequence::default() };
        entries.push((EntryKind::TransactionBegun, wire::encode(Tables::BEGUN_FORMAT, &begun)));
        entries
            .push((EntryKind::Data, ValidBatch::check(batch(offset), 999).unwrap().in_transaction(stamp).into_bytes()));
        entries.push((
            EntryKind::Data,
            Marker { producer: id, epoch, number, is_commit }.to_batch(NOW).unwrap().into_bytes(),
        ));
    }
    let pairs = (1..=12).flat_map(|one| (one..=12).map(move |other| [one, other]));
    for (lost, has_checkpoint) in pairs.flat_map(|lost| [(lost, false), (lost, true)]) {
        let disk = disk_with(&[1], entries.clone());
        if has_checkpoint {
            damage_entry(&disk, KEY, 0);
            recover(&open(&disk));
        }
        lost.into_iter().for_each(|index| damage_entry(&disk, KEY, index));
        let node = open(&disk);
        recover(&node);
        let is_proven = |index: u64| !lost.contains(&index) && (has_checkpoint || !lost.contains(&(index + 1)));
        let proven = [(5, 2), (11, 6)].into_iter().filter(|(index, _)| is_proven(*index)).map(|(_, offset)| offset);
        assert_eq!(content(&node), (proven.collect(), 8), "lost {lost:?}, checkpoint {has_checkpoint}");
    }
}

#[test]
fn metadata_that_lost_an_entry_still_knows_the_node_and_its_logs() {
    for index in 1..=3 {
        let disk = disk_with(&[1], twenty());
        damage_entry(&disk, METADATA_LOG, index);
        assert!(recover(&open(&disk)).notes.concat().contains("need no login"));
        let image = open(&disk).image;
        let topic = image.topic_by_id(partition_of(KEY).topic).unwrap();
        assert!(image.cluster().is_some() && image.nodes().len() == 1 && image.producer_id_next().get() > 0);
        assert_eq!(
            [topic.name.as_str().starts_with("recovered-"), topic.settings.retention_ms().is_none()],
            [index == 2; 2]
        );
    }
}

#[test]
fn a_log_with_replicas_is_left_alone() {
    let disk = disk_with(&[1, 2], twenty());
    damage_entry(&disk, KEY, 5);
    let outcomes = open(&disk).recover_logs(Mode::Change).unwrap();
    assert!(matches!(outcomes[..], [Outcome { is_changed: false, .. }]));
    assert!(disk.list(Path::new("/data/quarantine")).is_err());
}

/// Cuts the power at each step of a recovery, repeats it, and checks the result.
fn with_crashes(prepare: fn() -> SimDisk, run: fn(&StoppedNode) -> Result<Vec<Outcome>>, check: fn(&StoppedNode)) {
    for nth in 1.. {
        let disk = prepare();
        disk.crash_at(nth, CrashMode::KeepSome);
        let is_done = try_open(&disk).and_then(|node| run(&node)).is_ok();
        assert!(is_done || disk.is_crashed());
        let disk = disk.reboot();
        if !is_done {
            run(&open(&disk)).unwrap();
        }
        check(&open(&disk));
        if is_done {
            return;
        }
    }
}

#[test]
fn the_recovery_of_a_log_can_be_repeated_after_any_crash() {
    let prepare = || {
        let disk = disk_with(&[1], twenty());
        damage_entry(&disk, KEY, 1);
        disk
    };
    with_crashes(
        prepare,
        |node| node.recover_logs(Mode::Change),
        |node| {
            assert_eq!(content(node), ((1..20).collect(), 20));
            assert!(node.data.disk().list(Path::new(&format!("/data/quarantine/{KEY}.1"))).unwrap().len() > 3);
        },
    );
}

#[test]
fn the_recovery_of_a_cluster_can_be_repeated_after_any_crash() {
    let run = |node: &StoppedNode| node.recover_cluster(&Plan::new(vec![node.survey()?])?, Mode::Change);
    with_crashes(
        || disk_with(&[1, 2], twenty()),
        run,
        |node| {
            let (kept, end) = content(node);
            assert!(kept.len() == 20 && end >= 20 + SKIP && node.image.is_removed(NodeId::new(2)));
            assert!(!Plan::new(vec![node.survey().unwrap()]).unwrap().is_needed());
        },
    );
}

#[test]
fn the_newest_undamaged_log_is_continued_and_only_complete_ones_make_a_majority() {
    let base = open(&disk_with(&[1, 2, 3], twenty())).survey().unwrap();
    let choose = |logs: [LogSurvey; 2]| {
        let survey = |(node, log)| Survey { node, logs: [(partition_of(KEY), log)].into(), ..base.clone() };
        let choice =
            Plan::new(ids(&[1, 2]).into_iter().zip(logs).map(survey).collect()).unwrap().choose(partition_of(KEY));
        (choice.source.get(), choice.has_majority, choice.replicas.len())
    };
    let (voters, incoming) = (ids(&[1, 2, 3]), ids(&[1, 2, 3]));
    let old = LogSurvey { last: Some((1, 9)), voters, incoming, is_complete: true, ..LogSurvey::default() };
    let new = || LogSurvey { last: Some((2, 5)), ..old.clone() };
    assert_eq!(choose([old.clone(), new()]), (2, true, 2));
    assert_eq!(choose([old.clone(), LogSurvey { incoming: ids(&[2, 3, 4]), ..new() }]), (2, false, 2));
    assert_eq!(choose([old.clone(), LogSurvey { is_complete: false, ..new() }]), (2, false, 2));
    assert_eq!(choose([old.clone(), LogSurvey { is_complete: false, is_damaged: true, ..new() }]), (1, false, 1));
}
