//! The calls that collect the usage of a queue's partitions, and that hold tenants back there. They need feature level 27.

use std::time::Duration;

use futures_util::future::{BoxFuture, join, join_all};
use highwater_api_core::{Result, Service, locked};
use highwater_api_queues::usage::{hold_back, usage_of};
use highwater_api_relay::{Handlers, NodeCall};
use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::GroupId;
use highwater_groups::queue::usage::Starts;
use highwater_types::{NodeId, PartitionId, TopicId, TopicPartition, message};
use tokio::time::timeout;

use crate::FairnessService;
use crate::service::QueueKey;
use crate::sharing::Report;

const FORMAT: u8 = 0x50;
/// The longest wait for a partition. A round goes on without one that is late.
const PARTITION_TIMEOUT: Duration = Duration::from_millis(400);
/// The same for another node.
const CALL_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug)]
struct ReportUsage {
    topic: TopicId,
    group: GroupId,
    caller: NodeId,
}

message! { ReportUsage { topic = 1, group = 2, caller = 3 } }

/// The reports of the partitions that a node leads.
#[derive(Debug)]
pub(crate) struct NodeUsage {
    pub(crate) node: NodeId,
    pub(crate) reports: Vec<Report>,
}

message! { NodeUsage { node = 1, reports = 2 } }

impl NodeCall for ReportUsage {
    const FORMAT: u8 = FORMAT;
    const PATH: &'static [u32] = &[1];

    type Head = ();
    type Reply = NodeUsage;

    fn answer<'a>(&'a self, service: &'a Service, (): &'a ()) -> BoxFuture<'a, Result<NodeUsage>> {
        Box::pin(async move {
            let service = FairnessService::of(service);
            let queue = (self.topic, self.group.clone());
            locked(&service.state().asked).insert((queue, self.caller), service.clock.instant());
            Ok(service.usage_here(self).await)
        })
    }
}

#[derive(Debug)]
struct HoldBack {
    topic: TopicId,
    group: GroupId,
    starts: Vec<(PartitionId, Starts)>,
}

message! { HoldBack { topic = 1, group = 2, starts = 3 } }

impl NodeCall for HoldBack {
    const FORMAT: u8 = FORMAT;
    const PATH: &'static [u32] = &[2];

    type Head = ();
    type Reply = ();

    fn answer<'a>(&'a self, service: &'a Service, (): &'a ()) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            FairnessService::of(service).hold_back_here(self).await;
            Ok(())
        })
    }
}

pub(crate) fn register_calls(handlers: &mut Handlers) {
    handlers.register::<ReportUsage>();
    handlers.register::<HoldBack>();
}

impl FairnessService {
    /// Returns the usage on all nodes that answer in time.
    pub(crate) async fn usage_everywhere(&self, (topic, group): &QueueKey) -> Vec<NodeUsage> {
        let call = ReportUsage { topic: *topic, group: group.clone(), caller: self.router.node() };
        let others = self.reached_nodes();
        let (own, mut usages) = join(self.usage_here(&call), self.ask_each(&others, &call, CALL_TIMEOUT)).await;
        usages.push(own);
        usages
    }

    /// Tells partitions of a node which tenants to hold back. A failure needs no retry, because the next round follows.
    pub(crate) async fn hold_back_at(
        &self,
        node: NodeId,
        (topic, group): &QueueKey,
        starts: Vec<(PartitionId, Starts)>,
    ) {
        let call = HoldBack { topic: *topic, group: group.clone(), starts };
        if node == self.router.node() {
            self.hold_back_here(&call).await;
        } else if !call.starts.is_empty() {
            self.ask_each(&[node], &call, CALL_TIMEOUT).await;
        }
    }

    async fn usage_here(&self, call: &ReportUsage) -> NodeUsage {
        let is_led =
            |id: TopicPartition, handle: &PartitionHandle| id.topic == call.topic && handle.leadership().serves_writes;
        let led = self.router.open_partitions_where(is_led);
        let reports = join_all(led.iter().map(|(id, handle)| report_of(id.partition, handle, &call.group))).await;
        NodeUsage { node: self.router.node(), reports: reports.into_iter().flatten().collect() }
    }

    async fn hold_back_here(&self, call: &HoldBack) {
        let in_partition = async |(partition, starts): &(PartitionId, Starts)| {
            let handle = self.router.open_partition(TopicPartition { topic: call.topic, partition: *partition })?;
            timeout(PARTITION_TIMEOUT, hold_back(&handle, &call.group, starts.clone())).await.ok()
        };
        let mut requests = Vec::new();
        for starts in &call.starts {
            requests.push(in_partition(starts));
        }
        join_all(requests).await;
    }
}

async fn report_of(partition: PartitionId, handle: &PartitionHandle, group: &GroupId) -> Option<Report> {
    let (usage, streams) = timeout(PARTITION_TIMEOUT, usage_of(handle, group)).await.ok()??;
    Some(Report { partition, usage, streams })
}
