//! `DescribeClientQuotas` and `AlterClientQuotas`: the quotas, as Kafka's tools manage them.

use highwater_service::quotas::QuotaChange;
use highwater_types::{Operation, QuotaEntity, QuotaKind};

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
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
    let found = check(&components, context).map(|()| {
        let parts =
            |entity: &QuotaEntity| [USER, CLIENT_ID, IP].iter().filter(|kind| part_of(entity, kind).is_some()).count();
        let is_selected = |entity: &QuotaEntity| {
            components.iter().all(|component| component.selects(entity))
                && (!is_strict || parts(entity) == components.len())
        };
        context.service.quotas().into_iter().filter(|quota| is_selected(&quota.entity)).collect::<Vec<_>>()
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

fn check(components: &[Component], context: &Context) -> Result<(), Refusal> {
    context.check_cluster(Operation::DescribeConfigs)?;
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
        let altered = match checked(&entity, changes, context) {
            Ok((known, changes)) if !is_validate_only => {
                context.service.change_quota(known, changes).await.map_err(Refusal::from)
            }
            Ok(_) => Ok(()),
            Err(refusal) => Err(refusal),
        };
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

fn checked(
    parts: &[(String, Option<String>)],
    changes: Vec<(String, f64, bool)>,
    context: &Context,
) -> Result<(QuotaEntity, Vec<QuotaChange>), Refusal> {
    let names = || parts.iter().map(|(kind, name)| format!("{kind}:{}", name.as_deref().unwrap_or("*")));
    let about = || format!("quota:{}", names().collect::<Vec<_>>().join(","));
    context.check_cluster_about(Operation::AlterConfigs, about)?;
    let mut entity = QuotaEntity::default();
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
    let change = |(name, limit, is_removed): (String, f64, bool)| {
        let names = || QuotaKind::ALL.map(QuotaKind::name).join(", ");
        let unknown = || invalid(format!("unknown quota '{name}'; valid quotas are {}", names()));
        let kind = QuotaKind::from_name(&name).ok_or_else(unknown)?;
        let whole = || format!("{limit:.0}").parse().map_err(|_| invalid(format!("{name} cannot be {limit}")));
        Ok(QuotaChange { kind, limit: if is_removed { None } else { Some(whole()?) } })
    };
    Ok((entity, changes.into_iter().map(change).collect::<Result<_, Refusal>>()?))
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
