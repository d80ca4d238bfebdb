//! The operations that store records, and what a front needs to know before it reads some.

use std::pin::pin;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use highwater_api_log::topics::check_name;
use highwater_api_queues::summary::Summary;
use highwater_api_queues::{Terms, Worker};
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_types::{FeatureLevel, Operation, TopicId};

use super::Client;
use crate::summary::TopicFlow;
use crate::{ProduceCall, Publish, Published, Result};

/// A topic that the client may read.
#[derive(Clone, Copy, Debug)]
pub struct ReadableTopic {
    /// The id, which differs from that of an earlier topic with the same name.
    pub id: TopicId,
    /// The number of partitions.
    pub partitions: u32,
}

impl Client {
    /// Stores one batch.
    pub fn produce(&self, call: ProduceCall) -> BoxFuture<'_, Result<v1::ProduceResponse>> {
        Box::pin(async {
            let stored = self.0.unless_isolated("produce", pin!(self.0.produce(call))).await;
            stored.map_err(|error| self.0.located(error))
        })
    }

    /// Stores messages, and returns their outcomes in order.
    pub fn publish(&self, request: Publish) -> BoxFuture<'_, Result<Vec<Result<Published>>>> {
        Box::pin(async {
            self.check_publish(&request.topic)?;
            self.0.unless_isolated("publish", pin!(self.0.publish(request))).await
        })
    }

    /// Stores the one message of a request, in a batch with those of other requests.
    pub fn publish_one(&self, request: Publish) -> BoxFuture<'_, Result<Published>> {
        Box::pin(async {
            self.check_publish(&request.topic)?;
            self.0.unless_isolated("publish", pin!(self.0.publish_one(request))).await
        })
    }

    /// Makes sure that the queue group for a job exists, so that operators see the job waiting.
    pub fn prepare_job<'a>(&'a self, topic: &'a str, group: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let needs = [Access::topic(Operation::Write, topic), Access::group(Operation::Read, group)];
            let grant = self.0.authorize("prepare_job", &needs, &String::new)?;
            grant.end(self.0.prepare_job(topic, group).await)
        })
    }

    /// Returns a worker that takes the messages of a queue group on its own terms. Creates the group if that is missing.
    pub fn queue_worker<'a>(
        &'a self,
        topic: &'a str,
        group: &'a str,
        name: &'a str,
        terms: Terms,
    ) -> BoxFuture<'a, Result<Worker>> {
        Box::pin(async move {
            self.0.hold(
                "receive_messages",
                &v1::ReceiveRequest { topic: topic.into(), group: group.into(), ..Default::default() },
            )?;
            if terms != Terms::default() {
                self.0.require(FeatureLevel::FOURTEEN, "a lease on other terms")?;
            }
            let mut worker = self.0.poller(topic, group, name, None).await?;
            worker.terms = terms;
            Ok(worker)
        })
    }

    /// Returns a topic that the client is about to read.
    pub fn readable_topic(&self, name: &str) -> Result<ReadableTopic> {
        let name = check_name(name)?;
        self.0.check("read", &Access::topic(Operation::Read, name.as_str()))?;
        let topic = self.0.router.topic(&name)?;
        Ok(ReadableTopic { id: topic.id, partitions: topic.partition_count() })
    }

    /// Does the same, also if another node has just created the topic. Fails if an id is given, and the topic has another.
    pub fn identify_readable_topic<'a>(&'a self, name: &'a str, id: &'a str) -> BoxFuture<'a, Result<ReadableTopic>> {
        Box::pin(async move {
            let checked = check_name(name)?;
            self.0.check("read", &Access::topic(Operation::Read, name))?;
            let id = self.0.identify_topic(&checked, id).await?;
            Ok(ReadableTopic { id, ..self.readable_topic(name)? })
        })
    }

    /// Returns the counts of the topics and queue groups that the client may see, and on request those of consumer
    /// groups.
    pub fn summary(&self, with_groups: bool) -> BoxFuture<'_, Result<Summary>> {
        Box::pin(async move {
            self.0.check_contact("summary")?;
            self.0.with_management_place(pin!(self.0.summary(with_groups).map(Ok))).await
        })
    }

    /// Returns the same without measuring the use of the disks, for periodic callers.
    pub fn summary_of_counts(&self, with_groups: bool) -> BoxFuture<'_, Result<Summary>> {
        Box::pin(async move {
            self.0.check_contact("summary_of_counts")?;
            self.0.with_management_place(pin!(self.0.summary_of_counts(with_groups).map(Ok))).await
        })
    }

    /// Returns the whole summary, after idle queue groups have read their messages to tell the delayed ones from the others.
    pub fn summary_with_delays(&self, with_groups: bool) -> BoxFuture<'_, Result<Summary>> {
        Box::pin(async move {
            self.0.check_contact("summary_with_delays")?;
            self.0.with_management_place(pin!(self.0.summary_for_lists(with_groups, true).map(Ok))).await
        })
    }

    /// Returns the routes into a topic, and those of its dead letters.
    pub fn topic_flow<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Result<TopicFlow>> {
        Box::pin(async move {
            self.0.check("topic_flow", &Access::topic(Operation::Describe, topic))?;
            self.0.with_management_place(pin!(self.0.topic_flow(topic))).await
        })
    }
}
