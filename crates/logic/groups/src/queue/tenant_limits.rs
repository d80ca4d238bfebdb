//! The limits of single tenants, which replace those that the settings of a queue group give each tenant.

use std::collections::BTreeMap;

use highwater_types::message;
use highwater_types::queue::QueueRate;
use highwater_types::queue::settings::ENTRIES_MAX;

use super::limits::{LIMITED_TENANTS_MAX, TENANT_BYTES_MAX};

/// The limits of one tenant. Where it has none of its own, those of the settings apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TenantLimits {
    pub rate: Option<QueueRate>,
    /// 0 is no limit.
    pub concurrency: Option<u32>,
}

message! { TenantLimits { rate = 1, concurrency = 2 } }

/// A change of the limits of one tenant. It names only what changes, so that two concurrent changes both take effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantChange {
    /// The value of the tenant's header.
    pub tenant: String,
    /// True if the tenant first loses the limits that it has.
    pub resets: bool,
    pub limits: TenantLimits,
}

message! { TenantChange { tenant = 1, resets = 2, limits = 3 } }

/// The reason for refusing changes of tenants' limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TenantError {
    #[error("the name of a tenant must have 1 to {TENANT_BYTES_MAX} bytes")]
    Name,
    #[error("the concurrency of a tenant must be between 0 and {ENTRIES_MAX}")]
    Concurrency,
    #[error("at most {LIMITED_TENANTS_MAX} tenants of a queue group can have limits of their own; reset some first")]
    TooMany,
}

/// Applies changes to the limits of tenants by name.
pub(super) fn apply(tenants: &mut BTreeMap<String, TenantLimits>, changes: &[TenantChange]) {
    for TenantChange { tenant, resets, limits } in changes {
        let stored = tenants.remove(tenant).unwrap_or_default();
        let before = if *resets { TenantLimits::default() } else { stored };
        let rate = limits.rate.or(before.rate);
        let concurrency = limits.concurrency.or(before.concurrency);
        if rate.is_some() || concurrency.is_some() {
            tenants.insert(tenant.clone(), TenantLimits { rate, concurrency });
        }
    }
}

/// Checks changes to the limits that tenants have now.
///
/// # Errors
/// [`TenantError`].
pub fn check(now: &BTreeMap<String, TenantLimits>, changes: &[TenantChange]) -> Result<(), TenantError> {
    for TenantChange { tenant, limits, .. } in changes {
        if !(1..=TENANT_BYTES_MAX).contains(&tenant.len()) {
            return Err(TenantError::Name);
        }
        if limits.concurrency.is_some_and(|max| u64::from(max) > ENTRIES_MAX) {
            return Err(TenantError::Concurrency);
        }
    }
    let mut next = now.clone();
    apply(&mut next, changes);
    // Changes that were in flight together may have exceeded the maximum. Those tenants can still be changed.
    if next.len() > LIMITED_TENANTS_MAX.max(now.len()) || changes.len() > 2 * LIMITED_TENANTS_MAX {
        return Err(TenantError::TooMany);
    }
    Ok(())
}
