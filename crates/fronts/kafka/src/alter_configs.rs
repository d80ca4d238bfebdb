//! `AlterConfigs`: replaces all settings of topics and groups. Those that a request omits return to their defaults.
//!
//! Also owns the parts shared with `IncrementalAlterConfigs`: checking and applying a change, and the answer.

use std::collections::HashSet;

use highwater_proto::v1;
use highwater_service::topics::{GroupSetting, Setting, SettingEdit, TopicChange, check_name};
use tokio::task::coop::consume_budget;

use super::call::Call;
use super::context::Context;
use super::describe_configs::{BROKER, GROUP, TOPIC, check_node};
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::Fault;
use super::repeated::{named_again, take_repeated};
use super::wire::{Malformed, Writer};
use super::{group_configs, unset};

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
    /// The changes of lists.
    pub(super) edits: Vec<SettingEdit>,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let requested = call.body.structs(|body| {
        let (kind, name) = (body.i8()?, body.text()?);
        let settings = body.structs(|body| Ok((body.text()?, body.nullable_text()?)))?;
        Ok((kind, name, settings))
    })?;
    let mut resources = Vec::with_capacity(requested.len());
    for (kind, name, settings) in requested {
        consume_budget().await;
        resources.push(Resource { kind, name, change: whole(kind, settings) });
    }
    alter(call, resources, context).await
}

/// Returns the change that sets these settings and resets all others.
fn whole(kind: i8, settings: Vec<(String, Option<String>)>) -> Result<Change, Refusal> {
    check_once(settings.iter().map(|(name, _)| name))?;
    let mut change = Change::default();
    for (name, value) in settings {
        let value = value.ok_or_else(|| no_value(&name))?;
        change.set.push((name, value));
    }
    change.unset = match kind {
        GROUP => GroupSetting::ALL.iter().map(|setting| setting.name.to_owned()).collect(),
        _ => Setting::ALL.iter().map(ToString::to_string).collect(),
    };
    change.unset.retain(|setting| change.set.iter().all(|(name, _)| name != setting));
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
    let (mut named, mut changes) = (Vec::with_capacity(resources.len()), Vec::new());
    for Resource { kind, name, change } in resources {
        consume_budget().await;
        if kind == GROUP {
            let altered = group_configs::alter(&name, change, is_validate_only, context).await;
            named.push((kind, name, altered.map(|()| None)));
            continue;
        }
        let fault = change.and_then(|change| check_topic(kind, &name, context).map(|()| change)).map(|change| {
            let (change, fault) = change_of(&name, change, is_validate_only);
            changes.push(change);
            Some(fault)
        });
        named.push((kind, name, fault));
    }
    let mut altered = context.client.alter_topics(changes).await.into_iter();
    let result = |(kind, name, fault): (i8, String, Result<Option<Fault>, Refusal>)| match fault {
        Ok(Some(fault)) => Some((kind, name, altered.next()?.map_err(|error| fault.of_topic(error.failure)))),
        decided => Some((kind, name, decided.map(drop))),
    };
    let mut results: Vec<_> = named.into_iter().filter_map(result).collect();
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

/// Refuses every resource that is not a topic with a valid name.
fn check_topic(kind: i8, name: &str, context: &Context) -> Result<(), Refusal> {
    match kind {
        TOPIC => Ok(check_name(name).map(drop)?),
        BROKER => {
            let (request, fault) = Fault::split(if name.is_empty() { Ok(()) } else { check_node(name, context) });
            context.client.alter_node_settings(request).map_err(|failure| fault.of_cluster(failure))
        }
        other => {
            let message = format!("resources of type {other} have no settings");
            Err(Refusal::new(KafkaCode::INVALID_REQUEST, message))
        }
    }
}

fn change_of(name: &str, change: Change, is_validate_only: bool) -> (TopicChange, Fault) {
    let Change { set, unset, mut edits } = change;
    let (resets, fault) = Fault::split(unset::settings_of(&unset));
    edits.extend(resets.iter().flatten().copied().map(SettingEdit::Reset));
    let (name, set) = (name.to_owned(), set.into_iter().collect());
    let request = v1::AlterTopicRequest { name, set, ..v1::AlterTopicRequest::default() };
    (TopicChange { request, edits, is_validate_only, fault: resets.err(), ..TopicChange::default() }, fault)
}
