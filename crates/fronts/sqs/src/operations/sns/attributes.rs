//! The attributes of topics and subscriptions, which are stored as the arguments of exchanges and bindings.

use highwater_routing::filter::{DEFAULT_SCOPE, POLICY, SCOPE, unparsed};
use highwater_routing::table::{Table, Value};
use highwater_routing::topology::{BY_GROUP, FIFO_SCOPE, FIFO_SUFFIX};
use serde_json::Value as Json;

use super::delivery::{self, DELIVERY_POLICY};
use super::{Texts, invalid};
use crate::operations::checks::{BYTES_MAX, check_text};
use crate::operations::redrive::REDRIVE_POLICY;
use crate::operations::{ErrorKind, Result};

pub(super) const FIFO: &str = "FifoTopic";
pub(super) const BY_CONTENT: &str = "ContentBasedDeduplication";
pub(super) const SIZE_MAX: &str = "MaximumMessageSize";
pub(super) const SIGNATURE_VERSION: &str = "SignatureVersion";
pub(super) const RAW: &str = "RawMessageDelivery";

const DOCUMENT_BYTES_MAX: usize = 30 << 10;
const ARN_CHARACTERS_MAX: usize = 2_048;

/// What has attributes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Holder {
    StandardTopic,
    FifoTopic,
    Subscription,
}

/// The values of an attribute.
enum Form {
    Flag,
    /// The first is the default.
    Choice(&'static [&'static str]),
    Number {
        min: usize,
        max: usize,
        default: &'static str,
    },
    Text {
        characters_max: usize,
    },
    Document,
    /// The routing checks these. The text is the default.
    Filter(&'static str),
    Unsupported,
}

impl Holder {
    pub(super) fn topic(name: &str) -> Self {
        if name.ends_with(FIFO_SUFFIX) { Self::FifoTopic } else { Self::StandardTopic }
    }

    fn form(self, name: &str) -> Option<Form> {
        Some(match (self, name) {
            (_, DELIVERY_POLICY) | (Self::Subscription, REDRIVE_POLICY) => Form::Document,
            (Self::Subscription, RAW) => Form::Flag,
            (Self::Subscription, POLICY) => Form::Filter("{}"),
            (Self::Subscription, SCOPE) => Form::Filter(DEFAULT_SCOPE),
            (Self::Subscription, "ReplayPolicy" | "SubscriptionRoleArn") => Form::Unsupported,
            (Self::Subscription, _) => return None,
            (_, FIFO) | (Self::FifoTopic, BY_CONTENT) => Form::Flag,
            (Self::FifoTopic, FIFO_SCOPE) => Form::Choice(&["Topic", BY_GROUP]),
            (_, SIZE_MAX) => Form::Number { min: 1_024, max: BYTES_MAX, default: "262144" },
            (_, "Policy") => Form::Document,
            (_, "DisplayName") => Form::Text { characters_max: 100 },
            (_, "KmsMasterKeyId") => Form::Text { characters_max: ARN_CHARACTERS_MAX },
            (_, SIGNATURE_VERSION) => Form::Choice(&["1", "2"]),
            (_, "TracingConfig") => Form::Choice(&["PassThrough", "Active"]),
            (_, "ArchivePolicy" | "DataProtectionPolicy") => Form::Unsupported,
            _ => match ["Application", "Firehose", "HTTP", "Lambda", "SQS"]
                .iter()
                .find_map(|it| name.strip_prefix(it))?
            {
                "SuccessFeedbackRoleArn" | "FailureFeedbackRoleArn" => {
                    Form::Text { characters_max: ARN_CHARACTERS_MAX }
                }
                "SuccessFeedbackSampleRate" => Form::Number { min: 0, max: 100, default: "" },
                _ => return None,
            },
        })
    }

    /// Checks an attribute and returns its stored form, which has no value if the attribute is removed.
    pub(super) fn checked(self, name: &str, text: &str) -> Result<Value> {
        self.checked_in("", name, text)
    }

