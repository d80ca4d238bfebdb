//! What a partition tells about its tenants, so that the workers of a queue can be shared across its partitions, and what
//! it is told in return. Neither is stored.

use std::collections::BTreeMap;

use highwater_types::{message, numbers};

use super::Tenant;

/// The age from which a lease is long. An AMQP channel returns the messages that it cannot use sooner.
pub const LONG_LEASE_MS: u64 = 250;
/// The time after which [`Starts`] no longer apply, so that the loss of their sender stops no tenant.
pub const STARTS_VALID_MS: u64 = 1_000;
/// The time after its last request for which a worker with a selector counts as present.
pub const SELECTOR_VALID_MS: u64 = 10_000;
/// The most tenants that a partition reports for having leases.
pub const HOLDERS_MAX: usize = 64;
/// The most tenants that it reports for being next.
pub const WAITING_MAX: usize = 16;

/// The tenants that are held back, each with the number of further leases that it may have.
pub type Starts = BTreeMap<Tenant, u32>;

numbers! { Tenant }

/// The use of the workers in one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub leased: u32,
    /// The long leases among them.
    pub long: u32,
    /// The short leases without a deadline. An AMQP consumer may have no room for these messages, and return them.
    pub provisional: u32,
    /// The attempts that have ended since the last report, without those of tenants that are held back.
    pub finished: u32,
    /// About how many tenants have a deliverable message.
    pub waiting: u32,
    /// True if not every worker takes every message, so that a free worker may be of no use to a waiting tenant.
    pub is_selective: bool,
    /// Those with the most leases, those that are next, and those that are held back.
    pub tenants: Vec<TenantUsage>,
}

message! { Usage { leased = 1, long = 2, provisional = 3, finished = 4, waiting = 5, is_selective = 6, tenants = 7 } }

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TenantUsage {
    pub tenant: Tenant,
    pub leased: u32,
    pub long: u32,
    /// The priority of its next message; `None` if it has no deliverable one.
    pub priority: Option<u8>,
    /// True if it or the queue is at a limit, or has reached one on leases since the last report.
    pub is_limited: bool,
}

message! { TenantUsage { tenant = 1, leased = 2, long = 3, priority = 4, is_limited = 5 } }
