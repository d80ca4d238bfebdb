//! Stores what a restore needs besides the manifests: the controller stores the metadata, the leader of a coordinator its
//! groups, and each node the ends and the queue groups of its replicas.
//!
//! Never: makes a request while nothing changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_bucket::Bucket;
use highwater_metadata::{MetadataImage, Topic};
use highwater_tier::{COPIES, TierError, copy_prefix};
use highwater_types::{LogIndex, NodeUuid, Term, TopicPartition, wire};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

use super::copies::{self, StateCopy};
use super::{DeletedTopics, Pending, RestoreError, Result, UploadedUntil, Urgency};
use crate::clock::Clock;
use crate::coordinator::CoordinatorHandle;
use crate::raft::Replica;
use crate::router::{Held, Router};
use crate::runtime::blocking;

/// The task of a node with a bucket.
pub(crate) struct Archive {
    pub(crate) bucket: Bucket,
    pub(crate) node: NodeUuid,
    pub(crate) router: Router,
    pub(crate) deleted: DeletedTopics,
    /// The replica of the metadata group.
    pub(crate) metadata: Replica,
    pub(crate) clock: Clock,
    pub(crate) pause: Duration,
    pub(crate) urgency: Urgency,
    pub(crate) uploaded_until: watch::Receiver<UploadedUntil>,
}

/// What this node has stored.
#[derive(Default)]
struct Stored {
    /// The time until the next round. What cannot wait so long is stored in this one.
    pause: Duration,
    /// The last copy of the metadata.
    metadata: Option<Version>,
    groups: BTreeMap<TopicPartition, GroupCopies>,
    outlines: Bytes,
    outlined_at: Option<Instant>,
}

/// The revision of a state, and the time by which it was read.
#[derive(Clone, Copy)]
struct Version {
    revision: LogIndex,
    read_by: Instant,
}

/// The copies of a coordinator's groups that its leader of one term has not stored yet.
struct GroupCopies {
    term: Term,
    last: Option<Version>,
    /// Those that wait for the records before them.
    pending: Pending<(Version, StateCopy)>,
    ready: Option<StateCopy>,
}

impl Archive {
    /// Runs for ever, and reports the outcome of each round.
    pub(crate) async fn run(self, report: impl Fn(&'static str, Option<RestoreError>)) {
        self.router.until(|image| image.cluster().is_some() && image.shared_bucket().is_some()).await;
        let image = watch::Sender::default();
        let storing = async {
            let pause = self.bucket.options().pause(self.pause);
            let (mut stored, mut has_failed) = (Stored::default(), false);
            let mut requests = self.urgency.requests();
            let mut ticks = interval_at(self.clock.instant() + pause, pause);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                let request = tokio::select! {
                    biased;
                    Ok(()) = requests.changed() => Some(*requests.borrow_and_update()),
                    _ = ticks.tick() => None,
                };
                stored.pause = if request.is_some() { Duration::MAX } else { pause };
                let metadata = self.store_metadata(&mut stored, &image).await;
                let result =
                    metadata.and(self.store_groups(&mut stored).await).and(self.store_outlines(&mut stored).await);
                if let Some(number) = request {
                    self.urgency.finish(number, result.as_ref().err().map(ToString::to_string));
                }
                // A single failure is usual while the nodes agree on the bucket.
                let is_repeated = std::mem::replace(&mut has_failed, result.is_err());
                report("storing the metadata and the groups", result.err().filter(|_| is_repeated));
            }
        };
        let removing = async {
            let mut swept = None;
            loop {
                sleep(self.pause).await;
                let stored = Arc::clone(&image.borrow());
                let result = self.remove_unused(&stored, &mut swept).await;
                report(
                    "removing deleted topics",
                    result.err().filter(|error| !matches!(error, RestoreError::Controller(_))),
                );
            }
        };
        let ((), ()) = tokio::join!(storing, removing);
    }

    /// `swept` is the revision of the stored metadata for which the copies of compacted topics were last looked at.
    async fn remove_unused(&self, stored: &MetadataImage, swept: &mut Option<LogIndex>) -> Result<()> {
        if !self.metadata.leadership().borrow().serves_writes {
            return Ok(());
        }
        self.deleted.remove_expired(&self.bucket, stored).await?;
        if stored.revision() == *swept {
            return Ok(());
        }
        let mut unused = self.bucket.directories(COPIES).await?;
        // After that, the image has every topic that was in the list.
        if !unused.is_empty() && self.metadata.read_barrier().await.is_err() {
            return Ok(());
        }
        let used: BTreeSet<String> = used_copies(stored).chain(used_copies(&self.router.image())).collect();
        unused.retain(|directory| !used.contains(directory));
        for directory in unused {
            self.bucket.delete_all(&directory).await?;
        }
        *swept = stored.revision();
        Ok(())
    }

    async fn store_metadata(&self, stored: &mut Stored, last: &watch::Sender<Arc<MetadataImage>>) -> Result<()> {
        let (led, image) = (*self.metadata.leadership().borrow(), self.router.image());
        if !led.serves_writes || last.borrow().revision() == image.revision() {
            return Ok(());
        }
        if !has_same_folders(&last.borrow(), &image) {
            stored.metadata = None;
        }
        let Some(version) = self.version_if_due(stored, stored.metadata, image.revision()) else { return Ok(()) };
        let copied = Arc::clone(&image);
        let copy = self.copy(led.term, move || copied.to_bytes()).await?;
        copy.store(&self.bucket, copies::METADATA).await?;
        stored.metadata = Some(version);
        last.send_replace(image);
        Ok(())
    }

