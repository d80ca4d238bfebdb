//! `DescribeAcls`, `CreateAcls` and `DeleteAcls`: the rules about permissions, as Kafka's tools manage them.

use highwater_service::Decoded;
use highwater_service::RuleFilter;
use highwater_types::access::{ANY, ROLE_PREFIX};
use highwater_types::{AccessRule, Operation, ResourceKind};
use tokio::task::coop::consume_budget;

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::Fault;
use super::wire::{Malformed, Reader, Writer};

/// The number that selects everything in a filter.
const ANY_NUMBER: i8 = 1;
/// The kinds of names in a rule; a filter has also `MATCH`, which selects every rule that concerns a name.
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
/// How Kafka writes a user, and how a role is written beside it.
const USER: &str = "User:";
const ROLE: &str = "Role:";

pub(super) fn describe(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let filter = read(&mut call.body)?.filter();
    call.body.tags()?;
    let (filter, fault) = decoded(filter, context);
    let found = context.client.find_rules(filter).map_err(|failure| fault.of_cluster(failure));
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&found));
    body.nullable_text(message_of(&found));
    let mut rules = found.unwrap_or_default();
    let resource = |rule: &AccessRule| (rule.resource, rule.name.clone(), rule.is_prefix);
    rules.sort_by_key(resource);
    let resources: Vec<_> = rules.chunk_by(|one, next| resource(one) == resource(next)).collect();
    body.structs(resources, |body, rules| {
        rules.iter().take(1).for_each(|rule| write_resource(body, rule));
        body.structs(rules, write_access);
    });
    body.tags();
    Ok(body)
}

pub(super) async fn create(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let rules = call.body.structs(read)?;
    call.body.tags()?;
    let mut results = Vec::with_capacity(rules.len());
    for rule in rules {
        consume_budget().await;
        let (rules, fault) = decoded(rule.rule().map(|rule| vec![rule]), context);
        results.push(context.client.add_access_rules(rules).await.map_err(|failure| fault.of_cluster(failure)));
    }
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, added| {
        body.i16(code_of(&added));
        body.nullable_text(message_of(&added));
    });
    body.tags();
    Ok(body)
}

pub(super) async fn delete(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let filters = call.body.structs(read)?;
    call.body.tags()?;
    let mut results = Vec::with_capacity(filters.len());
    for filter in filters {
        consume_budget().await;
        let (filter, fault) = decoded(filter.filter(), context);
        results.push(context.client.remove_selected_rules(filter).await.map_err(|failure| fault.of_cluster(failure)));
    }
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, deleted| {
        body.i16(code_of(&deleted));
        body.nullable_text(message_of(&deleted));
        body.structs(deleted.unwrap_or_default(), |body, rule| {
            body.i16(KafkaCode::NONE.number());
            body.nullable_text(None);
            write_resource(body, &rule);
            write_access(body, &rule);
        });
    });
    body.tags();
    Ok(body)
}

/// Writes the filter that selects all rules, for the source of a mirror.
pub(super) fn write_any(body: &mut Writer) {
    body.i8(ANY_NUMBER);
    body.nullable_text(None);
    body.i8(ANY_NUMBER);
    body.nullable_text(None);
    body.nullable_text(None);
    body.i8(ANY_NUMBER);
    body.i8(ANY_NUMBER);
}

/// A rule of a source, or its description if no rule here can express it.
type Described = Result<AccessRule, String>;

/// Reads the answer to that filter: its error code, and the rules.
pub(super) fn read_described(body: &mut Reader) -> Result<(i16, Vec<Described>), Malformed> {
    let (_throttle, code, _message) = (body.i32()?, body.i16()?, body.nullable_text()?);
    let resources = body.structs(|body| {
        // Each rule gets a copy of the name. A longer one is refused anyway.
        let (resource, name, form) = (body.i8()?, body.text()?.chars().take(257).collect::<String>(), body.i8()?);
        body.structs(|body| {
            let (principal, host, operation, permission) = (body.text()?, body.text()?, body.i8()?, body.i8()?);
            let text = format!("{} {principal} on '{name}'", if permission == DENY { "deny" } else { "allow" });
            let (name, principal, host) = (Some(name.clone()), Some(principal), Some(host));
            Ok(Fields { resource, name, form, principal, host, operation, permission }
                .rule()
                .map_err(|refusal| format!("{text}: {}", refusal.message)))
        })
    })?;
    Ok((code, resources.concat()))
}

