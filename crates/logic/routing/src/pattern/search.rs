//! Runs a program on a name. It follows all ways through the program at once, so it never goes back.

use fancy_regex::Assertion;
use regex_syntax::is_word_character;

use super::{Entry, Pattern, Step, StepId};

/// Preparing a search takes time too, even if it ends at the first character.
const STEPS_TO_BEGIN: usize = 8;
const VISITS_CLEARED_IN_STEP: usize = 32;

pub(super) struct Outcome {
    pub(super) is_match: bool,
    pub(super) steps: usize,
}

struct Search<'a> {
    pattern: &'a Pattern,
    name: &'a str,
    /// For each position in the name, a bit for each look-around that matches there.
    arounds: Vec<u64>,
    /// For each step, the last round that has visited it. Each position of each pass is a round.
    visits: Vec<u32>,
    round: u32,
    /// The steps to visit at this position, and at the next one.
    pending: Vec<StepId>,
    following: Vec<StepId>,
    steps: usize,
}

pub(super) fn run(pattern: &Pattern, name: &str) -> Outcome {
    let mut search = Search {
        pattern,
        name,
        arounds: vec![0; if pattern.has_look_around() { name.len() + 1 } else { 0 }],
        visits: vec![0; pattern.steps.len()],
        round: 0,
        pending: Vec::new(),
        following: Vec::new(),
        steps: STEPS_TO_BEGIN + pattern.steps.len() / VISITS_CLEARED_IN_STEP,
    };
    for (number, entry) in pattern.arounds.iter().enumerate() {
        search.pass(*entry, Some(1 << number));
    }
    let is_match = search.pass(pattern.entry, None);
    Outcome { is_match, steps: search.steps }
}

impl Search<'_> {
    /// Goes through the name once. With the bit of a look-around, it marks every match; without, it ends at the first one.
    fn pass(&mut self, Entry { step, is_backward }: Entry, bit: Option<u64>) -> bool {
        let first = self.pattern.steps.get(usize::from(step));
        let is_anchored = !is_backward && matches!(first, Some(Step::Assert(Assertion::StartText, _)));
        let mut characters = self.name.chars();
        self.pending.push(step);
        loop {
            let left = characters.as_str().len();
            let at = if is_backward { left } else { self.name.len() - left };
            let character = if is_backward { characters.next_back() } else { characters.next() };
            if self.advance(at, character) {
                let Some((bit, marks)) = bit.zip(self.arounds.get_mut(at)) else { return true };
                *marks |= bit;
            }
            if character.is_none() || (is_anchored && self.following.is_empty()) {
                return false;
            }
            std::mem::swap(&mut self.pending, &mut self.following);
            if !is_anchored {
                self.pending.push(step);
            }
        }
    }

    /// Visits the pending steps at one position, and returns whether a match ends there.
    fn advance(&mut self, at: usize, character: Option<char>) -> bool {
        let mut is_match = false;
        self.round += 1;
        while let Some(id) = self.pending.pop() {
            let id = usize::from(id);
            let Some((step, visit)) = self.pattern.steps.get(id).zip(self.visits.get_mut(id)) else { continue };
            if std::mem::replace(visit, self.round) == self.round {
                continue;
            }
            self.steps += 1;
            match *step {
                Step::Match => is_match = true,
                Step::Either(one, other) => self.pending.extend([one, other]),
                Step::Character(wanted, next) if character == Some(wanted) => self.following.push(next),
                Step::Class(number, next) if self.is_in_class(number, character) => self.following.push(next),
                Step::Assert(assertion, next) if holds(assertion, self.name, at) => self.pending.push(next),
                Step::Around { number, is_wanted, next } if self.is_marked(number, at) == is_wanted => {
                    self.pending.push(next);
                }
                Step::Character(..) | Step::Class(..) | Step::Assert(..) | Step::Around { .. } => {}
            }
        }
        is_match
    }

    fn is_in_class(&self, number: u16, character: Option<char>) -> bool {
        self.pattern.classes.get(usize::from(number)).zip(character).is_some_and(|(class, it)| class.has(it))
    }

    fn is_marked(&self, number: u8, at: usize) -> bool {
        self.arounds.get(at).is_some_and(|marks| marks & (1 << number) != 0)
    }
}

fn holds(assertion: Assertion, name: &str, at: usize) -> bool {
    let Some((before, after)) = name.split_at_checked(at) else { return false };
    let follows_word = || before.ends_with(is_word_character);
    let precedes_word = || after.starts_with(is_word_character);
    let line_break = |crlf: bool| move |it: char| it == '\n' || (crlf && it == '\r');
    match assertion {
        Assertion::StartText => before.is_empty(),
        Assertion::EndText => after.is_empty(),
        Assertion::EndTextIgnoreTrailingNewlines { .. } => matches!(after, "" | "\n"),
        Assertion::StartLine { crlf } | Assertion::StartLineOniguruma { crlf } => {
            before.is_empty() || before.ends_with(line_break(crlf))
        }
        Assertion::EndLine { crlf } => after.is_empty() || after.starts_with(line_break(crlf)),
        Assertion::LeftWordBoundary => !follows_word() && precedes_word(),
        Assertion::LeftWordHalfBoundary => !follows_word(),
        Assertion::RightWordBoundary => follows_word() && !precedes_word(),
        Assertion::RightWordHalfBoundary => !precedes_word(),
        Assertion::WordBoundary => follows_word() != precedes_word(),
        Assertion::NotWordBoundary => follows_word() == precedes_word(),
    }
}
