//! The simulated front: the requests of clients to a node, and the node's side of them.
//!
//! It replaces the gRPC front and has as little logic: it decodes, calls and encodes.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_broker::controller::ControllerHandle;
use highwater_broker::coordinator::{self, CoordinatorHandle};
use highwater_broker::node::Node;
use highwater_broker::partition::{PartitionHandle, Position, ReadError, ReadFrom};
use highwater_broker::queues;
use highwater_broker::router::{RouteError, Router};
use highwater_groups::consumer::{Answer, Command, GroupId};
use highwater_groups::queue::{self, QueueConfig};
use highwater_metadata::{AlterTopic, CreateTopic, GROUPS_TOPIC};
use highwater_proto::v1::Acks;
use highwater_runtime::admission::ByteBudget;
use highwater_runtime::clock::Clock;
use highwater_service::ApiError;
use highwater_service::front::{Protocol, Resources, Throttling};
use highwater_service::login::LoginOptions;
use highwater_service::{
    Append, Budget, Client, FetchTopic, Guest, Host, PendingBatch, Received, ServiceOptions, Sizes,
};
use highwater_types::batch::{BatchHeader, records};
use highwater_types::partitioner::partition_of;
use highwater_types::{ErrorCode, NodeId, Offset, PartitionId, TopicId, TopicName};
use tokio::sync::{mpsc, oneshot};

use crate::history::Seen;
use crate::tunnels::Tunnels;

const PROTOCOL: Protocol = Protocol {
    port: highwater_net::Port::GRPC,
    first_byte_timeout: Duration::ZERO,
    login_timeout: None,
    throttling: Throttling::Delay,
    is_monitored: false,
};

/// A request of a client.
#[derive(Clone, Debug)]
pub enum Request {
    ProducerId,
    Produce {
        topic: TopicName,
        partition: u32,
        batch: Bytes,
    },
    Read {
        topic: TopicName,
        partition: u32,
        from: u64,
    },
    End {
        topic: TopicName,
        partition: u32,
    },
    Create {
        topic: TopicName,
        partitions: u32,
        replicas: u32,
    },
    AddPartitions {
        topic: TopicName,
        partitions: u32,
    },
    Delete {
        topic: TopicName,
    },
    Describe {
        topic: TopicName,
    },
    /// A command for the coordinator of a consumer group. With `confirms`, the node first confirms that it still leads.
    Group {
        group: GroupId,
        command: Command,
        confirms: bool,
    },
    /// A command for a queue group on a partition.
    Queue {
        topic: TopicName,
        partition: u32,
        group: GroupId,
        command: queue::Command,
    },
    /// Creates a queue group on a partition.
    MakeQueue {
        topic: TopicName,
        partition: u32,
        group: GroupId,
        config: Box<QueueConfig>,
    },
    /// Returns the state of a queue group on a partition.
    LookAtQueue {
        topic: TopicName,
        partition: u32,
        group: GroupId,
    },
}

/// The answer to a request.
#[derive(Clone, Debug)]
pub enum Response {
    Producer { id: i64, epoch: i16 },
    Stored { base: u64 },
    Records(Read),
    End(u64),
    Topic { id: TopicId },
    Done,
    Group(Answer),
    Queue(queue::Answer),
    QueueState(QueueState),
    Refused { code: ErrorCode, leader: Option<NodeId>, words: String },
}

/// The records that a reader got.
#[derive(Clone, Debug)]
pub struct Read {
    pub records: Vec<(u64, Seen)>,
    pub next: u64,
    pub start: u64,
    pub high_watermark: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct QueueState {
    /// The first message that is neither done nor dead.
    pub first_open: u64,
    pub dead: usize,
    pub is_paused: bool,
}

/// A request with the channel for its answer.
pub struct Call {
    pub request: Request,
    pub reply: oneshot::Sender<Response>,
}

/// An answer that has not arrived yet. An error is a refusal.
type Pending = BoxFuture<'static, Result<Response, Response>>;

/// The parts of a node that answer requests.
#[derive(Clone)]
pub struct Front {
    pub client: Client,
    pub guest: Guest,
    pub tunnels: Tunnels,
    router: Router,
    controller: ControllerHandle,
    budget: ByteBudget,
}

impl Front {
    pub fn new(node: &Node, clock: Clock) -> Self {
        let (router, controller) = (node.router().clone(), node.controller().clone());
        let resources = Resources::new(Sizes::default(), Duration::from_secs(30));
        let budget = resources.budgets.whole(Budget::ProduceRequests).clone();
        let options = ServiceOptions {
            login: LoginOptions::default(),
            audit_topic: None,
            transaction_timeout_max: Duration::MAX,
            clock,
            resources: resources.clone(),
        };
        let host = Host::default();
        let client = host.open(node, options).node_client(&PROTOCOL);
        let (guest, tunnels) = (host.tunnel_guest(&PROTOCOL), Tunnels::new(host, resources, node.peers().clone()));
        Self { client, guest, tunnels, router, controller, budget }
    }

