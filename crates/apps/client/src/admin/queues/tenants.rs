//! The limits of single tenants of a queue group.

use highwater_proto::v1;
use highwater_types::queue::QueueRate;

use super::queue_name;
use crate::admin::Admin;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::{wire_enums, wire_structs};

/// The limits of one tenant in each partition. Where it has `None`, the [settings](crate::QueueSettings::tenant_rate) of
/// the queue group apply.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct TenantLimits {
    /// The value of the tenant's header.
    pub tenant: String,
    /// The maximum rate of deliveries.
    pub rate: Option<QueueRate>,
    /// The maximum number of leased messages; 0 is no limit.
    pub concurrency: Option<u32>,
}

impl TenantLimits {
    /// Names a tenant, without any limit of its own.
    #[must_use]
    pub fn new(tenant: impl Into<String>) -> Self {
        Self { tenant: tenant.into(), rate: None, concurrency: None }
    }

    /// Sets the maximum rate of deliveries.
    #[must_use]
    pub fn rate(self, rate: QueueRate) -> Self {
        Self { rate: Some(rate), ..self }
    }

    /// Sets the maximum number of leased messages; 0 is no limit.
    #[must_use]
    pub fn concurrency(self, messages: u32) -> Self {
        Self { concurrency: Some(messages), ..self }
    }
}

/// A limit that holds back the deliverable messages of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum QueueLimit {
    /// The rate of the queue group.
    Rate,
    /// The concurrency of the queue group.
    Concurrency,
    /// Each tenant with a deliverable message is at its limit of rate or concurrency.
    Tenants,
}

wire_structs! {
    TenantLimits => TenantLimits { tenant, rate, concurrency }
}

wire_enums! {
    QueueLimit { Rate, Concurrency, Tenants }
}

impl Admin {
    /// Gives one tenant of a queue group limits of its own. A limit that is `None` stays as it is.
    /// [`Admin::describe_queue`] lists them.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, if 1,000 other tenants have limits, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), Box<dyn std::error::Error>> {
    /// let limits = highwater_client::TenantLimits::new("acme").rate("50/s".parse()?);
    /// admin.set_tenant_limits("emails", "send", limits).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_tenant_limits(&self, topic: &str, group: &str, limits: TenantLimits) -> Result<(), RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        let TenantLimits { tenant, rate, concurrency } = limits;
        let rate = rate.map(|rate| rate.to_string());
        let message = v1::SetTenantLimitsRequest { topic, group, tenant, rate, concurrency, ..Default::default() };
        self.call(RetryPolicy::Idempotent, message, drop).await
    }

    /// Removes the limits of one tenant, so that the settings of the queue group apply to it.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    pub async fn remove_tenant_limits(&self, topic: &str, group: &str, tenant: &str) -> Result<(), RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        let tenant = tenant.to_owned();
        let message = v1::SetTenantLimitsRequest { topic, group, tenant, remove: true, ..Default::default() };
        self.call(RetryPolicy::Idempotent, message, drop).await
    }
}
