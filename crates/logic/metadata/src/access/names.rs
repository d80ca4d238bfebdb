//! Compares a rule with the names of a thing: the one among topics, and the one that its users know.
//!
//! Invariant: a denial of any name of a topic holds under all its names, so no protocol leads around it.

use std::borrow::Cow;

use highwater_routing::topology::DEFAULT_VHOST;
use highwater_types::access::ANY;
use highwater_types::{AccessRule, ResourceKind};

use super::{Access, Thing};
use crate::image::MetadataImage;
use crate::known_names::{self, of_rule};
use crate::queue_names::{self, OF_VALUES, has_suffix, is_of_default_vhost, is_rewritten};

/// The names of a thing beside the one among topics.
#[derive(Default)]
pub(super) struct OtherNames<'a> {
    /// The name that its users know. That of an existing topic counts, whatever a client calls it.
    pub(super) known: Option<Cow<'a, str>>,
    /// Further names, which only denials look at.
    further: Vec<Cow<'a, str>>,
}

impl<'a> OtherNames<'a> {
    pub(super) fn of(image: &'a MetadataImage, access: &'a Access<'_>) -> Self {
        let mut names = Self::default();
        if access.resource == ResourceKind::Group && access.name.contains('%') {
            names.known = known_names::of_group(&access.name).map(Cow::Owned);
        } else if access.resource == ResourceKind::Topic
            && !access.is_prefix
            && is_rewritten(&access.name)
            && let Some(topic) = image.topic_named(&access.name)
        {
            // A topic that was restored under another name is no longer that of its stream.
            let is_own =
                |name: &&str| topic.origin.is_none() || queue_names::of_queue(DEFAULT_VHOST, name) == access.name;
            if let Some(name) = topic.settings.stream_name().filter(is_own) {
                let of_values = name.strip_suffix(OF_VALUES);
                names.add(known_names::of_stream(of_values.unwrap_or(name)));
                names.further.extend(of_values.map(|key| Cow::Owned(queue_names::of_queue(DEFAULT_VHOST, key))));
            }
            if let Some(queue) = image.topology().queue_of_topic(topic.id) {
                names.add(known_names::of_queue(&queue.vhost, &queue.name).into());
            }
        }
        if let Some(given) = &access.known {
            names.add(Cow::Borrowed(given));
        }
        names
    }

    fn add(&mut self, name: Cow<'a, str>) {
        match &self.known {
            None => self.known = Some(name),
            Some(known) if *known == name => {}
            Some(_) => self.further.push(name),
        }
    }

    /// Returns whether a rule is about all that the known name stands for.
    pub(super) fn are_covered(&self, rule: &AccessRule, access: &Access<'_>) -> bool {
        let Some(known) = &self.known else { return false };
        // A rule for the exchange `orders` allows nothing about a queue `orders:exchange`.
        if rule.resource == ResourceKind::Topic
            && has_suffix(&rule.name)
            && !matches!(access.thing, Thing::Exchange | Thing::Channel)
        {
            return false;
        }
        text_for(rule, access).is_some_and(|text| is_about(&of_rule(text), rule.is_prefix, known, access.is_prefix))
    }

    /// Returns whether a rule is about anything that these names stand for.
    pub(super) fn are_concerned(&self, rule: &AccessRule, access: &Access<'_>) -> bool {
        let may_get_name = || rule.resource == ResourceKind::Topic && (access.is_prefix || is_rewritten(&access.name));
        if self.known.is_none() && !may_get_name() {
            return false;
        }
        let concerns = |text: &str| {
            let overlaps = |text: &str, name: &str| {
                is_about(text, rule.is_prefix, name, false) || (access.is_prefix && text.starts_with(name))
            };
            if self.known.is_some() {
                return self.known.iter().chain(&self.further).any(|name| overlaps(text, name));
            }
            // The topic may get its stream or its queue later.
            !has_suffix(&rule.name)
                && known_names::topics_of(text, rule.is_prefix).iter().any(|topic| overlaps(topic, &access.name))
        };
        // The slash at the beginning of a denial may also be part of a name.
        let shortened = text_for(rule, access).filter(|text| *text != rule.name);
        let whole = (rule.name != DEFAULT_VHOST || !rule.is_prefix).then_some(rule.name.as_str());
        whole.into_iter().chain(shortened).any(|text| concerns(&of_rule(text)))
    }
}

fn is_about(text: &str, is_text_prefix: bool, name: &str, is_name_prefix: bool) -> bool {
    if is_text_prefix { name.starts_with(text) } else { !is_name_prefix && name == text }
}

/// Returns the text of a rule that is compared with a known name; `None` if the rule is about another virtual host.
fn text_for<'a>(rule: &'a AccessRule, access: &Access<'_>) -> Option<&'a str> {
    match prefix_in_default_vhost(rule) {
        Some(prefix) => is_of_default_vhost(&access.name, access.is_prefix).then_some(prefix),
        None => Some(&rule.name),
    }
}

/// Returns whether a rule is about everything that a name, or names with this prefix, stand for.
pub(super) fn covers(rule: &AccessRule, name: &str, is_prefix: bool) -> bool {
    match rule.is_prefix {
        true => {
            let is_within = |prefix| name.starts_with(prefix) && is_of_default_vhost(name, is_prefix);
            name.starts_with(&rule.name) || prefix_in_default_vhost(rule).is_some_and(is_within)
        }
        false => rule.name == ANY || (!is_prefix && rule.name == name),
    }
}

/// Returns whether a rule is about anything that the client wants.
pub(super) fn concerns(rule: &AccessRule, access: &Access<'_>) -> bool {
    let own = prefix_in_default_vhost(rule).unwrap_or(&rule.name);
    let wanted = if access.name == DEFAULT_VHOST { "" } else { &access.name };
    covers(rule, &access.name, access.is_prefix)
        || access.is_prefix && (own.starts_with(wanted) || own != rule.name && wanted.starts_with(own))
}

/// Returns the rest of a prefix that begins with `/`, which no topic does. Such a rule is only about the names of the virtual
/// host `/`, while a short prefix such as `a` would also cover the `amq.` of all others. Needs feature level 17.
pub(crate) fn prefix_in_default_vhost(rule: &AccessRule) -> Option<&str> {
    if rule.is_prefix && rule.resource == ResourceKind::Topic { rule.name.strip_prefix(DEFAULT_VHOST) } else { None }
}