    /// Answers calls until all clients are gone.
    pub async fn serve(self, mut calls: mpsc::Receiver<Call>) {
        while let Some(Call { request, reply }) = calls.recv().await {
            let answer = self.take(request).await;
            tokio::spawn(async move {
                let _client_gone = reply.send(answer.await.unwrap_or_else(|refused| refused));
            });
        }
    }

    /// Takes a request. Batches and commands are decided in the order in which they were sent, as on a client's stream.
    async fn take(&self, request: Request) -> Pending {
        let taken = match request {
            Request::Produce { topic, partition, batch } => self.produce(&topic, partition, batch).await,
            Request::Group { group, command, confirms: false } => self.command(&group, command).await,
            Request::Queue { topic, partition, group, command }
                if !matches!(command, queue::Command::Acquire { .. }) =>
            {
                self.queue_command(&topic, partition, &group, command).await
            }
            other => {
                let front = self.clone();
                Ok(Box::pin(async move { front.answer(other).await }) as Pending)
            }
        };
        taken.unwrap_or_else(|refused| Box::pin(async move { Err(refused) }))
    }

    /// Queues a batch as the server's fronts do; the answer comes when the batch is committed.
    async fn produce(&self, topic: &TopicName, partition: u32, batch: Bytes) -> Result<Pending, Response> {
        // Every other producer speaks Kafka's protocol.
        let producer = BatchHeader::read(&batch).unwrap().producer;
        let is_of_kafka = producer.is_some_and(|producer| producer.id.get() % 2 == 1);
        let request = Append {
            permit: self.budget.acquire(batch.len()).await.unwrap(),
            topics: vec![(
                FetchTopic::Name(topic.to_string()),
                vec![(partition.cast_signed(), Received::Batch(batch))],
            )],
            acks: Ok(Acks::Quorum),
            transactional_id: None,
            adds_partitions: false,
            accepts_any_sequence: is_of_kafka,
        };
        let pending = append_one(&self.client, request).await?;
        Ok(Box::pin(async move { Ok(Response::Stored { base: pending.await?.base_offset.unwrap().get() }) }))
    }

    async fn command(&self, group: &GroupId, command: Command) -> Result<Pending, Response> {
        // A real session finds the ids of its topics in the metadata of its coordinator, which may be behind the client's.
        if let Command::Join(join) = &command
            && let Some(id) =
                join.subscription.iter().flatten().find(|id| self.router.image().topic_by_id(**id).is_none())
        {
            return Err(RouteError::UnknownTopic { topic: TopicName::new(&id.to_string()).unwrap() }.into());
        }
        let asked = self.coordinator(group)?.send(command).await?;
        Ok(Box::pin(async move { Ok(Response::Group(coordinator::received(asked).await?)) }))
    }

    async fn queue_command(
        &self,
        topic: &TopicName,
        partition: u32,
        group: &GroupId,
        command: queue::Command,
    ) -> Result<Pending, Response> {
        let asked = self.partition(topic, partition)?.queues().send(group, command).await?;
        Ok(Box::pin(async move { Ok(Response::Queue(queues::received(asked).await?)) }))
    }

