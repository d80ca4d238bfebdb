//! A class of characters, which a program stores once however often it is repeated.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex_syntax::hir::{self, ClassUnicode, ClassUnicodeRange, HirKind};

use super::PatternError;

/// The letters and digits beyond ASCII take 6 KiB, so all classes with `\w` share them.
static WORD: LazyLock<Vec<ClassUnicodeRange>> = LazyLock::new(|| parse(r"\w").map(beyond_ascii).unwrap_or_default());

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Class {
    /// A bit for each character.
    ascii: u128,
    others: Cow<'static, [ClassUnicodeRange]>,
    is_negated: bool,
    /// Cases are compared during a match, because adding them to a large class takes milliseconds.
    ignores_case: bool,
}

impl Class {
    pub(super) fn new(text: &str, ignores_case: bool) -> Result<Self, PatternError> {
        let mut set = parse(text)?;
        let is_negated = text.starts_with("[^") || text == r"\W";
        if is_negated {
            set.negate();
        }
        let members = (0..128_u8).filter(|byte| is_within(set.ranges(), char::from(*byte)));
        let ascii = members.fold(0, |bits, byte| bits | (1 << byte));
        let others = beyond_ascii(set);
        let others = if others == *WORD { Cow::Borrowed(WORD.as_slice()) } else { Cow::Owned(others) };
        Ok(Self { ascii, others, is_negated, ignores_case })
    }

    pub(super) fn bytes(&self) -> usize {
        match &self.others {
            Cow::Borrowed(_) => size_of::<Self>(),
            Cow::Owned(ranges) => size_of::<Self>() + size_of_val(ranges.as_slice()),
        }
    }

    pub(super) fn has(&self, character: char) -> bool {
        let lists_other_case =
            || self.lists_only(character.to_lowercase()) || self.lists_only(character.to_uppercase());
        let is_listed = self.lists(character) || (self.ignores_case && lists_other_case());
        is_listed != self.is_negated
    }

    fn lists(&self, character: char) -> bool {
        match character.is_ascii() {
            true => self.ascii & (1 << u32::from(character)) != 0,
            false => is_within(&self.others, character),
        }
    }

    /// The other case of some characters, such as `ß`, is several characters.
    fn lists_only(&self, mut characters: impl ExactSizeIterator<Item = char>) -> bool {
        characters.len() == 1 && characters.all(|it| self.lists(it))
    }
}

fn is_within(ranges: &[ClassUnicodeRange], character: char) -> bool {
    let at = ranges.partition_point(|range| range.end() < character);
    ranges.get(at).is_some_and(|range| range.start() <= character)
}

fn beyond_ascii(mut set: ClassUnicode) -> Vec<ClassUnicodeRange> {
    set.intersect(&ClassUnicode::new([ClassUnicodeRange::new('\u{80}', char::MAX)]));
    set.ranges().to_vec()
}

#[allow(clippy::disallowed_methods, reason = "one class of an expression that `Pattern::compile` has bounded")]
fn parse(text: &str) -> Result<ClassUnicode, PatternError> {
    let invalid = || PatternError::Invalid(format!("{text} is no valid class of characters"));
    match regex_syntax::parse(text).map_err(|_| invalid())?.into_kind() {
        HirKind::Class(hir::Class::Unicode(set)) => Ok(set),
        HirKind::Class(hir::Class::Bytes(set)) => set.to_unicode_class().ok_or_else(invalid),
        HirKind::Literal(only) => {
            let only = String::from_utf8_lossy(&only.0);
            Ok(ClassUnicode::new(only.chars().map(|it| ClassUnicodeRange::new(it, it))))
        }
        _ => Err(invalid()),
    }
}
