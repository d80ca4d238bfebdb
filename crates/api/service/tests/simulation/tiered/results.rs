//! Workers write a result for each job. Then one acks the job and commits an offset, and the other deletes the job. At no
//! moment may the bucket have such a position or deletion without the result.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use highwater_groups::consumer::GroupsImage;
use highwater_groups::queue::{Command, Outcome, QueueConfig, QueuesImage, WorkerId};
use highwater_service::{FetchTopic, GroupCommit, GroupOffset};
use highwater_tier::{Folder, Manifest, sealed};
use highwater_types::{Offset, message};
use tokio::time::sleep;

use super::disturb;
use crate::bucket::SimBucket;
use crate::history::History;
use crate::host::Entrance;
use crate::power_loss::{partition, produce};
use crate::transactions::STUCK_MS;
use crate::transactions::clients::{Clients, Place, located, queue};
use crate::world::World;

/// Its short segments are uploaded at once, and deleted when their jobs are acked.
const JOBS: Place = ("jobs", 0);
/// Its worker deletes each job, mostly before it is uploaded.
const INBOX: Place = ("inbox", 0);
/// Its records wait for the interval.
const RESULTS: Place = ("results", 0);

/// The offset of the first result of each job.
type Results = Rc<RefCell<BTreeMap<Offset, Offset>>>;

/// The part of a coordinator's copy that is read here.
#[derive(Default)]
struct GroupsCopy {
    state: Bytes,
}

message! { GroupsCopy { state = 3 } }

/// What a restore would find.
#[derive(Clone)]
struct Stored {
    bucket: SimBucket,
    jobs: Folder,
    inbox: Folder,
    results: Folder,
}

pub fn positions_follow_results(world: &mut World) {
    let bucket = world.add_bucket();
    assert!(world.form());
    let clients = Rc::new(Clients::default());
    let prepared = world.local.spawn_local(prepare(clients.clone(), world.hosts.len() as u32));
    assert!(clients.within(world, STUCK_MS, &|_| prepared.is_finished()));
    let node = prepared.now_or_never().unwrap().unwrap();
    let folder = |place| bucket.direct().folder(located(&node, place).unwrap());
    let stored = Stored { bucket: bucket.clone(), jobs: folder(JOBS), inbox: folder(INBOX), results: folder(RESULTS) };
    drop(node);

    let results = Results::default();
    let worker = world.local.spawn_local(work(clients.clone(), results.clone()));
    let deleted = Results::default();
    let deleter = world.local.spawn_local(work_and_delete(clients.clone(), deleted.clone()));
    world.local.spawn_local(watch(stored.clone(), results.clone(), deleted, world.history.clone()));
    clients.within(world, 3_000, &|_| false);
    disturb(world, &clients, &bucket);
    let before = results.borrow().len();
    clients.within(world, STUCK_MS, &|_| results.borrow().len() > before + 20);
    clients.is_ending.set(true);
    clients.within(world, STUCK_MS, &|_| worker.is_finished() && deleter.is_finished());

    let (last_job, last_result) = results.borrow().last_key_value().map(|(job, result)| (*job, *result)).unwrap();
    let inbox_start = deleter.now_or_never().and_then(Result::ok).unwrap_or(Offset::MAX);
    let caught_up = world.local.spawn_local(async move {
        while !stored.has_finished(last_job).await
            || stored.group_offset().await <= Some(last_result)
            || manifest(&stored.inbox).await.log_start < inbox_start
        {
            sleep(Duration::from_millis(50)).await;
        }
    });
    if !clients.within(world, STUCK_MS, &|_| caught_up.is_finished()) && !world.history.is_violated() {
        world.history.object("uploads_resume", format!("the bucket lacks the positions after job {last_job}"));
    }
}

/// Returns a node that knows all topics.
async fn prepare(clients: Rc<Clients>, nodes: u32) -> Entrance {
    let settings = [&super::SETTINGS[..], &[("retention.queues", "ack:queue")]].concat();
    clients.create_topic(JOBS.0, 1, nodes, &settings).await;
    clients.create_topic(INBOX.0, 1, nodes, &super::SETTINGS).await;
    clients.create_topic(RESULTS.0, 1, nodes, &[("remote.storage.enable", "true")]).await;
    let config = QueueConfig { lease_ms: 1_000, attempts_max: 1_000, ..QueueConfig::default() };
    let create = |node: Entrance| async move {
        located(&node, RESULTS)?;
        partition(&node, JOBS)?.queues().create(&queue(), config, false).await.ok()?;
        Some(node)
    };
    clients.ask(10_000, create).await.unwrap()
}

