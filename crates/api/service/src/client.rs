//! The handle through which a request reaches the operations. Its methods, in the modules below, are all that a front can
//! ask of the node.
//!
//! Invariant: an operation begins with `Service::authorize` or checks each thing that it touches, and a list has only
//! what the client may see. The module `tests` calls every operation for a user without rules.

mod access;
mod append;
mod calls;
mod classic_groups;
mod classic_offsets;
mod cluster;
mod consumer_groups;
mod fetch;
mod group_settings;
mod logs;
mod lookups;
mod management;
mod messages;
mod mirrors;
mod named_streams;
mod share_groups;
mod share_records;
mod sqs;
mod streams;
#[cfg(test)]
mod tests;
mod topics;
mod topology;
mod transactions;
mod webhooks;

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::answer_places::Places;
use highwater_metadata::Access;
use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use highwater_runtime::clock::Clock;
use highwater_types::{Operation, ResourceKind};

pub use self::append::{Append, LogStart, PendingBatch, Queued, Received, StoredBatch};
pub use self::classic_groups::LeftMembers;
pub use self::classic_offsets::{GroupCommit, GroupFetch, GroupOffset, GroupOffsets, InTransaction, OffsetTopics};
pub use self::logs::{FoundOffset, KnownProducer, LedPartition};
pub use self::messages::ReadableTopic;
use crate::{AdminService, Budget, Waiting};
use highwater_api_core::Service;

/// Usual requests stay below this, so they never wait behind large ones.
const UNCOUNTED_DECODED_BYTES_MAX: usize = 256 << 10;

/// The client of one request, which [`Session::request`](crate::Session::request) returns. It knows the user, the
/// address, the protocol and the listener. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Client(AdminService);

impl Client {
    pub(crate) fn new(service: Service) -> Self {
        Self(service.into())
    }

    #[cfg(test)]
    pub(crate) fn service(&self) -> &Service {
        &self.0
    }

    /// Returns the name of the user, if there is one.
    pub fn user(&self) -> Option<&str> {
        self.0.login().name()
    }

    pub fn address(&self) -> Option<IpAddr> {
        self.0.address()
    }

    /// Returns who gets a share for this client; `None` if it has no user, and so may use whole budgets.
    pub fn holder(&self) -> Option<&Holder> {
        self.0.holder()
    }

    /// Returns the client's share of a budget.
    pub fn budget(&self, budget: Budget) -> ByteBudget {
        self.0.budget(budget)
    }

    /// Waits for the memory that a request may take once it is decoded. The front keeps the permit until it has the answer.
    pub async fn admit_decoded(&self, bytes: usize) -> crate::Result<Option<BytePermit>> {
        // The first node has counted a forwarded call. Counted twice, the calls of two nodes could wait for each other.
        if bytes <= UNCOUNTED_DECODED_BYTES_MAX || self.0.is_of_cluster() {
            return Ok(None);
        }
        let permit = self.budget(Budget::DecodedRequests).acquire(bytes.min(highwater_json::TREE_BYTES_MAX)).await?;
        // Large requests that never wait would otherwise all run before the thread reads its sockets again.
        tokio::task::yield_now().await;
        Ok(Some(permit))
    }

    /// Lets a request take turns with the user's other requests, so that thousands of them do not hold up other users.
    /// The front must poll the result until it ends or is dropped, because those others wait for it.
    pub async fn in_turn<T>(&self, request: Pin<&mut impl Future<Output = T>>) -> T {
        self.0.in_turn(Places::Calls, request).await
    }

    /// Takes the memory of a decoded request that may wait for long.
    ///
    /// # Errors
    /// When the user's other requests of this kind have taken it.
    pub fn admit_waiting(&self, kind: Waiting, bytes: usize) -> crate::Result<Option<BytePermit>> {
        self.0.admit_waiting(kind, bytes)
    }

    /// Checks that the client may publish to a topic, for a front that knows the topic before it reads the messages.
    ///
    /// # Errors
    /// When it may not.
    pub fn check_publish(&self, topic: &str) -> crate::Result<()> {
        self.0.check("publish", &Access::topic(Operation::Write, topic))
    }

    /// Checks that the client may close connections. One that may not see them would otherwise find none, and succeed.
    ///
    /// # Errors
    /// When it may not.
    pub fn check_close_clients(&self) -> crate::Result<()> {
        self.0.check("close_client", &Access::cluster(Operation::Alter))
    }

    /// Returns whether the client may see the connections of a user.
    pub fn sees_connection(&self, user: Option<&str>) -> bool {
        self.0.sees_connection(user)
    }

    /// Waits for the memory of an answer, if it is large. The front keeps the permit until the answer is sent.
    pub fn admit_answer(&self, bytes: usize) -> BoxFuture<'_, crate::Result<Option<BytePermit>>> {
        Box::pin(async move { Ok(self.0.reader_memory().admit_bytes(self.0.holder(), bytes).await?) })
    }

    /// Does work that grows with a request or an answer on another thread, in turn with the user's other such work.
    pub fn aside<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BoxFuture<'_, crate::Result<T>> {
        Box::pin(self.0.matching().aside(work))
    }

    /// Returns the time since the node has started.
    pub fn uptime(&self) -> Duration {
        self.0.cluster_description.uptime()
    }

    /// Returns the node's clock.
    pub fn clock(&self) -> &Clock {
        &self.0.clock
    }

    /// Returns how long the client has to pause for what it has used, in a protocol that reports this.
    pub fn throttle_time(&self) -> Duration {
        self.0.request.session.throttle.left(self.0.clock.instant())
    }

    /// Returns whether an operation of this request failed because the login is no longer valid. A protocol without an
    /// error for that closes the connection, so that the client logs in again.
    pub fn has_lost_login(&self) -> bool {
        self.0.request.has_lost_login.load(Ordering::Relaxed)
    }

    /// Returns whether the node is cut off from its cluster, and so refuses this client's operations.
    pub fn is_turned_away(&self) -> bool {
        self.0.check_contact("").is_err()
    }

    /// Returns those operations on a resource that the rules allow the client, so that a tool can offer only these.
    pub fn allowed_operations(&self, resource: ResourceKind, name: &str) -> Vec<Operation> {
        self.0.allowed_operations(resource, name)
    }
}