/// Returns the argument for an operation on rules. Kafka's tools expect a refusal where rules have no effect.
fn decoded<T>(argument: Result<T, Refusal>, context: &Context) -> (Decoded<T>, Fault) {
    let message = "the cluster has no users, so everybody may do everything; create a user first";
    Fault::split(match context.client.has_users() {
        true => argument,
        false => Err(Refusal::new(KafkaCode::SECURITY_DISABLED, message)),
    })
}

/// The fields of a rule or of a filter, which may leave out its texts.
struct Fields {
    resource: i8,
    name: Option<String>,
    form: i8,
    principal: Option<String>,
    host: Option<String>,
    operation: i8,
    permission: i8,
}

fn read(body: &mut Reader) -> Result<Fields, Malformed> {
    Ok(Fields {
        resource: body.i8()?,
        name: body.nullable_text()?,
        form: body.i8()?,
        principal: body.nullable_text()?,
        host: body.nullable_text()?,
        operation: body.i8()?,
        permission: body.i8()?,
    })
}

impl Fields {
    fn rule(self) -> Result<AccessRule, Refusal> {
        Ok(AccessRule {
            user: user_of(&self.principal.unwrap_or_default())?,
            resource: resource_of(self.resource)?,
            name: self.name.unwrap_or_default(),
            is_prefix: is_prefix(self.form)?,
            operation: operation_of(self.operation)?,
            host: self.host.unwrap_or_default(),
            is_denied: is_denied(self.permission)?,
        })
    }

    fn filter(self) -> Result<RuleFilter, Refusal> {
        let given = |number: i8| Some(number).filter(|number| *number != ANY_NUMBER);
        Ok(RuleFilter {
            // As in Kafka, a principal that no rule can have selects nothing. No rule has an empty name.
            user: self.principal.as_deref().map(|principal| user_of(principal).unwrap_or_default()),
            resource: given(self.resource).map(resource_of).transpose()?,
            name: self.name,
            has_matches: self.form == MATCH,
            is_prefix: given(self.form).filter(|form| *form != MATCH).map(is_prefix).transpose()?,
            operation: given(self.operation).map(operation_of).transpose()?,
            host: self.host,
            is_denied: given(self.permission).map(is_denied).transpose()?,
        })
    }
}

fn invalid(message: String) -> Refusal {
    Refusal::new(KafkaCode::INVALID_REQUEST, message)
}

fn user_of(principal: &str) -> Result<String, Refusal> {
    match (principal.strip_prefix(USER), principal.strip_prefix(ROLE)) {
        (Some(user), _) => Ok(user.to_owned()),
        (_, Some(role)) => Ok(format!("{ROLE_PREFIX}{role}")),
        _ => Err(invalid(format!("'{principal}' is not a valid principal; use User:NAME or User:{ANY}"))),
    }
}

fn principal_of(user: &str) -> String {
    match user.strip_prefix(ROLE_PREFIX) {
        Some(role) => format!("{ROLE}{role}"),
        None => format!("{USER}{user}"),
    }
}

fn resource_of(number: i8) -> Result<ResourceKind, Refusal> {
    let unknown = || invalid(format!("unsupported resource type {number}"));
    ResourceKind::from_number(number.into()).ok_or_else(unknown)
}

fn operation_of(number: i8) -> Result<Operation, Refusal> {
    Operation::from_number(number.into()).ok_or_else(|| invalid(format!("unknown operation {number}")))
}

fn is_prefix(form: i8) -> Result<bool, Refusal> {
    match form {
        LITERAL => Ok(false),
        PREFIXED => Ok(true),
        other => Err(invalid(format!("unsupported pattern type {other}"))),
    }
}

fn is_denied(permission: i8) -> Result<bool, Refusal> {
    match permission {
        DENY => Ok(true),
        ALLOW => Ok(false),
        other => Err(invalid(format!("permission type must be ALLOW or DENY, not {other}"))),
    }
}

fn write_resource(body: &mut Writer, rule: &AccessRule) {
    body.i8(small(rule.resource.number()));
    body.text(&rule.name);
    body.i8(if rule.is_prefix { PREFIXED } else { LITERAL });
}

fn write_access(body: &mut Writer, rule: &AccessRule) {
    body.text(&principal_of(&rule.user));
    body.text(&rule.host);
    body.i8(small(rule.operation.number()));
    body.i8(if rule.is_denied { DENY } else { ALLOW });
}

fn small(number: i32) -> i8 {
    i8::try_from(number).unwrap_or(i8::MAX)
}
