//! The patterns of `LIKE`, in which `%` stands for any text and `_` for any character.
//!
//! The parts between the `%` are searched from left to right, each at its first place. That needs no backtracking.

/// The characters between two `%`. `None` stands for any.
type Part = Vec<Option<char>>;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Like {
    first: Part,
    middle: Vec<Part>,
    /// `None` for a pattern without `%`.
    last: Option<Part>,
}

impl Like {
    pub(super) fn new(pattern: &str, escape: Option<char>) -> Result<Self, String> {
        let (mut parts, mut part, mut characters) = (Vec::new(), Part::new(), pattern.chars());
        while let Some(character) = characters.next() {
            match character {
                _ if Some(character) == escape => {
                    part.push(Some(characters.next().ok_or("a LIKE pattern ends with its ESCAPE character")?));
                }
                '%' => parts.push(std::mem::take(&mut part)),
                '_' => part.push(None),
                _ => part.push(Some(character)),
            }
        }
        let mut parts = parts.into_iter();
        Ok(match parts.next() {
            Some(first) => Self { first, middle: parts.filter(|it| !it.is_empty()).collect(), last: Some(part) },
            None => Self { first: part, middle: Vec::new(), last: None },
        })
    }

    /// Returns how often each character of a text is looked at, at most.
    pub(super) fn passes(&self) -> usize {
        self.middle.iter().filter(|part| part.contains(&None)).map(Vec::len).max().unwrap_or(1)
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        let rest = after(&self.first, text);
        let Some(last) = &self.last else { return rest == Some("") };
        let rest = rest.and_then(|rest| self.middle.iter().try_fold(rest, |rest, part| after_next(part, rest)));
        rest.is_some_and(|rest| begins_with(last.iter().rev(), &mut rest.chars().rev()))
    }
}

fn begins_with<'a>(mut part: impl Iterator<Item = &'a Option<char>>, text: &mut impl Iterator<Item = char>) -> bool {
    part.all(|wanted| text.next().is_some_and(|found| wanted.is_none_or(|wanted| wanted == found)))
}

/// Returns the text behind a part with which it begins.
fn after<'a>(part: &Part, text: &'a str) -> Option<&'a str> {
    let mut characters = text.chars();
    begins_with(part.iter(), &mut characters).then_some(characters.as_str())
}

/// Returns the text behind the first place at which a part fits.
fn after_next<'a>(part: &Part, text: &'a str) -> Option<&'a str> {
    match part.iter().copied().collect::<Option<String>>() {
        Some(literal) => text.split_once(&literal).map(|(_, rest)| rest),
        None => text.char_indices().find_map(|(start, _)| after(part, text.get(start..)?)),
    }
}
