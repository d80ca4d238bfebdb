//! The few things that the promises ask of a client, in terms that all fronts share.

pub(super) mod amqp;
pub(super) mod amqp10;
pub(super) mod grpc;
pub(super) mod http;
pub(super) mod in_turn;
pub(super) mod lines;
pub(super) mod redis;
pub(super) mod share;
pub(super) mod sqs;

use std::time::Duration;

use async_trait::async_trait;
pub(super) use highwater_tests::history::Told as Outcome;
use tokio::time::{Instant, sleep};

use super::cluster::Cluster;

/// The name of the queue, and of its topic.
pub(super) const QUEUE: &str = "jobs";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Taken {
    pub(super) body: String,
    /// What the driver needs to settle it.
    pub(super) receipt: String,
}

/// One client of one node. It connects again after an error, but repeats no request.
#[async_trait(?Send)]
pub(super) trait Driver {
    fn group(&self) -> &'static str;

    fn hands_leases_over(&self) -> bool {
        true
    }

    /// True if the protocol's ack names only the message, so that it counts whoever holds the message by then.
    fn acks_by_id(&self) -> bool {
        false
    }

    /// True if the protocol lets a client repeat an ack, and cannot tell it that the message was already finished.
    fn may_repeat_acks(&self) -> bool {
        false
    }

    /// False if it gets slices of the log, which hold no memory.
    fn needs_memory(&self) -> bool {
        true
    }

    async fn declare(&mut self);

    async fn publish(&mut self, body: &str) -> Outcome;

    /// Takes one message if there is one now.
    async fn take(&mut self) -> Option<Taken>;

    /// Acks a message, or returns it to the queue after a failed attempt.
    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome;
}

/// Creates a client of a node, with a name that no other one has.
pub(super) type NewDriver = fn(Cluster, usize, &str) -> Box<dyn Driver>;

impl dyn Driver {
    pub(super) async fn publish_all(&mut self, bodies: &[&str]) {
        for body in bodies {
            assert_eq!(self.publish(body).await, Outcome::Done);
        }
    }

    pub(super) async fn take_within(&mut self, seconds: u64) -> Option<Taken> {
        let deadline = Instant::now() + Duration::from_secs(seconds);
        loop {
            match self.take().await {
                None if Instant::now() < deadline => sleep(Duration::from_millis(250)).await,
                taken => return taken,
            }
        }
    }

    /// Takes a message within the time that a failover may need.
    pub(super) async fn next(&mut self) -> Taken {
        self.take_within(10).await.expect("a message arrives")
    }

    pub(super) async fn ack_next(&mut self) -> String {
        let taken = self.next().await;
        assert_eq!(self.settle(&taken, true).await, Outcome::Done);
        taken.body
    }
}

/// A cluster with a queue that its first node leads.
pub(super) struct Scene {
    pub(super) cluster: Cluster,
    new: NewDriver,
    partitions: u32,
    /// The name of the queue, if it is attached to its topic.
    attached: Option<&'static str>,
}

impl Scene {
    pub(super) async fn new(cluster: &Cluster, new: NewDriver) -> Self {
        new(cluster.clone(), cluster.size() - 1, "owner").declare().await;
        Self::of_existing(cluster, new).await
    }

    pub(super) async fn of_existing(cluster: &Cluster, new: NewDriver) -> Self {
        cluster.lead(QUEUE, 0).await;
        let image = cluster.machine(0).serving().unwrap().router.image();
        let partitions = image.topic_named(QUEUE).unwrap().partition_count();
        Self { cluster: cluster.clone(), new, partitions, attached: None }
    }

    /// Notes that the clients work on the attached queue with this name.
    pub(super) fn attached_as(self, name: &'static str) -> Self {
        Self { attached: Some(name), ..self }
    }

    /// Returns the queue group on which a client works.
    pub(super) fn group_of(&self, client: &dyn Driver) -> &'static str {
        self.attached.unwrap_or(client.group())
    }

    /// Has one node lead all partitions.
    pub(super) async fn lead(&self, node: usize) {
        for partition in 0..self.partitions {
            self.cluster.lead_partition(QUEUE, partition, node).await;
        }
    }

    /// Checks that these messages were delivered, and with one partition also their order.
    #[track_caller]
    pub(super) fn assert_delivered<const N: usize>(&self, mut delivered: [&str; N], mut published: [&str; N]) {
        if self.partitions > 1 {
            delivered.sort_unstable();
            published.sort_unstable();
        }
        assert_eq!(delivered, published);
    }

    /// Returns a client of the last node.
    pub(super) fn client(&self, name: &str) -> Box<dyn Driver> {
        self.client_at(self.cluster.size() - 1, name)
    }

    /// Does the same for a user, whose password is its name.
    pub(super) fn client_of(&self, user: &'static str) -> Box<dyn Driver> {
        (self.new)(self.cluster.as_user(user), self.cluster.size() - 1, user)
    }

    pub(super) fn client_at(&self, node: usize, name: &str) -> Box<dyn Driver> {
        (self.new)(self.cluster.clone(), node, name)
    }
}
