//! The operations that read batches from several partitions of this node, for clients that find the leaders themselves.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_core::answer_places::Places;
use highwater_api_log::fetch::{
    FOLLOWER_CHECK_INTERVAL, FetchSession, FetchedPartition, Limits, Lookup, Nearby, Partitions,
};
use highwater_broker::partition::View;
use highwater_types::{Offset, Operation, QuotaKind, TopicName, limits};
use tokio::time::sleep;

use super::Client;
use super::lookups::{in_epoch, negative_offset};
use crate::{Fetch, FetchPartition, FetchTopic, Fetched, Rejection, Result};

impl Client {
    /// Reads partitions, and returns the result for each in the order of the request. The wait for records ends when the
    /// login or the permission for one of the topics is withdrawn; the other topics are still read.
    pub fn fetch<'a>(&'a self, request: &'a Fetch) -> BoxFuture<'a, Vec<Result<Fetched, Rejection>>> {
        Box::pin(async move {
            let mut partitions = Partitions::of(request);
            self.read_partitions(&mut partitions, request).await;
            let results = partitions.into_results(&self.0);
            self.0.pay(QuotaKind::ConsumerByteRate, || results.iter().map(bytes_of).sum()).await;
            results
        })
    }

    /// Does the same for the partitions of a session, which take the place of `topics` and `turn` in the request.
    /// Returns only those that are new in the session or have records, an error or other offsets than in the last answer.
    /// A session whose fetch was cancelled has to be dropped.
    pub fn fetch_in<'a>(
        &'a self,
        session: &'a mut FetchSession,
        request: &'a Fetch,
    ) -> BoxFuture<'a, Vec<FetchedPartition>> {
        Box::pin(async move {
            session.check_log_starts(self.0.clock.instant());
            self.read_partitions(&mut session.partitions, request).await;
            let changes = session.take_changes(&self.0);
            self.0.pay(QuotaKind::ConsumerByteRate, || changes.iter().map(|one| bytes_of(&one.result)).sum()).await;
            changes
        })
    }

    async fn read_partitions(&self, partitions: &mut Partitions, request: &Fetch) {
        let waiting = async {
            self.read_within(partitions, request, request.wait).await;
            Ok(())
        };
        if self.0.while_allowed(waiting).await.is_err() {
            partitions.reset(&self.0);
            Box::pin(self.read_within(partitions, request, Duration::ZERO)).await;
        }
        // A withdrawal during the last read has not ended the wait, and the records may be newer than it.
        if !partitions.is_current(&self.0) {
            partitions.verify(&mut *self.lookup(partitions.may_follow));
        }
    }

    /// Reads until the results are large enough, the wait is over, a partition has an error, or the node stops.
    async fn read_within(&self, partitions: &mut Partitions, request: &Fetch, wait: Duration) {
        let allowed = self.0.answer_bytes_max().unwrap_or(usize::MAX);
        let view = if request.reads_committed { View::Stable } else { View::Uncommitted };
        let bytes_max = (allowed > 0).then_some(request.bytes_max.min(allowed));
        let mut deadline = pin!(sleep(wait.min(Duration::from_millis(limits::READ_WAIT_MS_MAX))));
        loop {
            let nearby = request.rack.as_ref().map(|rack| Nearby::of(&self.0, rack));
            let may_follow = nearby.as_ref().is_some_and(|nearby| nearby.is_here);
            if std::mem::replace(&mut partitions.may_follow, may_follow) != may_follow
                || !partitions.is_current(&self.0)
            {
                partitions.reset(&self.0);
            }
            if let Some(nearby) = nearby.as_ref().filter(|_| may_follow) {
                partitions.check_followers(nearby, self.0.clock.instant());
            }
            let answer = Limits { bytes_max, view, nearby: nearby.as_ref() };
            let mut lookup = self.lookup(may_follow);
            self.0.in_turn(Places::Reads, pin!(partitions.read_due(answer, &mut *lookup))).await;
            drop(lookup);
            // If a replica cannot be watched, the client's next request gets the reason.
            if partitions.has_enough(request.bytes_min.min(allowed)) || wait.is_zero() || !partitions.arm() {
                return;
            }
            let changed = partitions.changed(&self.0);
            tokio::select! {
                biased;
                () = &mut deadline => return,
                () = self.0.shutdown.requested() => return,
                () = changed => {}
                () = async { sleep(FOLLOWER_CHECK_INTERVAL).await }, if may_follow => {}
            }
        }
    }

    /// Returns the lookup of partitions for one pass over them. It checks each topic once.
    fn lookup(&self, may_follow: bool) -> Box<Lookup<'_>> {
        let mut names: BTreeMap<Arc<FetchTopic>, Result<TopicName, Rejection>> = BTreeMap::new();
        Box::new(move |topic: &Arc<FetchTopic>, wanted: &FetchPartition| {
            let name = names.entry(Arc::clone(topic)).or_insert_with(|| self.fetched_name(topic));
            let name = name.as_ref().map_err(Clone::clone)?;
            let replica = self.local_replica(name, wanted.partition)?;
            // Clients ask the same node again if it has an older epoch than they, which one that is cut off keeps.
            let is_behind = wanted.leader_epoch > Some(replica.leader_epoch());
            if !may_follow || is_behind {
                replica.check_leader()?;
            }
            let replica = in_epoch(replica, wanted.leader_epoch)?;
            Ok((replica, Offset::from_wire(wanted.offset).ok_or_else(negative_offset)?))
        })
    }

    /// Returns the name of a topic that the client may read. An error does not disclose the name for an id.
    pub(super) fn fetched_name(&self, topic: &FetchTopic) -> Result<TopicName, Rejection> {
        self.permitted_name_of("fetch", Operation::Read, topic)
    }
}

fn bytes_of(result: &Result<Fetched, Rejection>) -> usize {
    result.iter().flat_map(|fetched| &fetched.batches).map(Bytes::len).sum()
}
