//! The end of a run: all replicas have become equal, and their content is read and compared.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_broker::coordinator::CoordinatorHandle;
use highwater_broker::partition::{PartitionHandle, ReadError, ReadFrom};
use highwater_broker::raft::Leadership;
use highwater_broker::router::Router;
use highwater_metadata::{GROUPS_TOPIC, Topic};
use highwater_storage::LogKey;
use highwater_storage::disk::Disk;
use highwater_types::{LogIndex, TopicName, TopicPartition};
use tokio::sync::oneshot;

use super::{Replica, World};
use crate::front;
use crate::history::{self, Kind, Partition, Seen, named};
use crate::host::{self, Host};
use crate::network::Machine;
use crate::trace::note;
use crate::translation;

/// The number of the reader that reads everything from the first machine; the others follow.
const FIRST_READER: u32 = 1_000_000;

impl World {
    /// Returns whether every replica has committed everything that any replica of its partition has.
    pub fn have_caught_up(&mut self) -> bool {
        let mut ends: BTreeMap<TopicPartition, (u64, u64)> = BTreeMap::new();
        for host in self.hosts.iter().filter(|host| host.is_up()) {
            let Some(router) = host.router() else { return false };
            for id in partitions(&router) {
                let Some(handle) = router.open_partition(id) else { return false };
                let marks = handle.watermarks();
                let (committed, end) = (marks.committed.get(), marks.log_end.get());
                let (least, most) = ends.entry(id).or_insert((committed, end));
                (*least, *most) = ((*least).min(committed), (*most).max(end));
            }
        }
        ends.values().all(|(committed, end)| committed == end) && self.have_states_caught_up()
    }

    /// Returns whether the queues of a partition, and the groups of a coordinator, are at the same revision on all
    /// nodes.
    fn have_states_caught_up(&self) -> bool {
        let mut found = BTreeMap::new();
        let routers = self.hosts.iter().filter_map(Host::router);
        let mut revisions = routers.flat_map(|router| revisions(&router));
        revisions.all(|(id, revision)| revision.is_some_and(|it| *found.entry(id).or_insert(it) == it))
    }

    /// Returns whether the only node refuses a read and names a file that was damaged, so that no group can finish. A
    /// start does not read every record, so it may not have noticed.
    pub(super) fn refuses_to_read_its_damage(&mut self) -> bool {
        let [only] = &self.hosts[..] else { return false };
        let Some(router) = only.router().filter(|_| only.is_damaged()) else { return false };
        let (sender, mut read) = oneshot::channel();
        only.spawn(async move {
            let mut refusals = Vec::new();
            for handle in partitions(&router).into_iter().filter_map(|id| router.open_partition(id)) {
                refusals.extend(read_records(&handle).await.err().map(|error| host::words(&error)));
            }
            let _gave_up = sender.send(refusals);
        });
        self.until("the only copy is read", |_| !read.is_empty());
        let refusals = read.try_recv().unwrap_or_default();
        refusals.iter().for_each(|words| note!("a read is refused: {words}"));
        !refusals.is_empty() && refusals.iter().all(|words| self.hosts[0].damage_named_in(words).next().is_some())
    }

    /// Reads everything from every replica.
    pub(super) fn compare(&mut self) {
        let seen: Arc<Mutex<BTreeMap<Machine, Vec<Kind>>>> = Arc::default();
        let mut running = 0;
        for host in &self.hosts {
            let Some(router) = host.router() else { continue };
            let (seen, machine) = (Arc::clone(&seen), host.machine);
            running += 1;
            host.spawn(async move {
                let mut events = read_all(&router, machine).await;
                events.extend(coordinators(&router).into_iter().filter_map(|id| groups_seen(&router, machine, id)));
                let names = router.image().topics().map(|topic| history::topic(&topic.name, topic.id)).collect();
                events.push(Kind::TopicsSeen { node: machine as u64, names });
                seen.lock().unwrap().insert(machine, events);
            });
        }
        if self.until("every replica can be read", |_| seen.lock().unwrap().len() == running) {
            let seen = std::mem::take(&mut *seen.lock().unwrap());
            seen.into_values().flatten().for_each(|event| self.history.note(event));
        }
    }
}

