//! Decisions about permissions.

use std::net::IpAddr;

use highwater_types::access::{ANY, CLUSTER_NAME};
use highwater_types::{AccessRule, FeatureLevel, ResourceKind};

use super::done;
use crate::access::{RULES_MAX, prefix_in_default_vhost};
use crate::command::{CommandError, Context, Decision};
use crate::image::MetadataImage;
use crate::record::MetadataRecord;

/// The longest name in a rule, in bytes.
const NAME_BYTES_MAX: usize = 256;

pub(super) fn add(image: &MetadataImage, rules: &[AccessRule], context: &Context) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::THREE, "an ACL rule")?;
    for rule in rules {
        if prefix_in_default_vhost(rule).is_some() {
            context.require(image, FeatureLevel::SEVENTEEN, "a rule about the virtual host '/'")?;
        }
        if let Some(reason) = invalid(rule) {
            return Err(CommandError::InvalidRule { rule: rule.to_string(), reason });
        }
    }
    let new: Vec<_> = rules.iter().filter(|rule| !image.rules().contains(rule)).collect();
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
        _ if !is_text(&rule.name) => Some("resource name must be between 1 and 256 characters long"),
        _ if rule.host != ANY && rule.host.parse::<IpAddr>().is_err() => Some("host must be '*' or an IP address"),
        ResourceKind::Cluster if rule.name != CLUSTER_NAME || rule.is_prefix => {
            Some("the name of the cluster resource must be 'kafka-cluster'")
        }
        _ => None,
    }
}
