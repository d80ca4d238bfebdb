//! The name of the header from which a queue group reads the tenant of a message.

use std::fmt;
use std::str::FromStr;

use super::headers::TENANT;
use crate::protocol_headers::{AMQP_ESCAPE, SQS_ESCAPE};
use crate::wire::{DecodeError, Raw, Value, malformed};

const BYTES_MAX: usize = 48;
const DEFAULT_TEXT: &str = "default";

/// The name of the header that holds the tenant of a message: up to 48 printable ASCII characters, in any letter case. It
/// also names a header of an AMQP message, or an attribute of an SQS message.
///
/// The default, whose text form is `default`, is the header `tenant` of a record. The `MessageGroupId` of a standard SQS
/// queue sets it, but no header of AMQP does, because AMQP's clients expect their messages in order.
// An array padded with zeros, so that the settings of a queue group can be `Copy`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct TenantHeader([u8; BYTES_MAX]);

/// The reason for refusing a [`TenantHeader`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the name of the tenant header must have 1 to {BYTES_MAX} printable ASCII characters, without spaces")]
#[non_exhaustive]
pub struct InvalidTenantHeader;

impl TenantHeader {
    /// The header `tenant` of a record.
    pub const DEFAULT: Self = Self([0; BYTES_MAX]);

    /// Returns whether the header of a record with this name holds the tenant.
    #[doc(hidden)]
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        if self.is_default() {
            return name == TENANT;
        }
        let unescaped = name.strip_prefix(AMQP_ESCAPE).or_else(|| name.strip_prefix(SQS_ESCAPE));
        let is_named = |name: &str| name.as_bytes().eq_ignore_ascii_case(self.name());
        is_named(name) || unescaped.is_some_and(is_named)
    }

    /// Returns whether this is [`Self::DEFAULT`].
    #[must_use]
    pub const fn is_default(&self) -> bool {
        matches!(self.0, [0, ..])
    }

    fn name(&self) -> &[u8] {
        self.0.split(|byte| *byte == 0).next().unwrap_or_default()
    }
}

impl Default for TenantHeader {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl FromStr for TenantHeader {
    type Err = InvalidTenantHeader;

    fn from_str(text: &str) -> Result<Self, InvalidTenantHeader> {
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(InvalidTenantHeader);
        }
        let mut header = Self::DEFAULT;
        if text != DEFAULT_TEXT {
            header.0.get_mut(..text.len()).ok_or(InvalidTenantHeader)?.copy_from_slice(text.as_bytes());
        }
        Ok(header)
    }
}

impl fmt::Display for TenantHeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_default() { f.write_str(DEFAULT_TEXT) } else { f.write_str(&String::from_utf8_lossy(self.name())) }
    }
}

impl fmt::Debug for TenantHeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TenantHeader({self})")
    }
}

impl Value for TenantHeader {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.name());
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        match raw.text()? {
            "" => Ok(Self::DEFAULT),
            text => text.parse().map_err(malformed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_named_header_is_read_from_the_messages_of_amqp_and_sqs() {
        let names = ["tenant", "Tenant", "amqp.header.tenant", "sqs.attribute.tenant", "tenants", "amqp.tenant"];
        let named: TenantHeader = "tenant".parse().unwrap();
        assert_eq!(names.map(|name| named.matches(name)), [true, true, true, true, false, false]);
        assert_eq!(names.map(|name| TenantHeader::DEFAULT.matches(name)), [true, false, false, false, false, false]);
    }

    #[test]
    fn a_name_is_shown_as_it_is_written_or_refused() {
        for text in ["default", "X-Customer", &"x".repeat(BYTES_MAX)] {
            assert_eq!(text.parse::<TenantHeader>().unwrap().to_string(), text);
        }
        for text in ["", "a b", "a\0", "größe", &"x".repeat(BYTES_MAX + 1)] {
            assert_eq!(text.parse::<TenantHeader>(), Err(InvalidTenantHeader), "{text}");
        }
    }
}
