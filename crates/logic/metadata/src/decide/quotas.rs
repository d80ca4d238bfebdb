//! Decisions about quotas.

use std::net::IpAddr;

use highwater_types::{FeatureLevel, QuotaEntity, QuotaKind};

use super::{done, unchanged};
use crate::command::{CommandError, Context, Decision};
use crate::image::MetadataImage;
use crate::quota::{QUOTAS_MAX, Quota, QuotaChange};
use crate::record::MetadataRecord;

/// The longest name in an entity, in bytes.
const NAME_BYTES_MAX: usize = 256;

pub(super) fn alter(
    image: &MetadataImage,
    entity: &QuotaEntity,
    changes: &[QuotaChange],
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::THREE, "a quota")?;
    let known = image.quotas().get(entity);
    let refused = |reason| CommandError::InvalidQuota { entity: entity.to_string(), reason };
    if let Some(reason) = invalid(entity) {
        return Err(refused(reason));
    }
    let mut limits = known.cloned().unwrap_or_default();
    for QuotaChange { kind, limit } in changes {
        if (*kind == QuotaKind::ConnectionCreationRate) != entity.ip.is_some() {
            return Err(refused(
                "connection_creation_rate applies only to IP addresses, and the other limits only to users and clients",
            ));
        }
        match limit {
            Some(0) => return Err(refused("limit must be at least 1")),
            Some(limit) => drop(limits.insert(*kind, *limit)),
            None => drop(limits.remove(kind)),
        }
    }
    if known.is_none() && image.quotas().len() >= QUOTAS_MAX {
        return Err(CommandError::TooManyQuotas);
    }
    match known {
        Some(known) if *known == limits => unchanged(),
        None if limits.is_empty() => unchanged(),
        _ => done(vec![MetadataRecord::QuotaSet(Quota { entity: entity.clone(), limits })]),
    }
}

/// Returns what is wrong with an entity, if anything.
fn invalid(entity: &QuotaEntity) -> Option<&'static str> {
    let QuotaEntity { user, client_id, ip } = entity;
    let mut names = [user, client_id].into_iter().flatten();
    match ip.as_deref() {
        None if user.is_none() && client_id.is_none() => Some("it must name a user, a client or an IP address"),
        None if names.any(|name| name.len() > NAME_BYTES_MAX || name.contains(char::is_control)) => {
            Some("name exceeds the limit of 256 characters")
        }
        None => None,
        Some(_) if user.is_some() || client_id.is_some() => {
            Some("an IP address cannot be combined with a user or a client")
        }
        Some(ip) if !ip.is_empty() && ip.parse::<IpAddr>().is_err() => Some("it is not a valid IP address"),
        Some(_) => None,
    }
}
