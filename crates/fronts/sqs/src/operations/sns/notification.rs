//! A published message: its checks, what filter policies see of it, and its envelope.

use std::sync::OnceLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use highwater_routing::filter::Content;
use highwater_routing::topology::{Exchange, deduplicates_by_group};
use highwater_types::Timestamp;
use serde_json::{Value as Json, json};

use super::attributes::{BY_CONTENT, Holder, SIGNATURE_VERSION, SIZE_MAX};
use super::envelope::{self, Envelope};
use super::invalid;
use super::message_attributes::{self, ARRAY};
use super::signer::Signer;
use super::subscriptions::Protocol;
use crate::operations::checks::{BYTES_MAX, check_id};
use crate::operations::record::content_id;
use crate::operations::{Account, Attribute, Message, Result, Sent};

const SUBJECT_CHARACTERS_MAX: usize = 100;

/// A message to publish.
#[derive(Clone, Debug, Default)]
pub(crate) struct Publication {
    pub(crate) message: Message,
    /// `Subject`
    pub(crate) subject: Option<String>,
    /// `MessageStructure`
    pub(crate) structure: Option<String>,
}

/// The attributes of a topic that concern its messages.
#[derive(Clone)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) arn: String,
    pub(super) signature_version: String,
    pub(super) is_fifo: bool,
    deduplicates_content: bool,
    pub(super) deduplicates_by_group: bool,
    pub(super) bytes_max: usize,
}

/// A message that a topic has accepted.
pub(super) struct Notification {
    /// Its body is the text for queues, and in a FIFO topic it has a deduplication id.
    pub(super) message: Message,
    subject: Option<String>,
    pub(super) sent: Sent,
    at: Timestamp,
    /// The texts for HTTP and HTTPS, if it has one for each protocol.
    other_bodies: Option<[String; 2]>,
    /// For each of its texts.
    envelopes: [OnceLock<Envelope>; 3],
}

impl Topic {
    pub(super) fn of(Exchange { name, arguments, .. }: &Exchange, account: &Account) -> Self {
        let holder = Holder::topic(name);
        Self {
            name: name.clone(),
            arn: account.arn("sns", name),
            signature_version: holder.get(arguments, SIGNATURE_VERSION).to_owned(),
            is_fifo: holder == Holder::FifoTopic,
            deduplicates_content: holder.get(arguments, BY_CONTENT) == "true",
            deduplicates_by_group: deduplicates_by_group(arguments),
            // The arguments of an imported exchange have not been checked.
            bytes_max: holder.get(arguments, SIZE_MAX).parse::<usize>().unwrap_or(BYTES_MAX).min(BYTES_MAX),
        }
    }

    /// Returns the scope within which a FIFO topic takes a deduplication id once.
    pub(super) fn scope_of(&self, message: &Message) -> String {
        let group = message.group.as_deref().filter(|_| self.deduplicates_by_group).unwrap_or_default();
        format!("{} {group}", self.name)
    }

    pub(super) fn accept(&self, publication: Publication, sent: Sent, at: Timestamp) -> Result<Notification> {
        let Publication { mut message, subject, structure } = publication;
        let selected = match structure.as_deref() {
            None | Some("" | "string") => None,
            Some("json") => Some(texts_by_protocol(&message.body)?),
            Some(_) => return Err(invalid("MessageStructure Reason: Must be json, if provided")),
        };
        self.check(&message)?;
        let is_line = |text: &str| {
            (1..=SUBJECT_CHARACTERS_MAX).contains(&text.chars().count()) && !text.contains(char::is_control)
        };
        if !subject.as_deref().is_none_or(is_line) {
            return Err(invalid("Subject"));
        }
        if self.is_fifo {
            message.deduplication_id.get_or_insert_with(|| content_id(&message.body));
        }
        let (body, other_bodies) = selected.map(|[sqs, http, https]| (sqs, [http, https])).unzip();
        message.body = body.unwrap_or(message.body);
        Ok(Notification { message, subject, sent, at, other_bodies, envelopes: Default::default() })
    }

    fn check(&self, message: &Message) -> Result<()> {
        message.attributes.iter().try_for_each(|(name, it)| message_attributes::check(name, it))?;
        check_id("MessageGroupId", message.group.as_deref())?;
        check_id("MessageDeduplicationId", message.deduplication_id.as_deref())?;
        Err(invalid(match (self.is_fifo, &message.deduplication_id) {
            _ if message.body.is_empty() => "Empty message",
            _ if message.size() > self.bytes_max => "Message too long",
            (false, Some(_)) => {
                "MessageDeduplicationId Reason: The request includes MessageDeduplicationId parameter that is not \
                 valid for this topic type"
            }
            (true, _) if message.group.is_none() => "The MessageGroupId parameter is required for FIFO topics",
            (true, None) if !self.deduplicates_content => {
                "The topic should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided \
                 explicitly"
            }
            _ => return Ok(()),
        }))
    }
}