/// Returns the state of every replica on a machine: of the metadata, the partitions and the coordinators.
pub(super) fn replicas(host: &Host) -> Vec<(Partition, Replica)> {
    let replica = |leadership: Leadership, log_start, committed| {
        let (term, leads) = (leadership.term.get(), leadership.is_leader);
        Replica { life: host.life, term, leads, log_start, committed }
    };
    let metadata = Partition { topic: 0, number: 0 };
    let mut found: Vec<_> =
        host.controller().map(|leadership| (metadata, replica(leadership, 0, 0))).into_iter().collect();
    let Some(router) = host.router() else { return found };
    let set_aside = host.disk.list("/data/quarantine".as_ref()).unwrap_or_default();
    for id in partitions(&router) {
        let Some(handle) = router.open_partition(id) else { continue };
        let (leadership, marks) = (handle.leadership(), handle.watermarks());
        let key = || LogKey::new(id.topic.to_bytes(), id.partition.get()).to_string();
        let life = host.life + set_aside.iter().filter(|folder| folder.name.starts_with(&key())).count() as u64;
        let generation = router.image().assignment(id).map_or(0, |held| held.replica_generation(router.node()));
        let life = life + u64::from(generation);
        found.push((named(id), Replica { life, ..replica(leadership, marks.log_start.get(), marks.committed.get()) }));
    }
    for id in coordinators(&router) {
        let Some(handle) = coordinator(&router, id) else { continue };
        let leadership = *handle.leadership().borrow();
        found.push((named(id), replica(leadership, 0, 0)));
    }
    found
}

/// Returns the partitions of clients' topics that a node should hold.
fn partitions(router: &Router) -> Vec<TopicPartition> {
    held(router, |topic| !topic.is_internal())
}

/// Returns the coordinators that a node should hold.
fn coordinators(router: &Router) -> Vec<TopicPartition> {
    held(router, Topic::is_internal)
}

/// Returns a coordinator, if it is open.
fn coordinator(router: &Router, id: TopicPartition) -> Option<CoordinatorHandle> {
    router.coordinator(&TopicName::new(GROUPS_TOPIC).unwrap(), id.partition).ok()
}

fn held(router: &Router, is_wanted: impl Fn(&Topic) -> bool) -> Vec<TopicPartition> {
    let image = router.image();
    let mut found = Vec::new();
    for topic in image.topics().filter(|topic| is_wanted(topic)) {
        let here = topic.numbered_partitions().filter(|(_, assignment)| assignment.replicas.contains(&router.node()));
        found.extend(here.map(|(partition, _)| TopicPartition { topic: topic.id, partition }));
    }
    found
}

/// Returns the revisions of a node's queues and coordinators; `None` for those that are not open.
fn revisions(router: &Router) -> Vec<(TopicPartition, Option<Option<LogIndex>>)> {
    let queues = |id| router.open_partition(id).map(|handle| handle.queues().image().revision());
    let groups = |id| coordinator(router, id).map(|handle| handle.image().revision());
    let queues = partitions(router).into_iter().map(|id| (id, queues(id)));
    queues.chain(coordinators(router).into_iter().map(|id| (id, groups(id)))).collect()
}

fn groups_seen(router: &Router, machine: Machine, id: TopicPartition) -> Option<Kind> {
    let image = coordinator(router, id)?.image();
    Some(Kind::GroupsSeen { node: machine as u64, coordinator: id.partition.get(), state: lines(&image) })
}

/// Returns a state as text, line by line.
fn lines(state: &impl std::fmt::Debug) -> Vec<String> {
    format!("{state:#?}").lines().map(str::to_owned).collect()
}

/// Reads all partitions and queues of a node.
async fn read_all(router: &Router, machine: Machine) -> Vec<Kind> {
    let (node, reader) = (machine as u64, FIRST_READER + u32::try_from(machine).unwrap());
    let mut events = Vec::new();
    for id in partitions(router) {
        let Some(handle) = router.open_partition(id) else { continue };
        let (partition, marks, image) = (named(id), handle.watermarks(), handle.queues().image());
        let records = read_records(&handle).await.unwrap();
        let messages = image.queues().map(|(group, queue)| {
            let number = group.as_str().strip_prefix("queue-").unwrap().parse().unwrap();
            (number, records.iter().map(|(offset, _)| translation::message(queue, *offset)).collect())
        });
        let (messages, state) = (messages.collect(), lines(&image));
        events.push(Kind::Assigned { reader, partition, from: marks.log_start.get() });
        events.push(Kind::Polled { reader, partition, records, high_watermark: None });
        events.push(Kind::ReadToEnd { node, reader, partition, complete: true });
        events.push(Kind::QueuesSeen { node, partition, state, messages });
    }
    events
}

async fn read_records(handle: &PartitionHandle) -> Result<Vec<(u64, Seen)>, ReadError> {
    let marks = handle.watermarks();
    let (mut from, mut records) = (marks.log_start, Vec::new());
    while from < marks.committed {
        let request = ReadFrom { from, bytes_max: 1 << 20, bytes_min: 1, wait: Duration::ZERO, may_follow: true };
        let read = handle.read(request).await?;
        records.extend(read.batches.into_iter().flat_map(front::seen));
        from = read.next_offset;
    }
    Ok(records)
}