async fn work(clients: Rc<Clients>, results: Results) {
    let worker = || WorkerId::new("worker").unwrap();
    while !clients.is_ending.get() {
        sleep(Duration::from_millis(20)).await;
        clients.ask(3, |node| produce(node, JOBS, 0)).await;
        let acquire = |node: Entrance| async move {
            let acquired = partition(&node, JOBS)?.queues().acquire(&queue(), worker(), 4, Default::default()).await;
            Some(acquired.ok()?.leases)
        };
        for token in clients.ask(3, acquire).await.into_iter().flatten().map(|lease| lease.token) {
            let Some(result) = clients.ask(3, |node| produce(node, RESULTS, token.offset.get())).await else {
                continue;
            };
            results.borrow_mut().entry(token.offset).or_insert(result);
            let ack = |node: Entrance| async move {
                let command = Command::Settle { worker: worker(), outcomes: vec![(token, Outcome::Ack)] };
                partition(&node, JOBS)?.queues().ask(&queue(), command).await.ok().map(drop)
            };
            clients.ask(3, ack).await;
            clients.ask(3, |node| commit(node, result.saturating_add(1))).await;
        }
    }
}

/// Returns the offset below which it has deleted the jobs.
async fn work_and_delete(clients: Rc<Clients>, results: Results) -> Offset {
    let mut start = Offset::ZERO;
    while !clients.is_ending.get() {
        sleep(Duration::from_millis(50)).await;
        let Some(job) = clients.ask(3, |node| produce(node, INBOX, 0)).await else { continue };
        let Some(result) = clients.ask(3, |node| produce(node, RESULTS, job.get())).await else { continue };
        results.borrow_mut().insert(job, result);
        let delete =
            |node: Entrance| async move { partition(&node, INBOX)?.delete_below(job.saturating_add(1)).await.ok() };
        start = clients.ask(3, delete).await.unwrap_or(start);
    }
    start
}

async fn commit(node: Entrance, position: Offset) -> Option<()> {
    let commit = GroupCommit { group: "reader".to_owned(), ..GroupCommit::default() };
    let offset = GroupOffset { offset: position.get().cast_signed(), ..GroupOffset::default() };
    let offsets = vec![(FetchTopic::Name(RESULTS.0.to_owned()), vec![(0, offset)])];
    let answers = node.client.commit_group_offsets(commit, offsets).await;
    answers.into_iter().flat_map(|(_, partitions)| partitions).try_for_each(|(_, result)| result.ok())
}

async fn watch(stored: Stored, acked: Results, deleted: Results, history: History) {
    loop {
        sleep(Duration::from_millis(1)).await;
        if !std::mem::take(&mut stored.bucket.state().is_changed) {
            continue;
        }
        let jobs = manifest(&stored.jobs).await;
        let inbox = manifest(&stored.inbox).await;
        let position = stored.group_offset().await;
        let end = manifest(&stored.results).await.catalog.end().unwrap_or_default();
        if position > Some(end) {
            history.object("offsets_wait_for_results", format!("the results end at {end}, before {position:?}"));
        }
        for (topic, manifest, results) in [(JOBS.0, &jobs, &acked), (INBOX.0, &inbox, &deleted)] {
            for (job, result) in results.borrow().iter().filter(|(_, result)| **result >= end) {
                if is_finished(manifest, *job) {
                    let text =
                        format!("job {job} of {topic} is finished, but the results end at {end}, before {result}");
                    history.object("old_jobs_survive_a_restore", text);
                }
            }
        }
    }
}

async fn manifest(folder: &Folder) -> Manifest {
    folder.newest_manifest().await.ok().flatten().unwrap_or_default()
}

fn is_finished(jobs: &Manifest, job: Offset) -> bool {
    if job < jobs.log_start.max(jobs.catalog.start().unwrap_or_default()) {
        return true;
    }
    let image = QueuesImage::from_bytes(&jobs.queues).unwrap_or_default();
    image.queue(&queue()).is_some_and(|queue| queue.is_done(job))
}

impl Stored {
    /// Also requires that retention has deleted some jobs.
    async fn has_finished(&self, job: Offset) -> bool {
        let jobs = manifest(&self.jobs).await;
        jobs.log_start > Offset::ZERO && is_finished(&jobs, job)
    }

    /// Returns the highest offset of the group in any whole copy.
    async fn group_offset(&self) -> Option<Offset> {
        let mut highest = None;
        for key in self.bucket.keys("state/groups/") {
            let Ok(object) = self.jobs.bucket().get(&key).await else { continue };
            let Ok(copy) = sealed::decode::<GroupsCopy>(1, &object) else { continue };
            let image = GroupsImage::from_bytes(&copy.state).unwrap();
            let offsets = image.groups().flat_map(|(_, group)| group.offsets.iter());
            highest = highest.max(offsets.map(|(_, committed)| committed.offset).max());
        }
        highest
    }
}
