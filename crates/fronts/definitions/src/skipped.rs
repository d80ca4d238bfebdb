//! The parts of RabbitMQ's definitions that cannot be carried over, and what to do instead.
//!
//! Never: repeats a value, because users have passwords, and the addresses of shovels may contain some.

use highwater_proto::v1;
use highwater_service::management::printable;
use serde_json::Value;

use super::export::VHOST_LIMITS;
use super::fields::{DEFAULT_DESCRIPTION, Fields, is_blank};

const OF_WHOLE_IMPORT: &str = "import the file without naming a virtual host, which needs feature level 22, or use \
                               'highwater user create' and 'highwater acl allow'";
const SET_LIMIT: &str = "set it with PUT /api/vhost-limits or /api/user-limits, which need feature level 22";

/// A kind of definition that only RabbitMQ has.
#[derive(Clone, Copy, Debug)]
pub struct Unsupported {
    noun: &'static str,
    /// What to do instead.
    pub advice: &'static str,
}

impl Unsupported {
    /// Returns the kind that a section of the definitions has, if that is one of these.
    pub fn of_section(section: &str) -> Option<Self> {
        let (noun, advice) = match section {
            "users" => ("user", OF_WHOLE_IMPORT),
            "permissions" => ("permissions of user", OF_WHOLE_IMPORT),
            "topic_permissions" => ("topic permissions of user", OF_WHOLE_IMPORT),
            "policies" | "operator_policies" => ("policy", "policies need feature level 17; upgrade all nodes"),
            "parameters" => (
                "parameter",
                "there are no shovels or federation links; run a shovel in RabbitMQ, and set limits with PUT /api/vhost-limits",
            ),
            "vhost_limits" | "user_limits" => ("limit", SET_LIMIT),
            "global_parameters" => {
                ("global parameter", "there are no global parameters; 'highwater config' shows the settings")
            }
            _ => return None,
        };
        Some(Self { noun, advice })
    }
}

/// The fields that describe the file itself, or the one virtual host that it is about.
const HEAD: [&str; 11] = [
    "rabbit_version",
    "rabbitmq_version",
    "product_name",
    "product_version",
    "rabbitmq_definition_format",
    "original_cluster_name",
    "original_vhost_name",
    "explanation",
    "description",
    "metadata",
    "limits",
];
/// The fields of policies, exchanges, queues and bindings that are read, and those of virtual hosts beside [`OF_VHOST`].
const READ: [&str; 16] = [
    "pattern",
    "apply-to",
    "priority",
    "definition",
    "name",
    "vhost",
    "type",
    "durable",
    "auto_delete",
    "internal",
    "arguments",
    "source",
    "destination",
    "destination_type",
    "routing_key",
    "metadata",
];
/// The same for users, permissions and limits, by section.
const OF_ACCOUNTS: [(&str, &[&str]); 4] = [
    ("users", &["password", "password_hash", "hashing_algorithm"]),
    ("permissions", &["user", "configure", "write", "read"]),
    ("topic_permissions", &["user", "exchange", "write", "read"]),
    (VHOST_LIMITS, &["component", "value"]),
];
/// The properties of a virtual host that are carried over, from feature level 17 on.
const SETTINGS: [&str; 3] = ["description", "tags", "default_queue_type"];
const SET_ALONE: &str = "set it with PUT /api/vhosts/NAME, which needs feature level 17";
/// Its other properties in RabbitMQ, with what to do instead.
const OF_VHOST: [(&str, &str); 3] = [
    ("limits", SET_LIMIT),
    ("tracing", "there is no firehose; copy messages to a topic with 'highwater exchange bind --topic'"),
    ("protected_from_deletion", "whoever may alter the cluster can delete it; see 'highwater acl list'"),
];
/// The values that RabbitMQ writes for properties which nobody has set.
const DEFAULTS: [&str; 3] = ["classic", "undefined", DEFAULT_DESCRIPTION];

/// What an import leaves out.
#[derive(Debug, Default)]
pub struct SkippedDefinitions(Vec<v1::SkippedDefinition>);

impl SkippedDefinitions {
    pub(super) fn add(&mut self, what: &str, advice: &str) {
        self.0.push(v1::SkippedDefinition { what: printable(what), advice: advice.to_owned() });
    }

    /// Adds the properties of a virtual host, apart from its settings if it `has_settings`.
    pub fn add_vhost(&mut self, name: &str, Fields(fields): &Fields, has_settings: bool) {
        let is_set = |value: &Value| !is_blank(value) && !DEFAULTS.iter().any(|default| value == default);
        let settings = SETTINGS.into_iter().filter(|_| !has_settings).map(|setting| (setting, SET_ALONE));
        for (property, advice) in settings.chain(OF_VHOST) {
            let nested = fields.get("metadata").and_then(|metadata| metadata.get(property));
            if fields.get(property).into_iter().chain(nested).any(is_set) {
                self.add(&format!("{property} of vhost '{name}'"), advice);
            }
        }
    }

    /// Adds the unknown fields of one definition. A misspelled `durable` would otherwise cost messages.
    pub(super) fn add_fields(&mut self, place: &str, Fields(fields): &Fields) {
        let is_known = |name: &str| {
            READ.contains(&name)
                || SETTINGS.contains(&name)
                || OF_VHOST.iter().any(|(known, _)| *known == name)
                || OF_ACCOUNTS.iter().any(|(section, known)| place.starts_with(section) && known.contains(&name))
        };
        for (name, _) in fields.iter().filter(|(name, value)| !is_known(name) && !is_blank(value)) {
            self.add(&format!("field '{name}' of {place}"), "this is not a known field; check its spelling");
        }
    }

    /// Adds all that remains of a file once its exchanges, queues and bindings are taken out.
    pub(super) fn add_rest(&mut self, Fields(file): &Fields) {
        for (section, content) in
            file.iter().filter(|(name, content)| !HEAD.contains(&name.as_str()) && !is_blank(content))
        {
            let Some((part, items)) = Unsupported::of_section(section).zip(content.as_array()) else {
                self.add(
                    &format!("section '{section}'"),
                    "this is not a known list of definitions; check its spelling",
                );
                continue;
            };
            // Every export has the id of its cluster, and empty tags.
            let is_own =
                |item: &&Value| item["name"] != "internal_cluster_id" && !item.get("value").is_some_and(is_blank);
            for item in items.iter().filter(is_own) {
                let name = item["name"].as_str().or(item["user"].as_str()).unwrap_or_default();
                let component = item["component"].as_str().map(|it| format!("{it} ")).unwrap_or_default();
                let place = item["vhost"].as_str().map(|it| format!(" in vhost '{it}'")).unwrap_or_default();
                self.add(&format!("{component}{} '{name}'{place}", part.noun), part.advice);
            }
        }
    }

    /// Returns all, with those next to each other that share their advice.
    pub fn into_list(mut self) -> Vec<v1::SkippedDefinition> {
        self.0.sort_by(|one, other| one.advice.cmp(&other.advice));
        self.0
    }
}
