//! The structure of a certificate (RFC 5280, section 4.1). A complete parser would add fifteen crates to the build.
//!
//! Never: verifies anything, or refuses a certificate because of a field that nobody here reads.

use der::{Decode as _, Length, Reader as _, SliceReader};
use jiff::civil::DateTime;
use jiff::tz::Offset;

// The encoded identifiers of extensions.
pub(crate) const KEY_IDENTIFIER: &[u8] = &[85, 29, 14];
pub(crate) const ALTERNATIVE_NAMES: &[u8] = &[85, 29, 17];
pub(crate) const NAME_CONSTRAINTS: &[u8] = &[85, 29, 30];
pub(crate) const EXTENDED_KEY_USAGE: &[u8] = &[85, 29, 37];

// The tags of elements.
const BIT_STRING: u8 = 0x03;
const OBJECT_IDENTIFIER: u8 = 0x06;
pub(crate) const UTF8_STRING: u8 = 0x0c;
pub(crate) const PRINTABLE_STRING: u8 = 0x13;
pub(crate) const TELETEX_STRING: u8 = 0x14;
pub(crate) const IA5_STRING: u8 = 0x16;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
pub(crate) const GENERAL_STRING: u8 = 0x1b;
pub(crate) const UNIVERSAL_STRING: u8 = 0x1c;
pub(crate) const BMP_STRING: u8 = 0x1e;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;

/// One element of DER.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Element<'a> {
    pub(crate) tag: u8,
    pub(crate) value: &'a [u8],
    /// The tag, the length and the value.
    pub(crate) encoded: &'a [u8],
}

impl<'a> Element<'a> {
    /// Reads the element at the start of these bytes.
    fn first(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = SliceReader::new(bytes).ok()?;
        let (tag, length) = (reader.read_byte().ok()?, Length::decode(&mut reader).ok()?);
        let value = reader.read_slice(length).ok()?;
        Some(Self { tag, value, encoded: bytes.get(..usize::try_from(reader.position()).ok()?)? })
    }

    fn value_of(self, tag: u8) -> Option<&'a [u8]> {
        (self.tag == tag).then_some(self.value)
    }

    fn children(self, tag: u8) -> Option<Vec<Self>> {
        let (mut rest, mut children) = (self.value_of(tag)?, Vec::new());
        while !rest.is_empty() {
            let child = Self::first(rest)?;
            rest = rest.get(child.encoded.len()..)?;
            children.push(child);
        }
        Some(children)
    }

    /// Returns the elements of a sequence.
    pub(crate) fn items(self) -> Option<Vec<Self>> {
        self.children(SEQUENCE)
    }

    /// Returns a bit string without its number of unused bits.
    fn bits(self) -> Option<&'a [u8]> {
        self.value_of(BIT_STRING)?.get(1..)
    }

    /// Returns a time in seconds since 1970.
    fn time(self) -> Option<i64> {
        let century = match (self.tag, self.value.first()?) {
            (UTC_TIME, b'5'..) => "19",
            (UTC_TIME, _) => "20",
            (GENERALIZED_TIME, _) => "",
            _ => return None,
        };
        let time = DateTime::strptime("%Y%m%d%H%M%SZ", [century.as_bytes(), self.value].concat()).ok()?;
        // The last day of the year 9999, which stands for no expiry, is beyond the range of a timestamp.
        Some(time.duration_since(Offset::UTC.to_datetime(jiff::Timestamp::UNIX_EPOCH)).as_secs())
    }

    /// Returns the numbers of an object identifier. A number can be a UUID.
    fn identifier(self) -> Option<Vec<u128>> {
        let number = |digits: &[u8]| {
            digits.last().filter(|last| **last < 0x80)?;
            digits.iter().try_fold(0_u128, |sum, digit| Some(sum.checked_mul(0x80)? | u128::from(digit & 0x7f)))
        };
        let mut numbers = self.value_of(OBJECT_IDENTIFIER)?.split_inclusive(|digit| *digit < 0x80).map(number);
        let first_two = numbers.next()??;
        let first = (first_two / 40).min(2);
        [Some(first), Some(first_two - first * 40)].into_iter().chain(numbers).collect()
    }
}

/// An attribute in a distinguished name.
#[derive(Debug)]
pub(crate) struct Attribute<'a> {
    pub(crate) id: Vec<u128>,
    pub(crate) value: Element<'a>,
}

/// A distinguished name.
#[derive(Debug)]
pub(crate) struct Name<'a> {
    /// Nearly every part has exactly one attribute.
    pub(crate) parts: Vec<Vec<Attribute<'a>>>,
    pub(crate) encoded: &'a [u8],
}

