//! `DescribeClientQuotas` and `AlterClientQuotas`: the quotas, as Kafka's tools manage them.

use highwater_service::quotas::{LimitChange, kind_of};
use highwater_types::QuotaEntity;
use tokio::task::coop::consume_budget;

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::{Fault, cluster_refusal};
use super::wire::{Malformed, Reader, Writer};

const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";
/// The ways in which a filter selects an entity: by its name, only the default, or any.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

/// Selects the entities that have a part of this type.
struct Component {
    kind: String,
    how: i8,
    name: Option<String>,
}

impl Component {
    fn selects(&self, entity: &QuotaEntity) -> bool {
        let part = part_of(entity, &self.kind);
        part.is_some_and(|name| match self.how {
            EXACT => Some(name) == self.name.as_deref(),
            DEFAULT => name.is_empty(),
            _ => true,
        })
    }
}

fn part_of<'a>(entity: &'a QuotaEntity, kind: &str) -> Option<&'a str> {
    match kind {
        USER => entity.user.as_deref(),
        CLIENT_ID => entity.client_id.as_deref(),
        IP => entity.ip.as_deref(),
        _ => None,
    }
}

pub(super) fn describe(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let components =
        call.body.structs(|body| Ok(Component { kind: body.text()?, how: body.i8()?, name: body.nullable_text()? }))?;
    let is_strict = call.body.bool()?;
    call.body.tags()?;
    let found = context.client.quotas().map_err(cluster_refusal).and_then(|quotas| {
        check(&components)?;
        let parts =
            |entity: &QuotaEntity| [USER, CLIENT_ID, IP].iter().filter(|kind| part_of(entity, kind).is_some()).count();
        let is_selected = |entity: &QuotaEntity| {
            components.iter().all(|component| component.selects(entity))
                && (!is_strict || parts(entity) == components.len())
        };
        Ok(quotas.into_iter().filter(|quota| is_selected(&quota.entity)).collect::<Vec<_>>())
    });
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&found));
    body.nullable_text(message_of(&found));
    body.structs(found.unwrap_or_default(), |body, quota| {
        write_entity(body, &quota.entity);
        body.structs(quota.limits, |body, (kind, limit)| {
            body.text(kind.name());
            body.f64(limit);
        });
    });
    body.tags();
    Ok(body)
}

fn check(components: &[Component]) -> Result<(), Refusal> {
    match components.iter().find(|component| !matches!(component.how, EXACT | DEFAULT | SPECIFIED)) {
        Some(component) => Err(invalid(format!("unsupported match type {}", component.how))),
        None => Ok(()),
    }
}

struct Alteration {
    entity: Vec<(String, Option<String>)>,
    changes: Vec<(String, f64, bool)>,
}

pub(super) async fn alter(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let alterations = call.body.structs(read)?;
    let is_validate_only = call.body.bool()?;
    call.body.tags()?;
    let mut results = Vec::with_capacity(alterations.len());
    for Alteration { entity, changes } in alterations {
        consume_budget().await;
        let mut known = QuotaEntity::default();
        let (changes, fault) = Fault::split(fill(&mut known, &entity).and_then(|()| changes_of(changes)));
        let altered = context.client.change_quota(known, changes, is_validate_only).await;
        let altered = altered.map_err(|failure| fault.of_cluster(failure));
        results.push((entity, altered));
    }
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (entity, altered)| {
        body.i16(code_of(&altered));
        body.nullable_text(message_of(&altered));
        body.structs(entity, |body, (kind, name)| {
            body.text(&kind);
            body.nullable_text(name.as_deref());
        });
    });
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader) -> Result<Alteration, Malformed> {
    let entity = body.structs(|body| Ok((body.text()?, body.nullable_text()?)))?;
    let changes = body.structs(|body| Ok((body.text()?, body.f64()?, body.bool()?)))?;
    Ok(Alteration { entity, changes })
}

/// Sets the parts of an entity that a request names.
fn fill(entity: &mut QuotaEntity, parts: &[(String, Option<String>)]) -> Result<(), Refusal> {
    for (kind, name) in parts {
        let part = match kind.as_str() {
            USER => &mut entity.user,
            CLIENT_ID => &mut entity.client_id,
            IP => &mut entity.ip,
            _ => return Err(invalid(format!("unsupported quota entity type '{kind}'"))),
        };
        // No name stands for the default.
        *part = Some(name.clone().unwrap_or_default());
    }
    Ok(())
}

fn changes_of(changes: Vec<(String, f64, bool)>) -> Result<Vec<LimitChange>, Refusal> {
    let change = |(name, limit, is_removed): (String, f64, bool)| {
        let kind = kind_of(&name)?;
        let whole = || format!("{limit:.0}").parse().map_err(|_| invalid(format!("{name} cannot be {limit}")));
        Ok((kind, if is_removed { None } else { Some(whole()?) }))
    };
    changes.into_iter().map(change).collect()
}

fn invalid(message: String) -> Refusal {
    Refusal::new(KafkaCode::INVALID_REQUEST, message)
}

fn write_entity(body: &mut Writer, entity: &QuotaEntity) {
    let parts = [USER, CLIENT_ID, IP].into_iter().filter_map(|kind| Some((kind, part_of(entity, kind)?)));
    body.structs(parts.collect::<Vec<_>>(), |body, (kind, name)| {
        body.text(kind);
        body.nullable_text(Some(name).filter(|name| !name.is_empty()));
    });
}
