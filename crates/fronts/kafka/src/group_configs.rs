//! The resource `GROUP` in the APIs that describe and change settings.

use highwater_service::ApiError;
use highwater_service::topics::{GroupConfigChange, GroupSetting, ValueKind};
use highwater_types::ErrorCode;

use super::alter_configs::Change;
use super::context::Context;
use super::describe_configs::{ConfigEntry, Kind, Source};
use super::error::{KafkaCode, Refusal};
use super::node_settings;

/// Returns the settings of a group, followed by those of the node that apply to it.
pub(super) fn describe(group: &str, context: &Context) -> Result<Vec<ConfigEntry>, Refusal> {
    let (own, of_node) = context.client.group_settings(group).map_err(refusal)?;
    let entry = |setting: &GroupSetting| ConfigEntry {
        name: setting.name,
        value: own.get(setting.name).cloned().unwrap_or_else(|| setting.default_value()),
        is_read_only: false,
        source: if own.contains_key(setting.name) { Source::Group } else { Source::Default },
        kind: match setting.kind() {
            ValueKind::Number => Kind::Int,
            ValueKind::Boolean => Kind::Boolean,
            ValueKind::Text => Kind::Text,
        },
        description: Some(setting.description),
    };
    Ok(GroupSetting::ALL.iter().map(entry).chain(node_settings::of_groups(of_node)).collect())
}

/// Changes the settings of a group.
pub(super) async fn alter(
    group: &str,
    change: Result<Change, Refusal>,
    is_validate_only: bool,
    context: &Context,
) -> Result<(), Refusal> {
    let Change { set, unset, edits } = change?;
    let change = match edits.is_empty() {
        true => Ok(GroupConfigChange { set, unset }),
        false => Err(ApiError::new(ErrorCode::InvalidConfig, "no setting of a group is a list; set it as a whole")),
    };
    context.client.alter_group_settings(group, change, is_validate_only).await.map_err(refusal)
}

fn refusal(failure: ApiError) -> Refusal {
    match failure.code {
        ErrorCode::PermissionDenied => Refusal::new(KafkaCode::GROUP_AUTHORIZATION_FAILED, failure.message),
        ErrorCode::Unsupported => Refusal::new(KafkaCode::UNSUPPORTED_VERSION, failure.message),
        _ => failure.into(),
    }
}
