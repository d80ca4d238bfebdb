//! `AlterConfigs`: replaces all settings of topics. A setting that the request does not name returns to its default.
//!
//! Also owns the parts shared with `IncrementalAlterConfigs`: checking and applying a change, and the answer.

use std::collections::HashSet;

use highwater_service::topics::{self, AlterTopic, Setting};
use highwater_types::Operation;

use super::call::Call;
use super::context::Context;
use super::describe_configs::{BROKER, TOPIC, check_node};
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::repeated::{named_again, take_repeated};
use super::unset;
use super::wire::{Malformed, Writer};

/// A resource with its requested change.
pub(super) struct Resource {
    pub(super) kind: i8,
    pub(super) name: String,
    /// The change, or why it is invalid.
    pub(super) change: Result<Change, Refusal>,
}

/// A change of settings.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Change {
    /// The settings to set, with their values as text.
    pub(super) set: Vec<(String, String)>,
    /// The settings that return to their defaults.
    pub(super) unset: Vec<String>,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let resources = call.body.structs(|body| {
        let (kind, name) = (body.i8()?, body.text()?);
        let settings = body.structs(|body| Ok((body.text()?, body.nullable_text()?)))?;
        Ok(Resource { kind, name, change: whole(settings) })
    })?;
    alter(call, resources, context).await
}

/// Returns the change that sets these settings and resets all others.
fn whole(settings: Vec<(String, Option<String>)>) -> Result<Change, Refusal> {
    check_once(settings.iter().map(|(name, _)| name))?;
    let mut change = Change::default();
    for (name, value) in settings {
        let value = value.ok_or_else(|| no_value(&name))?;
        change.set.push((name, value));
    }
    let is_named = |setting: &Setting| change.set.iter().any(|(name, _)| name == setting.name());
    change.unset = Setting::ALL.iter().filter(|setting| !is_named(setting)).map(ToString::to_string).collect();
    Ok(change)
}

/// Rejects a request that names a setting twice.
pub(super) fn check_once<'a>(mut names: impl Iterator<Item = &'a String>) -> Result<(), Refusal> {
    let mut named = HashSet::new();
    let twice = |name: &String| Refusal::new(KafkaCode::INVALID_REQUEST, format!("'{name}' is given more than once"));
    names.find(|name| !named.insert(*name)).map_or(Ok(()), |name| Err(twice(name)))
}

/// Returns the refusal for a setting without a value.
pub(super) fn no_value(name: &str) -> Refusal {
    Refusal::new(KafkaCode::INVALID_REQUEST, format!("'{name}' must have a value to be set"))
}

/// Reads the rest of either request, applies the changes and writes the answer.
pub(super) async fn alter(
    mut call: Call,
    mut resources: Vec<Resource>,
    context: &Context,
) -> Result<Writer, Malformed> {
    let is_validate_only = call.body.bool()?;
    call.body.tags()?;
    let repeated = take_repeated(&mut resources, |resource| (resource.kind, resource.name.clone()));
    let mut results = Vec::with_capacity(resources.len());
    for Resource { kind, name, change } in resources {
        let altered = match change {
            Ok(change) => apply(kind, &name, change, is_validate_only, context).await,
            Err(refusal) => Err(refusal),
        };
        results.push((kind, name, altered));
    }
    results.extend(repeated.into_iter().map(|(kind, name)| (kind, name, named_again())));
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (kind, name, altered)| {
        body.i16(code_of(&altered));
        body.nullable_text(message_of(&altered));
        body.i8(kind);
        body.text(&name);
    });
    body.tags();
    Ok(body)
}

async fn apply(kind: i8, name: &str, change: Change, is_validate_only: bool, context: &Context) -> Result<(), Refusal> {
    match kind {
        TOPIC => {}
        BROKER => {
            context.check_cluster(Operation::AlterConfigs)?;
            if !name.is_empty() {
                check_node(name, context)?;
            }
            let message = "a node's settings are in its configuration file; change them there and restart it";
            return Err(Refusal::new(KafkaCode::INVALID_REQUEST, message));
        }
        other => {
            let message = format!("resources of type {other} have no settings");
            return Err(Refusal::new(KafkaCode::INVALID_REQUEST, message));
        }
    }
    let topic = topics::find(&context.service, Operation::AlterConfigs, name)?;
    let Change { mut set, unset } = change;
    // Sends only settings that really change, because the controller may be older and know fewer settings.
    let unset = unset::set_by(&topic, unset)?;
    // Sorted, so that the same request always gets the same error first.
    set.sort_unstable();
    let change = AlterTopic { name: topic.name.clone(), set, unset, partitions: None };
    Ok(topics::alter(&context.service, change, is_validate_only).await?)
}
