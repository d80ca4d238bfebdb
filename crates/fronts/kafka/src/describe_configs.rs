//! `DescribeConfigs`: returns the settings of topics, groups and nodes.

use highwater_service::topics::{Setting, TopicSetting, Unit};

use super::call::Call;
use super::context::{Context, node_number};
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::cluster_refusal;
use super::repeated::distinct;
use super::wire::{Malformed, Reader, Writer};
use super::{group_configs, node_settings};

/// The types of resources that have settings.
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const GROUP: i8 = 32;

#[derive(Clone, PartialEq, Eq, Hash)]
struct Resource {
    kind: i8,
    name: String,
    /// The requested settings; empty means all.
    keys: Vec<String>,
}

/// A setting in the answer.
pub(super) struct ConfigEntry {
    pub(super) name: &'static str,
    pub(super) value: String,
    pub(super) is_read_only: bool,
    pub(super) source: Source,
    pub(super) kind: Kind,
    pub(super) description: Option<&'static str>,
}

/// The source of a value.
#[derive(Clone, Copy)]
pub(super) enum Source {
    Topic,
    Group,
    /// The configuration file of the node.
    Node,
    Default,
}

impl Source {
    pub(super) const fn number(self) -> i8 {
        match self {
            Self::Topic => 1,
            Self::Node => 4,
            Self::Default => 5,
            Self::Group => 8,
        }
    }
}

/// The type of a value.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Boolean,
    Text,
    /// A 32-bit integer.
    Int,
    /// A 64-bit integer.
    Long,
    Double,
    List,
}

impl Kind {
    const fn number(self) -> i8 {
        match self {
            Self::Boolean => 1,
            Self::Text => 2,
            Self::Int => 3,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
        }
    }
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let (resources, is_documented) = read(&mut call.body, version)?;
    let mut body = call.writer();
    body.i32(0);
    body.structs_in_turns(resources, |body, resource| {
        let found = find(&resource, context);
        body.i16(code_of(&found));
        body.nullable_text(message_of(&found));
        body.i8(resource.kind);
        body.text(&resource.name);
        body.structs(found.unwrap_or_default(), |body, entry| write(body, version, &entry, is_documented));
    })
    .await;
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16) -> Result<(Vec<Resource>, bool), Malformed> {
    let resources = body.structs(|body| {
        let (kind, name) = (body.i8()?, body.text()?);
        let keys = body.nullable_array(Reader::text)?.unwrap_or_default();
        Ok(Resource { kind, name, keys })
    })?;
    let _synonyms = body.bool()?;
    let is_documented = if version >= 3 { body.bool()? } else { false };
    body.tags()?;
    Ok((distinct(resources), is_documented))
}

fn find(resource: &Resource, context: &Context) -> Result<Vec<ConfigEntry>, Refusal> {
    let mut found = match resource.kind {
        TOPIC => of_topic(context.client.topic_settings(&resource.name)?),
        BROKER => {
            let groups = context.client.node_settings().map_err(cluster_refusal)?;
            // Settings that apply to all nodes: none, because each node has its own file.
            if resource.name.is_empty() {
                return Ok(Vec::new());
            }
            check_node(&resource.name, context)?;
            node_settings::of(groups, context)
        }
        GROUP => group_configs::describe(&resource.name, context)?,
        other => {
            let message = format!("resources of type {other} have no settings");
            return Err(Refusal::new(KafkaCode::INVALID_REQUEST, message));
        }
    };
    found.retain(|entry| resource.keys.is_empty() || resource.keys.iter().any(|key| key == entry.name));
    Ok(found)
}

/// Rejects requests for another node, because a node knows only its own settings. Clients query each node.
pub(super) fn check_node(name: &str, context: &Context) -> Result<(), Refusal> {
    let own = node_number(context.client.cluster_view().own);
    match name.parse::<i32>() == Ok(own) {
        true => Ok(()),
        false => {
            let message =
                format!("node {own} cannot describe the settings of node '{name}'; send the request to that node");
            Err(Refusal::new(KafkaCode::INVALID_REQUEST, message))
        }
    }
}

/// Returns the settings of a topic with their current values.
///
/// Leaves out the default cleanup policy: Kafka Connect accepts an internal topic without a reported policy, but not
/// one with the policy `delete`.
pub(super) fn of_topic(settings: Vec<TopicSetting>) -> Vec<ConfigEntry> {
    let is_reported = |one: &TopicSetting| one.setting != Setting::CleanupPolicy || !one.is_default;
    settings.into_iter().filter(is_reported).map(one_of_topic).collect()
}

fn one_of_topic(TopicSetting { setting, value, is_default }: TopicSetting) -> ConfigEntry {
    ConfigEntry {
        name: setting.name(),
        value,
        is_read_only: false,
        source: if is_default { Source::Default } else { Source::Topic },
        kind: kind_of(setting),
        description: Some(setting.definition().description),
    }
}

pub(super) fn kind_of(setting: Setting) -> Kind {
    match (setting, setting.definition().unit) {
        (_, Unit::Policy) => Kind::List,
        (_, Unit::Ratio) => Kind::Double,
        (Setting::UncleanLeaderElectionEnable, _) | (_, Unit::OneOf(["false", "true"])) => Kind::Boolean,
        (_, Unit::Replicas) => Kind::Int,
        (_, Unit::Records | Unit::Milliseconds | Unit::Bytes) => Kind::Long,
        (_, Unit::Fixed | Unit::OneOf(_) | Unit::Unused | Unit::Text | Unit::Queues | Unit::TimestampType) => {
            Kind::Text
        }
    }
}

fn write(body: &mut Writer, version: i16, entry: &ConfigEntry, is_documented: bool) {
    body.text(entry.name);
    body.nullable_text(Some(&entry.value));
    body.bool(entry.is_read_only);
    body.i8(entry.source.number());
    body.bool(false);
    // Synonyms: the settings of topics have none.
    body.empty_array();
    if version >= 3 {
        body.i8(entry.kind.number());
        body.nullable_text(entry.description.filter(|_| is_documented));
    }
}