impl Notification {
    /// Returns what the filter policies of a protocol's subscriptions read.
    pub(super) fn content(&self, protocol: Protocol) -> Content<'_> {
        Content::new(self.attributes_as(compared), self.variant(protocol).0)
    }

    pub(super) const fn has_one_body(&self) -> bool {
        self.other_bodies.is_none()
    }

    /// Returns the copy for a subscription with raw delivery.
    pub(super) fn raw(&self, protocol: Protocol) -> Message {
        let (body, _) = self.variant(protocol);
        Message { attributes: self.message.attributes.clone(), ..self.with_body(body.to_owned()) }
    }

    /// Returns the copy for any other. It is signed if [`Self::sign`] was called for its protocol.
    pub(super) fn wrapped(&self, topic: &Topic, protocol: Protocol, base_url: &str, subscription_arn: &str) -> Message {
        let (body, envelope) = self.variant(protocol);
        let envelope = envelope.get_or_init(|| Envelope::unsigned(self.fields(topic, body)));
        self.with_body(envelope.to_text(base_url, Some(subscription_arn)))
    }

    pub(super) fn sign(&self, topic: &Topic, protocol: Protocol, signer: &Signer) -> Result<()> {
        let (body, envelope) = self.variant(protocol);
        if envelope.get().is_none() {
            let signed = Envelope::signed(self.fields(topic, body), signer, &topic.signature_version)?;
            envelope.get_or_init(|| signed);
        }
        Ok(())
    }

    fn variant(&self, protocol: Protocol) -> (&str, &OnceLock<Envelope>) {
        let [for_queues, for_http, for_https] = &self.envelopes;
        match (protocol, &self.other_bodies) {
            (Protocol::Http, Some([body, _])) => (body, for_http),
            (Protocol::Https, Some([_, body])) => (body, for_https),
            _ => (&self.message.body, for_queues),
        }
    }

    fn with_body(&self, body: String) -> Message {
        let Message { group, deduplication_id, trace_header, .. } = &self.message;
        let [group, deduplication_id, trace_header] = [group, deduplication_id, trace_header].map(Option::clone);
        Message { body, group, deduplication_id, trace_header, ..Message::default() }
    }

    fn fields(&self, topic: &Topic, body: &str) -> Vec<(&'static str, Json)> {
        vec![
            ("Type", "Notification".into()),
            ("MessageId", self.sent.id.to_string().into()),
            ("SequenceNumber", self.sent.sequence.map(|number| number.to_string()).into()),
            ("TopicArn", topic.arn.as_str().into()),
            ("Subject", self.subject.as_deref().into()),
            ("Message", body.into()),
            ("Timestamp", envelope::time(self.at)),
            ("MessageAttributes", (!self.message.attributes.is_empty()).then(|| self.attributes_as(typed)).into()),
        ]
    }

    fn attributes_as(&self, form: fn(&Attribute) -> Json) -> Json {
        self.message.attributes.iter().map(|(name, attribute)| (name.as_str(), form(attribute))).collect()
    }
}

/// Returns an attribute as an envelope has it.
fn typed(attribute: &Attribute) -> Json {
    let Attribute { data_type, value } = attribute;
    let text =
        if attribute.is_binary() { BASE64_STANDARD.encode(value).into() } else { String::from_utf8_lossy(value) };
    json!({"Type": data_type, "Value": text})
}

/// Returns an attribute as filter policies see it. A binary one has no values for them.
fn compared(attribute: &Attribute) -> Json {
    let text = || String::from_utf8_lossy(&attribute.value);
    match attribute.base_type() {
        _ if attribute.data_type == ARRAY => highwater_json::read(&attribute.value).unwrap_or_default(),
        "String" => text().into(),
        // JSON keeps large integers exact, but does not know numbers such as `+1` and `.5`.
        "Number" => highwater_json::read(&attribute.value).unwrap_or_else(|_| text().parse::<f64>().ok().into()),
        _ => Json::Array(Vec::new()),
    }
}

/// Reads a message that has a text for each protocol.
fn texts_by_protocol(body: &str) -> Result<[String; 3]> {
    let texts: Json =
        highwater_json::read(body).map_err(|_| invalid("Message Structure - JSON message body failed to parse"))?;
    let text = |protocol: &str| texts.get(protocol).and_then(Json::as_str);
    let default =
        text("default").ok_or_else(|| invalid("Message Structure - No default entry in JSON message body"))?;
    Ok(Protocol::ALL.map(|protocol| text(protocol.name()).unwrap_or(default).to_owned()))
}
