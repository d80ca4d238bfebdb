//! What a message keeps of the form in which a client of AMQP 1.0 has sent it.

use std::sync::Arc;

use super::sections::{Property, Sections, section};
use super::value::{Invalid, Value, take_byte, take_descriptor, take_number, taken};
use crate::table::encoding::{Field, Malformed, put_sized, take_sized};

/// Stands for sections that no longer agree with the properties. It is a null, and so no section.
const OUTDATED: &[u8] = &[0x40];

/// The parts of a message that its properties cannot hold exactly, each after its length. Needs feature level 29.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Original(Arc<[u8]>);

#[derive(Clone, Copy)]
enum Part {
    /// The message annotations, the properties and the application properties.
    Sections,
    /// The beginning of each section whose content is in the body of the message.
    Framing,
    Footer,
    /// The container that has sent it, if a subscription may have to leave it out.
    Origin,
}

impl Original {
    pub(super) fn new(sections: &Sections<'_>, framing: &[u8], origin: &str) -> Self {
        let Sections { encoded_annotations, encoded_properties, footer, .. } = *sections;
        let mut out = Vec::with_capacity(encoded_annotations.len() + encoded_properties.len() + origin.len() + 32);
        put_sized(&mut out, |out| {
            out.extend_from_slice(encoded_annotations);
            out.extend_from_slice(encoded_properties);
        });
        for part in [framing, footer, origin.as_bytes()] {
            put_sized(&mut out, |out| out.extend_from_slice(part));
        }
        Self(out.into())
    }

    /// Returns the sections before the body; `None` if a client of another protocol has changed the properties.
    pub fn sections(&self) -> Option<Sections<'_>> {
        Sections::of(self.part(Part::Sections)).ok()
    }

    /// Returns the message group.
    pub fn group(&self) -> Option<&str> {
        self.sections()?.property(Property::GroupId).as_text()
    }

    pub(crate) fn origin(&self) -> &[u8] {
        self.part(Part::Origin)
    }

    pub(crate) fn size(&self) -> usize {
        self.0.len()
    }

    /// Returns the sections if a client can decode them, and they name the publisher that the cluster has checked.
    pub(super) fn checked_sections(&self, user: Option<&[u8]>) -> Option<Sections<'_>> {
        let mut sections = self.sections()?;
        sections.footer = Sections::of(self.part(Part::Footer)).ok()?.footer;
        sections.check().ok()?;
        let claimed = sections.property(Property::UserId);
        (claimed == Value::from(user) || claimed == Value::Binary(&[])).then_some(sections)
    }

    /// Returns a copy that keeps only the form of the body.
    #[must_use]
    pub(crate) fn without_sections(&self) -> Self {
        Self::new(&Sections { encoded_properties: OUTDATED, ..Sections::default() }, self.framing(), "")
    }

    pub(super) fn framing(&self) -> &[u8] {
        self.part(Part::Framing)
    }

    /// Returns whether the body of the message is the content of an `amqp-value`.
    pub(super) fn has_value(&self) -> bool {
        take_beginning(&mut self.framing()).is_ok_and(|first| first.section == section::VALUE)
    }

    fn part(&self, part: Part) -> &[u8] {
        let mut rest = &*self.0;
        std::iter::from_fn(|| take_sized(&mut rest).ok()).nth(part as usize).unwrap_or_default()
    }
}

impl Field for Original {
    fn put(&self, out: &mut Vec<u8>) {
        put_sized(out, |out| out.extend_from_slice(&self.0));
    }

    fn take(rest: &mut &[u8]) -> Result<Self, Malformed> {
        take_sized(rest).map(|bytes| Self(bytes.into()))
    }
}

/// A section with binary data or a string, up to its content.
pub(super) struct Beginning<'a> {
    pub(super) section: u64,
    pub(super) encoded: &'a [u8],
    /// The size of the content.
    pub(super) length: usize,
}

pub(super) fn take_beginning<'a>(rest: &mut &'a [u8]) -> Result<Beginning<'a>, Invalid> {
    let before = *rest;
    let other = Invalid::Other("the section has neither binary data nor a string");
    if take_byte(rest)? != 0 {
        return Err(other);
    }
    let section = take_descriptor(rest)?.code(&section::NAMES).ok_or(other)?;
    let length = match (section, take_byte(rest)?) {
        (section::DATA, 0x40) => 0,
        (section::DATA, code @ (0xa0 | 0xb0)) | (section::VALUE, code @ (0xa0 | 0xb0 | 0xa1 | 0xb1)) => {
            take_number(code, rest)? as usize
        }
        _ => return Err(other),
    };
    Ok(Beginning { section, encoded: taken(before, rest), length })
}
