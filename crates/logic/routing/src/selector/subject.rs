//! The parts of a message that a selector can name.

use std::cell::OnceCell;
use std::fmt::Write;

use bytes::Bytes;
use highwater_types::Timestamp;

use super::{Datum, Dialect};
use crate::amqp10::{Original, Property, Sections, Value, ms_of, uuid_text};
use crate::message::Properties;
use crate::table::Table;

/// The priority of a message that names none, in AMQP 1.0 and in JMS.
const PRIORITY_DEFAULT: u8 = 4;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Field {
    /// An application property, or else a header.
    Header(String),
    Annotation(String),
    Property(Property),
    Priority,
    /// A time that JMS reports as 0 if it is absent.
    JmsTime(Property),
    JmsMessageId,
    JmsCorrelationId,
    JmsDeliveryMode,
    JmsType,
    JmsUser,
    /// The container that has sent the message; empty if that is not known.
    Origin,
    /// The time of the evaluation.
    Now,
}

impl Field {
    /// Returns the field with a name. In the dialect of streams, `section` is what precedes the first dot.
    pub(super) fn named(section: Option<&str>, name: &str, dialect: Dialect) -> Result<Self, String> {
        let unknown = || format!("'{}.{name}' is no field that a filter can read", section.unwrap_or_default());
        match section {
            None if dialect == Dialect::Jms => Self::of_jms(name),
            None | Some("a" | "application_properties") => Ok(Self::Header(name.to_owned())),
            Some("m" | "message_annotations") => Ok(Self::Annotation(name.to_owned())),
            Some("p" | "properties") => {
                Property::named(&name.replace('_', "-")).map(Self::Property).ok_or_else(unknown)
            }
            Some("h" | "header") if name == "priority" => Ok(Self::Priority),
            Some(_) => Err(unknown()),
        }
    }

    fn of_jms(name: &str) -> Result<Self, String> {
        Ok(match name {
            "JMSMessageID" => Self::JmsMessageId,
            "JMSCorrelationID" => Self::JmsCorrelationId,
            "JMSDeliveryMode" => Self::JmsDeliveryMode,
            "JMSPriority" => Self::Priority,
            "JMSType" => Self::JmsType,
            "JMSTimestamp" => Self::JmsTime(Property::CreationTime),
            "JMSExpiration" => Self::JmsTime(Property::AbsoluteExpiryTime),
            "JMSXGroupID" => Self::Property(Property::GroupId),
            "JMSXGroupSeq" => Self::Property(Property::GroupSequence),
            "JMSXUserID" => Self::JmsUser,
            "JMSXDeliveryCount" | "JMSRedelivered" | "JMSDestination" | "JMSReplyTo" | "JMSDeliveryTime" => {
                return Err(format!("a selector cannot read {name}; let the publisher set a property instead"));
            }
            _ => Self::Header(name.to_owned()),
        })
    }
}

/// A message for which selectors are evaluated.
#[derive(Debug, Default)]
pub struct Subject<'a> {
    headers: Option<&'a Table>,
    properties: Option<&'a Properties>,
    now: Option<Timestamp>,
    sections: OnceCell<Option<Sections<'a>>>,
    message_id: OnceCell<Option<String>>,
    correlation_id: OnceCell<Option<String>>,
}

impl<'a> Subject<'a> {
    pub fn of(properties: &'a Properties, now: Timestamp) -> Self {
        Self { now: Some(now), ..Self::new(properties.headers.as_ref(), Some(properties)) }
    }

    pub(crate) fn new(headers: Option<&'a Table>, properties: Option<&'a Properties>) -> Self {
        Self { headers, properties, ..Self::default() }
    }

    pub(super) fn get(&self, field: &Field) -> Datum<'_> {
        let properties = self.properties;
        match field {
            Field::Header(name) => self.entry(self.sections().and_then(|it| it.application.get(name)), name),
            Field::Annotation(name) => self.entry(self.sections().and_then(|it| it.annotations.get(name)), name),
            Field::Property(property) => Datum::of_amqp10(self.property(*property)),
            Field::Priority => Datum::Integer(properties.and_then(|it| it.priority).unwrap_or(PRIORITY_DEFAULT).into()),
            Field::JmsTime(property) => Datum::Integer(self.property(*property).as_i64().unwrap_or(0)),
            Field::JmsMessageId => self.jms_id(&self.message_id, Property::MessageId),
            Field::JmsCorrelationId => self.jms_id(&self.correlation_id, Property::CorrelationId),
            Field::JmsDeliveryMode => match properties.and_then(|it| it.delivery_mode) {
                Some(2) => Datum::Text(b"PERSISTENT"),
                _ => Datum::Text(b"NON_PERSISTENT"),
            },
            Field::JmsType => Datum::of_amqp10(self.property(Property::Subject)),
            Field::JmsUser => properties.and_then(|it| it.user_id.as_deref()).map_or(Datum::Unknown, Datum::Text),
            Field::Origin => Datum::Text(self.original().map(Original::origin).unwrap_or_default()),
            Field::Now => self.now.map_or(Datum::Unknown, |now| Datum::Integer(now.as_ms())),
        }
    }

    fn original(&self) -> Option<&'a Original> {
        self.properties?.original.as_ref()
    }

    fn sections(&self) -> Option<&Sections<'a>> {
        self.sections.get_or_init(|| self.original()?.sections()).as_ref()
    }

    /// The original value is exact, while that of its header may have another type.
    fn entry(&self, original: Option<Value<'a>>, name: &str) -> Datum<'a> {
        match original {
            Some(value) => Datum::of_amqp10(value),
            None => self.headers.and_then(|headers| headers.get(name)).map_or(Datum::Unknown, Datum::of),
        }
    }

    fn property(&self, property: Property) -> Value<'a> {
        if let Some(sections) = self.sections() {
            return sections.property(property);
        }
        let Some(properties) = self.properties else { return Value::Null };
        let text = |bytes: &'a Option<Bytes>| bytes.as_ref().and_then(|it| std::str::from_utf8(it).ok()).into();
        match property {
            Property::MessageId => text(&properties.message_id),
            Property::CorrelationId => text(&properties.correlation_id),
            Property::ReplyTo => text(&properties.reply_to),
            Property::ContentType => text(&properties.content_type),
            Property::ContentEncoding => text(&properties.content_encoding),
            Property::GroupId => text(&properties.app_id),
            Property::UserId => properties.user_id.as_deref().into(),
            Property::CreationTime => properties.timestamp.map(ms_of).map(Value::Timestamp).into(),
            _ => Value::Null,
        }
    }

    /// Returns an id in the form in which the AMQP JMS mapping shows it to programs.
    fn jms_id<'s>(&self, cell: &'s OnceCell<Option<String>>, property: Property) -> Datum<'s> {
        let text = cell.get_or_init(|| match self.property(property) {
            Value::String(text) if property == Property::MessageId && !text.starts_with("ID:") => {
                Some(format!("ID:AMQP_NO_PREFIX:{text}"))
            }
            Value::String(text) => Some(text.to_owned()),
            Value::Uuid(bytes) => Some(format!("ID:AMQP_UUID:{}", uuid_text(bytes))),
            Value::U64(number) => Some(format!("ID:AMQP_ULONG:{number}")),
            Value::Binary(bytes) => {
                let mut text = "ID:AMQP_BINARY:".to_owned();
                bytes.iter().try_for_each(|byte| write!(text, "{byte:02X}")).ok()?;
                Some(text)
            }
            _ => None,
        });
        text.as_ref().map_or(Datum::Unknown, |text| Datum::Text(text.as_bytes()))
    }
}