    async fn answer(&self, request: Request) -> Result<Response, Response> {
        Ok(match request {
            Request::ProducerId => {
                let (id, epoch) = self.controller.allocate_producer_id().await?;
                Response::Producer { id: id.get(), epoch: epoch.get() }
            }
            Request::Read { topic, partition, from } => read(&self.partition(&topic, partition)?, from).await?,
            Request::End { topic, partition } => {
                Response::End(self.partition(&topic, partition)?.resolve(Position::End).await?.offset.get())
            }
            Request::Create { topic, partitions, replicas } => {
                let create =
                    CreateTopic { name: topic, partitions, replicas, settings: Vec::new(), is_validate_only: false };
                Response::Topic { id: self.controller.for_user(user()).create_topic(create).await?.id }
            }
            Request::AddPartitions { topic, partitions } => {
                let partitions = Some(partitions);
                let change = AlterTopic { name: topic, set: Vec::new(), unset: Vec::new(), partitions };
                Response::Topic { id: self.controller.alter_topic(change).await?.id }
            }
            Request::Delete { topic } => {
                self.controller.delete_topic(topic).await?;
                Response::Done
            }
            Request::Describe { topic } => Response::Topic { id: self.router.topic(&topic)?.id },
            Request::Group { group, command, .. } => {
                let handle = self.coordinator(&group)?;
                handle.confirm().await?;
                Response::Group(handle.ask(command).await?)
            }
            Request::MakeQueue { topic, partition, group, config } => {
                self.partition(&topic, partition)?.queues().create(&group, *config, false).await?;
                Response::Done
            }
            Request::LookAtQueue { topic, partition, group } => {
                let look = |_: &queue::LeaseTable, queue: &queue::Queue, _: &queue::Context| QueueState {
                    first_open: queue.first_open().get(),
                    dead: queue.dead_count(),
                    is_paused: queue.pause().is_some(),
                };
                Response::QueueState(self.partition(&topic, partition)?.queues().inspect(&group, look).await?)
            }
            Request::Queue { topic, partition, group, command: queue::Command::Acquire { worker, max, terms } } => {
                let (handle, unsent) = (self.partition(&topic, partition)?, queue::Outcome::Unsent);
                let acquired = handle.queues().acquire(&group, worker.clone(), max, terms).await?;
                if !acquired.leases.is_empty()
                    && let Err(error) = handle.queues().confirm_leader().await
                {
                    let outcomes = acquired.leases.iter().map(|lease| (lease.token, unsent.clone())).collect();
                    let _nobody_waits = handle.queues().send(&group, queue::Command::Settle { worker, outcomes }).await;
                    return Err(error.into());
                }
                Response::Queue(queue::Answer::Acquire(acquired))
            }
            Request::Produce { .. } | Request::Queue { .. } => unreachable!("these requests are handled in `take`"),
        })
    }

    fn partition(&self, topic: &TopicName, partition: u32) -> Result<PartitionHandle, RouteError> {
        self.router.partition(topic, PartitionId::new(partition))
    }

    /// Returns the coordinator of a group, chosen as the real front does.
    fn coordinator(&self, group: &GroupId) -> Result<CoordinatorHandle, RouteError> {
        let name = TopicName::new(GROUPS_TOPIC).unwrap();
        let count = self.router.topic(&name)?.partition_count();
        Ok(self.router.coordinator(&name, partition_of(group.as_str().as_bytes(), count))?.for_user(user()))
    }
}

async fn read(partition: &PartitionHandle, from: u64) -> Result<Response, ReadError> {
    let (from, wait) = (Offset::new(from).unwrap(), Duration::from_millis(50));
    let request = ReadFrom { from, bytes_max: 64 << 10, bytes_min: 1, wait, may_follow: false };
    let read = partition.read(request).await?;
    Ok(Response::Records(Read {
        records: read.batches.into_iter().flat_map(seen).collect(),
        next: read.next_offset.get(),
        start: read.log_start.get(),
        high_watermark: read.high_watermark.get(),
    }))
}

/// Queues the one batch of a request.
pub async fn append_one(client: &Client, request: Append) -> Result<PendingBatch, ApiError> {
    let (_, mut partitions) = client.append(request).await.pop().unwrap();
    partitions.pop().unwrap().batch.map_err(|rejection| rejection.error)
}

/// Returns the records of a batch.
pub fn seen(batch: Bytes) -> Vec<(u64, Seen)> {
    let records = records(batch).unwrap().map(Result::unwrap);
    records.map(|record| (record.offset.get(), Seen::read(record.value.as_deref()))).collect()
}

/// Turns the errors of a node into refusals, as the server's fronts do.
impl<E: Into<ApiError>> From<E> for Response {
    fn from(error: E) -> Self {
        let ApiError { code, leader, message, .. } = error.into();
        Self::Refused { code, leader, words: message }
    }
}

/// Returns the user of all clients, so that topics and groups count against a share.
fn user() -> Option<highwater_types::UserName> {
    Some("client".into())
}