    async fn store_groups(&self, stored: &mut Stored) -> Result<()> {
        let mut led = self.router.open_coordinators();
        led.retain(|(_, coordinator)| coordinator.leadership().borrow().serves_writes);
        stored.groups.retain(|id, _| led.iter().any(|(led_id, _)| led_id == id));
        let mut result = Ok(());
        for (id, coordinator) in led {
            let term = coordinator.leadership().borrow().term;
            let known = stored.groups.remove(&id).filter(|known| known.term == term);
            let mut known = known.unwrap_or(GroupCopies { term, last: None, pending: Pending::default(), ready: None });
            let storing = self.store_groups_of(id, &coordinator, stored, &mut known);
            let outcome = coordinator.replica().scope().run(storing).await;
            stored.groups.insert(id, known);
            result = result.and(outcome.unwrap_or(Ok(())));
        }
        result
    }

    async fn store_groups_of(
        &self,
        id: TopicPartition,
        coordinator: &CoordinatorHandle,
        stored: &Stored,
        known: &mut GroupCopies,
    ) -> Result<()> {
        let groups = coordinator.image();
        let uploaded_until = *self.uploaded_until.borrow();
        if let Some((_, copy)) = known.pending.take_ready(|(version, _)| uploaded_until.covers(version.read_by)) {
            known.ready = Some(copy);
        }
        if let Some(version) = self.version_if_due(stored, known.last, groups.revision()) {
            known.pending.push((version, self.copy(known.term, move || groups.to_bytes()).await?));
            known.last = Some(version);
        }
        if let Some(copy) = &known.ready {
            copy.store(&self.bucket, &copies::of_coordinator(id)).await?;
            known.ready = None;
        }
        Ok(())
    }

    /// Returns the version of a state that was just read, if it has changed and must not wait for another round.
    fn version_if_due(&self, stored: &Stored, last: Option<Version>, revision: Option<LogIndex>) -> Option<Version> {
        let revision = revision?;
        if last.is_some_and(|last| last.revision == revision || self.may_wait(stored, last.read_by)) {
            return None;
        }
        Some(Version { revision, read_by: self.clock.instant() })
    }

    async fn copy(&self, term: Term, encode: impl FnOnce() -> Bytes + Send + 'static) -> Result<StateCopy> {
        let taken = self.clock.now();
        let state = blocking(encode).await.map_err(|_| TierError::Stopped)?;
        Ok(StateCopy { term: term.get(), taken, state })
    }

    /// Includes followers, so that no partition is left out while its leadership moves.
    async fn store_outlines(&self, stored: &mut Stored) -> Result<()> {
        if stored.outlined_at.is_some_and(|at| self.may_wait(stored, at)) || self.router.is_empty() {
            return Ok(());
        }
        // The stored outlines have the partitions that the node has not opened since its start.
        if self.router.has_unknown() {
            return Ok(());
        }
        let at = self.clock.instant();
        let taken = self.clock.now();
        let held = self.router.held_partitions();
        let outline_of = |held: Held| match held {
            Held::Open(handle) => handle.scope().call(|| handle.outline()),
            Held::Dormant(summary) => summary.outline.as_deref().cloned(),
        };
        let encode = move || {
            let outlines: Vec<_> = held.into_iter().filter_map(|(id, held)| Some((id, outline_of(held)?))).collect();
            wire::encode_entry(copies::FORMAT, &outlines)
        };
        let state = blocking(encode).await.map_err(|_| TierError::Stopped)?;
        if state != stored.outlines {
            let copy = StateCopy { term: 0, taken, state };
            copy.store(&self.bucket, &format!("{}/{}", copies::NODES, self.node)).await?;
            stored.outlines = copy.state;
        }
        stored.outlined_at = Some(at);
        Ok(())
    }

    fn may_wait(&self, stored: &Stored, since: Instant) -> bool {
        !self.bucket.options().is_due(self.clock.instant().duration_since(since), stored.pause)
    }
}

/// Returns the directories of the copies that a restore needs, or a replica of a restored topic that has not started yet.
fn used_copies(image: &MetadataImage) -> impl Iterator<Item = String> {
    let is_used = |topic: &&Arc<Topic>| topic.settings.is_copied() || topic.origin.is_some();
    image.topics().filter(is_used).map(|topic| copy_prefix(topic.home()))
}

/// Other changes wait for the interval. Without these, a restore would miss objects, or expect some that are removed.
fn has_same_folders(one: &MetadataImage, other: &MetadataImage) -> bool {
    let folders = |image: &MetadataImage| {
        let has_objects = |topic: &&Arc<Topic>| topic.is_internal() || topic.settings.uses_bucket();
        Vec::from_iter(image.topics().filter(has_objects).map(|topic| (topic.id, topic.partition_count())))
    };
    folders(one) == folders(other) && one.remains().eq(other.remains())
}
