//! Limits on rate and concurrency: checks those in the settings, and changes those of single tenants.

use std::collections::BTreeMap;

use highwater_api_core::error::{ApiError, Result};
use highwater_groups::queue::lease_table::Limit;
use highwater_groups::queue::{Answer, Command, GroupId, QueueConfig, TenantChange, TenantLimits};
use highwater_proto::{methods, v1};
use highwater_types::{FeatureLevel, TopicName};

use crate::outcomes::mismatched;
use crate::partitions::LedPartition;
use crate::{QueueService, settings};

impl QueueService {
    /// Changes the limits of one tenant in all partitions. A partition that gets the queue group later copies them from the
    /// first one.
    pub async fn set_tenant_limits(&self, request: v1::SetTenantLimitsRequest) -> Result<v1::SetTenantLimitsResponse> {
        self.require(FeatureLevel::QUEUE_LIMITS, "a limit for a tenant")?;
        let group = &GroupId::new(&request.group)?;
        let limits = limits_of(request.rate.as_deref(), request.concurrency)?;
        if limits == TenantLimits::default() && !request.remove {
            return Err(ApiError::invalid("give the tenant a rate or a concurrency, or remove its limits"));
        }
        let change = &TenantChange { tenant: request.tenant.clone(), resets: request.remove, limits };
        let set = |led: LedPartition| async move {
            match led.handle.queues().ask(group, Command::LimitTenants { changes: vec![change.clone()] }).await? {
                Answer::LimitTenants(Ok(())) => Ok(v1::SetTenantLimitsResponse {}),
                Answer::LimitTenants(Err(error)) => Err(ApiError::invalid(error.to_string())),
                other => Err(mismatched(&other)),
            }
        };
        self.at_partitions(methods::SET_TENANT_LIMITS, &request, set, |_| v1::SetTenantLimitsResponse {}).await
    }

    /// Refuses the limits in a request that the cluster could not enforce.
    pub(crate) fn check_limits(&self, request: &v1::SetQueueRequest) -> Result<()> {
        let v1::QueueSettings { rate, concurrency, tenant_header, tenant_rate, tenant_concurrency, .. } =
            request.settings.clone().unwrap_or_default();
        let given = v1::QueueSettings {
            rate,
            concurrency,
            tenant_header,
            tenant_rate,
            tenant_concurrency,
            ..Default::default()
        };
        let config = settings::changed(QueueConfig::default(), &given)?;
        if config.uses_limits() || !request.tenant_limits.is_empty() {
            self.require(FeatureLevel::QUEUE_LIMITS, "a limit on rate or concurrency, or a tenant header")?;
        }
        if request.settings.as_ref().is_some_and(|settings| settings.replace_within_ms() > 0) {
            self.require(FeatureLevel::SCHEDULES, "replacing waiting messages")?;
        }
        if !request.tenant_limits.is_empty() && !request.if_missing {
            return Err(ApiError::invalid("SetQueue does not change tenant_limits; use SetTenantLimits"));
        }
        if config.concurrency == 0 || request.partition.is_some() {
            return Ok(());
        }
        let partitions = self.router.topic(&TopicName::new(&request.topic)?)?.partition_count();
        if config.concurrency < partitions {
            return Err(ApiError::invalid(format!(
                "the concurrency is divided among the {partitions} partitions of topic '{}', so it must be at least \
                 {partitions}; for less, use a topic with fewer partitions",
                request.topic
            )));
        }
        Ok(())
    }
}

fn limits_of(rate: Option<&str>, concurrency: Option<u32>) -> Result<TenantLimits> {
    Ok(TenantLimits { rate: rate.map(settings::parse).transpose()?, concurrency })
}

/// Returns the changes that give tenants these limits.
pub(crate) fn changes_of(tenants: &[v1::TenantLimits]) -> Result<Vec<TenantChange>> {
    let change = |given: &v1::TenantLimits| {
        let limits = limits_of(given.rate.as_deref(), given.concurrency)?;
        Ok(TenantChange { tenant: given.tenant.clone(), resets: true, limits })
    };
    tenants.iter().map(change).collect()
}

pub(crate) fn to_wire(tenants: &BTreeMap<String, TenantLimits>) -> Vec<v1::TenantLimits> {
    let convert = |(tenant, limits): (&String, &TenantLimits)| v1::TenantLimits {
        tenant: tenant.clone(),
        rate: limits.rate.map(|rate| rate.to_string()),
        concurrency: limits.concurrency,
    };
    tenants.iter().map(convert).collect()
}

pub(crate) const fn limit_to_wire(limit: Option<Limit>) -> v1::QueueLimit {
    match limit {
        None => v1::QueueLimit::Unspecified,
        Some(Limit::Rate) => v1::QueueLimit::Rate,
        Some(Limit::Concurrency) => v1::QueueLimit::Concurrency,
        Some(Limit::Tenants) => v1::QueueLimit::Tenants,
    }
}