    /// Does the same. `place` begins the text of an error.
    fn checked_in(self, place: &str, name: &str, text: &str) -> Result<Value> {
        let unknown = || {
            if place.is_empty() {
                invalid("AttributeName")
            } else {
                invalid(&format!("{place}Unknown attribute {name}"))
            }
        };
        let form = self.form(name).ok_or_else(unknown)?;
        check_text(text, name, ErrorKind::InvalidParameterValue)?;
        let fault = match form {
            Form::Flag => match text.to_ascii_lowercase().as_str() {
                flag @ ("true" | "false") => return Ok(flag.into()),
                _ => format!("Invalid value [{text}]. Must be true or false."),
            },
            _ if text.is_empty() => return Ok(Value::Void),
            Form::Filter(_) | Form::Unsupported if text == "{}" && name != SCOPE => return Ok(Value::Void),
            Form::Unsupported => "Highwater does not support this attribute; leave it out.".to_owned(),
            Form::Choice(all) if !all.contains(&text) => {
                format!("Invalid value [{text}]. Must be {}.", all.join(" or "))
            }
            Form::Number { min, max, .. }
                if !text.parse::<usize>().is_ok_and(|number| (min..=max).contains(&number)) =>
            {
                format!("Invalid value [{text}]. Must be between {min} and {max}.")
            }
            Form::Text { characters_max: max } if text.chars().count() > max => {
                format!("Must have at most {max} characters.")
            }
            Form::Document if text.len() > DOCUMENT_BYTES_MAX => {
                format!("Must have at most {DOCUMENT_BYTES_MAX} bytes.")
            }
            Form::Document if let Some(fault) = self.fault_of_document(name, text) => fault,
            _ => return Ok(text.into()),
        };
        Err(invalid(&format!("{place}{name}: {fault}")))
    }

    fn fault_of_document(self, name: &str, text: &str) -> Option<String> {
        match highwater_json::read(text) {
            Ok(Json::Object(_)) if name == DELIVERY_POLICY => delivery::fault(text, self != Self::Subscription),
            Ok(Json::Object(_)) => None,
            Ok(_) => Some("failed to parse JSON. It must be an object.".to_owned()),
            Err(error) => Some(unparsed(text, &error)),
        }
    }

    /// Returns the arguments of a new topic or subscription.
    pub(super) fn arguments(self, attributes: &Texts) -> Result<Table> {
        let checked = attributes
            .iter()
            .map(|(name, text)| Ok((name.clone(), self.checked_in("Attributes Reason: ", name, text)?)));
        checked.filter(|it| !matches!(it, Ok((_, Value::Void)))).collect()
    }

    /// Returns an attribute, or its default.
    pub(super) fn get<'a>(self, arguments: &'a Table, name: &str) -> &'a str {
        arguments.get(name).and_then(Value::as_str).unwrap_or_else(|| match self.form(name) {
            Some(Form::Flag) => "false",
            Some(Form::Choice(&[default, ..]) | Form::Number { default, .. } | Form::Filter(default)) => default,
            _ => "",
        })
    }

    /// Returns the attributes that are set, and those in `always` with their defaults.
    pub(super) fn shown(self, arguments: &Table, always: &[&str]) -> Texts {
        let names = arguments.iter().map(|(name, _)| name).chain(always.iter().copied());
        names
            .filter(|name| self.form(name).is_some())
            .map(|name| (name.to_owned(), self.get(arguments, name).to_owned()))
            .collect()
    }

    /// Returns whether what exists has these attributes. It may have others, and its JSON may have another layout.
    pub(super) fn agrees(self, current: &Table, attributes: &Texts) -> Result<bool> {
        let asked = self.arguments(attributes)?;
        let meaning = |text: &str| highwater_json::read(text).unwrap_or_else(|_| Json::from(text));
        Ok(attributes.keys().all(|name| meaning(self.get(current, name)) == meaning(self.get(&asked, name))))
    }
}
