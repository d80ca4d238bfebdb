//! Finds the sections of a message.

use super::value::{Invalid, Items, Value, taken};

/// The descriptors of sections, in the order in which a message has them.
pub mod section {
    pub const HEADER: u64 = 0x70;
    pub const DELIVERY_ANNOTATIONS: u64 = 0x71;
    pub const MESSAGE_ANNOTATIONS: u64 = 0x72;
    pub const PROPERTIES: u64 = 0x73;
    pub const APPLICATION_PROPERTIES: u64 = 0x74;
    pub const DATA: u64 = 0x75;
    pub const SEQUENCE: u64 = 0x76;
    pub const VALUE: u64 = 0x77;
    pub const FOOTER: u64 = 0x78;

    pub(in crate::amqp10) const NAMES: [(u64, &str); 9] = [
        (HEADER, "amqp:header:list"),
        (DELIVERY_ANNOTATIONS, "amqp:delivery-annotations:map"),
        (MESSAGE_ANNOTATIONS, "amqp:message-annotations:map"),
        (PROPERTIES, "amqp:properties:list"),
        (APPLICATION_PROPERTIES, "amqp:application-properties:map"),
        (DATA, "amqp:data:binary"),
        (SEQUENCE, "amqp:amqp-sequence:list"),
        (VALUE, "amqp:amqp-value:*"),
        (FOOTER, "amqp:footer:map"),
    ];
}

/// The fields of the section `properties`, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Property {
    MessageId,
    UserId,
    To,
    Subject,
    ReplyTo,
    CorrelationId,
    ContentType,
    ContentEncoding,
    AbsoluteExpiryTime,
    CreationTime,
    GroupId,
    GroupSequence,
    ReplyToGroupId,
}

impl Property {
    /// Returns the field with the name that the specification gives it.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "message-id" => Self::MessageId,
            "user-id" => Self::UserId,
            "to" => Self::To,
            "subject" => Self::Subject,
            "reply-to" => Self::ReplyTo,
            "correlation-id" => Self::CorrelationId,
            "content-type" => Self::ContentType,
            "content-encoding" => Self::ContentEncoding,
            "absolute-expiry-time" => Self::AbsoluteExpiryTime,
            "creation-time" => Self::CreationTime,
            "group-id" => Self::GroupId,
            "group-sequence" => Self::GroupSequence,
            "reply-to-group-id" => Self::ReplyToGroupId,
            _ => return None,
        })
    }
}

/// The sections of a message. One that is absent is empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sections<'a> {
    pub(super) header: Items<'a>,
    pub annotations: Items<'a>,
    pub(super) properties: Items<'a>,
    pub application: Items<'a>,
    /// The encoding of the message annotations.
    pub(super) encoded_annotations: &'a [u8],
    /// The encoding of the two sections with properties.
    pub(super) encoded_properties: &'a [u8],
    /// The encoding of the sections of the body.
    pub(super) body: &'a [u8],
    pub(super) footer: &'a [u8],
}

impl<'a> Sections<'a> {
    /// Finds the sections of a message. What they contain is checked only by [`Sections::check`].
    ///
    /// # Errors
    /// When the bytes are no sequence of sections in the right order.
    pub fn of(message: &'a [u8]) -> Result<Self, Invalid> {
        let mut sections = Self::default();
        let mut rest = message;
        let mut previous = 0;
        let mut run = rest;
        while !rest.is_empty() {
            let before = rest;
            let (code, content) = take_section(&mut rest)?;
            let is_body = |code| (section::DATA..=section::VALUE).contains(&code);
            let is_repeated = code == previous && [section::DATA, section::SEQUENCE].contains(&code);
            if !is_repeated && (code <= previous || is_body(code) && is_body(previous)) {
                return Err(Invalid::Other("its sections are repeated, or out of order"));
            }
            if !is_repeated && (previous, code) != (section::PROPERTIES, section::APPLICATION_PROPERTIES) {
                run = before;
            }
            sections.add(code, content, taken(run, rest))?;
            previous = code;
        }
        Ok(sections)
    }

    fn add(&mut self, code: u64, mut content: &'a [u8], encoded: &'a [u8]) -> Result<(), Invalid> {
        if code == section::VALUE {
            self.body = encoded;
            return Ok(());
        }
        let content = Value::take(&mut content)?;
        let map = || match content {
            Value::Map(items) => Ok(items),
            Value::Null => Ok(Items::default()),
            _ => Err(Invalid::Other("its annotations, its application properties or its footer are no map")),
        };
        match (code, content) {
            (section::HEADER, Value::List(fields)) => self.header = fields,
            (section::DELIVERY_ANNOTATIONS, _) => _ = map()?,
            (section::MESSAGE_ANNOTATIONS, _) => {
                self.annotations = map()?;
                self.encoded_annotations = encoded;
            }
            (section::PROPERTIES, Value::List(fields)) => {
                self.properties = fields;
                self.encoded_properties = encoded;
            }
            (section::APPLICATION_PROPERTIES, _) => {
                self.application = map()?;
                self.encoded_properties = encoded;
            }
            (section::DATA, Value::Binary(_) | Value::Null) | (section::SEQUENCE, Value::List(_)) => {
                self.body = encoded
            }
            (section::FOOTER, _) => self.footer = map().map(|_| encoded)?,
            _ => return Err(Invalid::Other("one of its sections has the wrong type")),
        }
        Ok(())
    }

    /// Checks the sections that a broker reads, which the body is not.
    ///
    /// # Errors
    /// When one of their values is malformed.
    pub fn check(&self) -> Result<(), Invalid> {
        for mut rest in [self.encoded_annotations, self.encoded_properties, self.footer] {
            while !rest.is_empty() {
                Value::take_checked(&mut rest)?;
            }
        }
        Ok(())
    }

    pub fn property(&self, property: Property) -> Value<'a> {
        let mut fields = self.properties;
        fields.nth(property as usize).unwrap_or_default()
    }

    pub(super) fn properties(&self) -> [Value<'a>; 13] {
        let mut fields = self.properties;
        std::array::from_fn(|_| fields.field())
    }

    /// Returns the body of a message that has one value.
    ///
    /// # Errors
    /// When it has another body, or the value is malformed.
    pub fn value(&self) -> Result<Value<'a>, Invalid> {
        if self.body.is_empty() {
            return Ok(Value::Null);
        }
        match take_section(&mut { self.body })? {
            (section::VALUE, mut content) => Value::take_checked(&mut content),
            _ => Err(Invalid::Other("its body is no amqp-value")),
        }
    }
}

/// Takes a section, and returns its descriptor with the encoding of its content.
pub(super) fn take_section<'a>(rest: &mut &'a [u8]) -> Result<(u64, &'a [u8]), Invalid> {
    let unknown = Invalid::Other("it has a part that is no section");
    let Value::Described(descriptor, content) = Value::take(rest)? else { return Err(unknown) };
    let code = descriptor.code(&section::NAMES).filter(|code| (section::HEADER..=section::FOOTER).contains(code));
    Ok((code.ok_or(unknown)?, content))
}
