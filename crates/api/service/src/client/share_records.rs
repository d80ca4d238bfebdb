//! The operation by which a share consumer acknowledges records and gets new ones, at the leader of its partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_api_groups::share::acks;
use highwater_api_groups::share::fetch::{ERROR_WAIT, Fetching};
use highwater_api_groups::share::sessions::{Entered, ShareSession};
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_queues::Pending;
use highwater_metadata::{GroupConfig, MetadataImage};
use highwater_types::{FeatureLevel, Operation, QuotaKind, TopicId, TopicName};

use super::Client;
use crate::{
    FetchTopic, Rejection, ShareAnswer, ShareEpoch, ShareFetch, SharePartition, ShareRequest, ShareSessions, Subject,
};

/// One request in its session.
struct Exchange<'a> {
    client: &'a Client,
    session: &'a ShareSession,
    image: Arc<MetadataImage>,
    settings: GroupConfig,
    /// The topics that have been checked.
    names: BTreeMap<TopicId, Result<TopicName, Rejection>>,
    answer: ShareAnswer,
}

impl Client {
    /// Takes the acknowledgements of a request, and locks new records while those are committed. The answer waits for both.
    pub fn share_records<'a>(
        &'a self,
        sessions: &'a mut ShareSessions,
        request: &'a ShareRequest,
    ) -> BoxFuture<'a, Result<ShareAnswer, Rejection>> {
        Box::pin(async move {
            let image = self.0.router.image();
            let Entered { session, partitions } = self.enter_share_session(sessions, request).await?;
            let settings = image.group_config(&request.group);
            let answer = ShareAnswer { lock_ms: settings.share_lock_ms().into(), partitions: BTreeMap::new() };
            let mut exchange =
                Exchange { client: self, session: &session, image, settings, names: BTreeMap::new(), answer };
            let replies = exchange.send_acks(request).await;
            let fetching = match request
                .fetch
                .as_ref()
                .filter(|fetch| fetch.records_max > 0 && request.epoch != ShareEpoch::Close)
            {
                Some(fetch) => Some(exchange.fetch(fetch, partitions).await),
                None => None,
            };
            let mut answer = exchange.answer;
            for (partition, reply) in replies {
                answer.partitions.entry(partition).or_default().ack_error = reply.await.err().map(Rejection::from);
            }
            if let Some(fetching) = fetching {
                // A permission may have been withdrawn meanwhile, and the records may be newer than that.
                let check = |(topic, _)| {
                    self.permitted_group("share_fetch", Operation::Read, &request.group)?;
                    self.fetched_name(&FetchTopic::Id(topic)).map(drop)
                };
                fetching.deliver(&mut answer, check).await;
            }
            if request.epoch == ShareEpoch::Close {
                session.release().await;
            }
            let bytes = || answer.partitions.values().flat_map(|result| &result.batches).map(Bytes::len).sum();
            self.0.pay(QuotaKind::ConsumerByteRate, bytes).await;
            Ok(answer)
        })
    }

    async fn enter_share_session(
        &self,
        sessions: &mut ShareSessions,
        request: &ShareRequest,
    ) -> Result<Entered, Rejection> {
        let action = if request.fetch.is_some() { "share_fetch" } else { "share_acknowledge" };
        let group = self.permitted_group(action, Operation::Read, &request.group)?;
        self.0.require(FeatureLevel::TEN, "a share group")?;
        let entered = sessions.enter(&self.0, group, request);
        if entered.as_ref().is_err_and(|rejection| rejection.subject == Subject::ShareSessionLimit) {
            tokio::time::sleep(ERROR_WAIT).await;
        }
        entered
    }
}

impl<'a> Exchange<'a> {
    fn leader(&mut self, (topic, partition): SharePartition) -> Result<LocalReplica, Rejection> {
        let name = self.name_of(topic)?;
        Ok(self.client.local_leader(&name, partition)?)
    }

    fn name_of(&mut self, topic: TopicId) -> Result<TopicName, Rejection> {
        self.names.entry(topic).or_insert_with(|| self.client.fetched_name(&FetchTopic::Id(topic))).clone()
    }

    async fn send_acks(&mut self, request: &ShareRequest) -> Vec<(SharePartition, Pending)> {
        let mut replies = Vec::new();
        let mut locks_ms = Vec::new();
        for (partition, batches) in &request.acks {
            let send = async {
                let queue = self.session.queue_in(self.leader(*partition)?.handle);
                locks_ms.extend(queue.config().map(|config| config.lease_ms));
                Ok(acks::send(&self.settings, &queue, batches.as_ref().map_err(Clone::clone)?).await?)
            };
            match send.await {
                Ok(reply) => replies.push((*partition, reply)),
                Err(rejection) => self.answer.partitions.entry(*partition).or_default().ack_error = Some(rejection),
            }
        }
        self.answer.lock_ms = locks_ms.into_iter().min().unwrap_or(self.answer.lock_ms);
        // Lets the sync begin first, so that the next records are locked while the disk works.
        tokio::task::yield_now().await;
        replies
    }

    async fn fetch(&mut self, request: &ShareFetch, partitions: Vec<SharePartition>) -> Fetching<'a> {
        let service = &self.client.0;
        let mut replicas = Vec::new();
        let mut wait = if partitions.is_empty() { std::time::Duration::ZERO } else { request.wait };
        request.added.iter().for_each(|partition| _ = self.answer.partitions.entry(*partition).or_default());
        for partition in partitions {
            if let Ok(name) = self.name_of(partition.0) {
                self.client.wake(&name, partition.1).await;
            }
            match self.leader(partition) {
                Ok(replica) => replicas.push((partition, replica)),
                Err(rejection) => {
                    self.answer.partitions.entry(partition).or_default().fetch_error = Some(rejection);
                    wait = wait.min(ERROR_WAIT);
                }
            }
        }
        let mut fetching = Fetching::new(service, self.session, replicas);
        fetching.prepare(&self.settings).await;
        self.answer.lock_ms = fetching.lock_ms().unwrap_or(self.answer.lock_ms);
        // The client's next request sees the new permissions and settings.
        let interrupted = async {
            tokio::select! {
                biased;
                () = service.shutdown.requested() => {}
                () = service.router.until(|image| !std::ptr::eq(image, Arc::as_ptr(&self.image))) => {}
            }
        };
        fetching.lock(request, wait, interrupted).await;
        fetching.confirm().await;
        fetching
    }
}