impl<'a> Name<'a> {
    fn of(name: Element<'a>) -> Option<Self> {
        let attribute = |attribute: Element<'a>| {
            let [id, value] = attribute.items()?.try_into().ok()?;
            Some(Attribute { id: id.identifier()?, value })
        };
        let parts = name.items()?.into_iter().map(|part| part.children(SET)?.into_iter().map(attribute).collect());
        Some(Self { parts: parts.collect::<Option<_>>()?, encoded: name.encoded })
    }
}

#[derive(Debug)]
pub(crate) struct Fields<'a> {
    pub(crate) is_version_one: bool,
    /// The encoded name of the issuer.
    pub(crate) issuer: &'a [u8],
    /// The first and the last second of the validity, counted from 1970.
    pub(crate) validity: (i64, i64),
    pub(crate) subject: Name<'a>,
    pub(crate) key: &'a [u8],
    /// The encoded key with its algorithm.
    pub(crate) key_info: &'a [u8],
    /// The encoded identifier and value of each extension.
    pub(crate) extensions: Vec<(&'a [u8], &'a [u8])>,
    /// What the signature covers.
    pub(crate) content: &'a [u8],
    pub(crate) signature: &'a [u8],
}

impl<'a> Fields<'a> {
    pub(crate) fn parse(encoded: &'a [u8]) -> Option<Self> {
        let [content, _algorithm, signature] = Element::first(encoded)?.items()?.try_into().ok()?;
        let fields = content.items()?;
        let (is_version_one, fields) = match fields.split_first()? {
            (first, rest) if first.tag == VERSION => (Element::first(first.value)?.value == [0], rest),
            _ => (true, fields.as_slice()),
        };
        let [_serial, _algorithm, issuer, validity, subject, key_info, optional @ ..] = fields else { return None };
        let [not_before, not_after] = validity.items()?.try_into().ok()?;
        let [_algorithm, key] = key_info.items()?.try_into().ok()?;
        let mut extensions = Vec::new();
        for list in optional.iter().filter_map(|field| field.value_of(EXTENSIONS)) {
            for extension in Element::first(list)?.items()? {
                let [id, .., value] = *extension.items()? else { return None };
                extensions.push((id.value, value.value));
            }
        }
        Some(Self {
            is_version_one,
            issuer: issuer.encoded,
            validity: (not_before.time()?, not_after.time()?),
            subject: Name::of(*subject)?,
            key: key.bits()?,
            key_info: key_info.encoded,
            extensions,
            content: content.encoded,
            signature: signature.bits()?,
        })
    }

    pub(crate) fn has_extension(&self, id: &[u8]) -> bool {
        self.extensions.iter().any(|(own, _)| *own == id)
    }

    /// Returns the value of an extension, unless it is missing or malformed.
    pub(crate) fn extension(&self, id: &[u8]) -> Option<Element<'a>> {
        Element::first(self.extensions.iter().find(|(own, _)| *own == id)?.1)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    fn certificate(from: i32, to: i32) -> Vec<u8> {
        let mut params = CertificateParams::new(["node-1".to_owned()]).unwrap();
        (params.not_before, params.not_after) = (date_time_ymd(from, 1, 1), date_time_ymd(to, 12, 31));
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    #[test]
    fn times_are_read_in_both_forms_and_in_every_century() {
        for (from, to) in [(1950, 2049), (1949, 2050), (2000, 9999)] {
            let expected = (date_time_ymd(from, 1, 1).unix_timestamp(), date_time_ymd(to, 12, 31).unix_timestamp());
            assert_eq!(Fields::parse(&certificate(from, to)).unwrap().validity, expected);
        }
    }

    /// A client's certificate is read before it is verified.
    #[test]
    fn a_changed_byte_is_refused_or_is_covered_by_the_signature() {
        let whole = certificate(2020, 2060);
        let signed = Fields::parse(&whole).unwrap().content;
        for at in 0..whole.len() {
            assert!(Fields::parse(&whole[..at]).is_none(), "cut at {at}");
        }
        for (at, mask) in (4..4 + signed.len()).flat_map(|at| [1, 0x20, 0x7f, 0x80, 0xff].map(|mask| (at, mask))) {
            let mut changed = whole.clone();
            changed[at] ^= mask;
            assert!(Fields::parse(&changed).is_none_or(|fields| fields.content != signed), "{mask} at {at}");
        }
    }

    #[test]
    fn lengths_that_are_indefinite_or_would_overflow_are_refused() {
        assert!(Element::first(&[SEQUENCE, 0x80, 0, 0]).is_none());
        assert!(Element::first(&[SEQUENCE, 0x84, 0xff, 0xff, 0xff, 0xff]).is_none());
        assert!(Element::first(&[SEQUENCE, 0x88, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xf6]).is_none());
    }
}
