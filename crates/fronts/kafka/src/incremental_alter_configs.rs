//! `IncrementalAlterConfigs`: changes single settings of topics and groups.

use highwater_service::topics::{Setting, SettingEdit};

use super::alter_configs::{Change, Resource, alter, check_once, no_value};
use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal};
use super::wire::{Malformed, Reader, Writer};

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// A setting with the operation to apply.
struct Step {
    name: String,
    operation: i8,
    value: Option<String>,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let resources = call.body.structs(|body| {
        let (kind, name) = (body.i8()?, body.text()?);
        let step =
            |body: &mut Reader| Ok(Step { name: body.text()?, operation: body.i8()?, value: body.nullable_text()? });
        let steps = body.structs(step)?;
        Ok(Resource { kind, name, change: change(steps) })
    })?;
    alter(call, resources, context).await
}

fn change(steps: Vec<Step>) -> Result<Change, Refusal> {
    check_once(steps.iter().map(|step| &step.name))?;
    let mut change = Change::default();
    for Step { name, operation, value } in steps {
        match operation {
            SET => {
                let value = value.ok_or_else(|| no_value(&name))?;
                change.set.push((name, value));
            }
            DELETE => change.unset.push(name),
            APPEND | SUBTRACT if name == Setting::CleanupPolicy.name() => {
                let words = value.ok_or_else(|| no_value(&name))?;
                let edit = if operation == APPEND { SettingEdit::AddPolicies } else { SettingEdit::RemovePolicies };
                change.edits.push(edit(words));
            }
            APPEND | SUBTRACT => {
                let message = format!("'{name}' is not a list, so nothing can be added to it or removed from it");
                return Err(Refusal::new(KafkaCode::INVALID_CONFIG, message));
            }
            other => {
                let message = format!("unknown operation {other} for '{name}'");
                return Err(Refusal::new(KafkaCode::INVALID_REQUEST, message));
            }
        }
    }
    Ok(change)
}
