//! Decisions about permissions.

use std::net::IpAddr;

use highwater_types::access::{ANY, CLUSTER_NAME, ROLE_PREFIX};
use highwater_types::{AccessRule, FeatureLevel, Operation, ResourceKind};

use super::done;
use crate::access::{RULES_MAX, prefix_in_default_vhost};
use crate::command::{CommandError, Context, Decision};
use crate::image::MetadataImage;
use crate::known_names::{ends_within_character, has_needless_escape, spells_out_default_vhost};
use crate::queue_names::{OF_CHANNEL, OF_EXCHANGE, OF_PARTITION, has_suffix, of_prefix};
use crate::record::MetadataRecord;
use crate::user::User;

/// The longest name in a rule, in bytes.
const NAME_BYTES_MAX: usize = 256;

pub(super) fn add(image: &MetadataImage, rules: &[AccessRule], context: &Context) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::THREE, "an ACL rule")?;
    let new: Vec<_> = rules.iter().filter(|rule| !image.rules().contains(rule)).collect();
    for rule in &new {
        if rule.is_denied && is_about_known_name(rule) {
            context.require(image, FeatureLevel::PERMISSIONS, "a denial of a name that no topic can have")?;
        }
        if prefix_in_default_vhost(rule).is_some() {
            context.require(image, FeatureLevel::SEVENTEEN, "a rule about the virtual host '/'")?;
        }
        if let Some(reason) = invalid(rule) {
            return Err(CommandError::InvalidRule { rule: rule.to_string(), reason });
        }
    }
    if image.rules().len() + new.len() > RULES_MAX {
        return Err(CommandError::TooManyRules);
    }
    done(new.into_iter().cloned().map(MetadataRecord::RuleAdded).collect())
}

pub(super) fn remove(image: &MetadataImage, rules: &[AccessRule]) -> Result<Decision, CommandError> {
    let known = rules.iter().filter(|rule| image.rules().contains(rule));
    done(known.cloned().map(MetadataRecord::RuleRemoved).collect())
}

/// Returns what is wrong with a rule, if anything.
pub(crate) fn invalid(rule: &AccessRule) -> Option<&'static str> {
    let is_text = |text: &str| !text.is_empty() && text.len() <= NAME_BYTES_MAX && !text.contains(char::is_control);
    match rule.resource {
        _ if !is_text(&rule.user) => Some("user name must be between 1 and 256 characters long"),
        _ if rule.name.contains(char::is_control) => {
            Some("write a control character in a name as in a URL, such as %0A")
        }
        _ if !is_text(&rule.name) => Some("resource name must be between 1 and 256 characters long"),
        _ if rule.host != ANY && rule.host.parse::<IpAddr>().is_err() => Some("host must be '*' or an IP address"),
        ResourceKind::Cluster if rule.name != CLUSTER_NAME || rule.is_prefix => {
            Some("the name of the cluster resource must be 'kafka-cluster'")
        }
        _ => never_matches(rule),
    }
}

fn never_matches(rule: &AccessRule) -> Option<&'static str> {
    if rule.operation != Operation::All && !rule.resource.operations().contains(&rule.operation) {
        return Some("this kind of resource does not have that operation");
    }
    if rule.resource == ResourceKind::Topic && rule.has_literal_star() {
        return Some("'*' is a wildcard only at the end of a name; write a '*' that is part of the name as %2A");
    }
    if rule.resource == ResourceKind::Topic && rule.name.starts_with(OF_PARTITION) && !has_suffix(&rule.name) {
        return Some(
            "the key 'highwater:TOPIC:PARTITION' has the rules of its topic, so name that; for another name, write the \
             ':' as %3A",
        );
    }
    if rule.resource == ResourceKind::Topic && has_needless_escape(prefix_in_default_vhost(rule).unwrap_or(&rule.name))
    {
        return Some(
            "write letters, digits, '-', '_' and '.' as they are; %2E is only for a dot in the name of a virtual host, or \
             after the dbN of a key. Write a '%' that is part of the name as %25",
        );
    }
    if rule.resource == ResourceKind::Topic && rule.is_prefix && ends_within_character(&rule.name) {
        return Some("this prefix ends within a character of UTF-8; end it before that character, or after it");
    }
    if rule.resource == ResourceKind::Topic && spells_out_default_vhost(&rule.name) {
        return Some("the queues and exchanges of the virtual host '/' have no prefix; leave out 'amq./.'");
    }
    let role = rule.user.strip_prefix(ROLE_PREFIX);
    if role == Some(ANY) {
        return Some("'*' is no wildcard for roles; the user '*' stands for everybody");
    }
    if role.and_then(User::invalid_name).is_some() {
        return Some("no role can have this name");
    }
    if rule.host.parse().is_ok_and(|host: IpAddr| host != host.to_canonical() || host.is_unspecified()) {
        return Some("no client has this address; write an IPv4 address in its own form, and '*' for all");
    }
    None
}

/// Returns whether a node below feature level 22 would pass over a rule.
fn is_about_known_name(rule: &AccessRule) -> bool {
    let name = prefix_in_default_vhost(rule).unwrap_or(&rule.name);
    let name = name.trim_end_matches(OF_EXCHANGE).trim_end_matches(OF_CHANNEL);
    rule.resource == ResourceKind::Topic && name != ANY && of_prefix(name) != name
}
