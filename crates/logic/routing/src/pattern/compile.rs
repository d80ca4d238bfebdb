//! Turns the tree of an expression into steps. Each part is compiled after the steps that follow it.

use std::collections::BTreeMap;

use fancy_regex::{Expr, LookAround};

use super::{BYTES_MAX, Class, Entry, Pattern, PatternError, Step, StepId, escape};

/// The most parts, counting each repetition. An empty group takes time to compile, and no memory.
const PARTS_MAX: usize = 100_000;
/// A search has one bit for each look-around.
const AROUNDS_MAX: u8 = 64;

type Compiled = Result<StepId, PatternError>;

#[derive(Default)]
struct Compiler {
    pattern: Pattern,
    /// The numbers of the classes, by their text and whether they ignore case.
    classes: BTreeMap<(String, bool), u16>,
    parts: usize,
    is_backward: bool,
}

pub(super) fn program(tree: &Expr) -> Result<Pattern, PatternError> {
    let mut compiler = Compiler::default();
    let entry = compiler.entry(tree, false)?;
    let mut pattern = Pattern { entry, ..compiler.pattern };
    pattern.steps.shrink_to_fit();
    pattern.classes.shrink_to_fit();
    Ok(pattern)
}

impl Compiler {
    fn entry(&mut self, tree: &Expr, is_backward: bool) -> Result<Entry, PatternError> {
        let outer = std::mem::replace(&mut self.is_backward, is_backward);
        let end = self.add(Step::Match)?;
        let step = self.part(tree, end)?;
        self.is_backward = outer;
        Ok(Entry { step, is_backward })
    }

    /// The parser bounds the depth of this recursion.
    fn part(&mut self, part: &Expr, next: StepId) -> Compiled {
        self.parts += 1;
        if self.parts > PARTS_MAX {
            return Err(PatternError::TooLarge);
        }
        match part {
            Expr::Empty => Ok(next),
            Expr::Any { newline: true, .. } => self.class("(?s:.)", false, next),
            Expr::Any { crlf: true, .. } => self.class(r"[^\r\n]", false, next),
            Expr::Any { .. } => self.class(r"[^\n]", false, next),
            Expr::Assertion(assertion) => self.add(Step::Assert(*assertion, next)),
            Expr::Literal { val, casei } => {
                self.sequence(val.chars(), next, |this, it, next| this.character(it, *casei, next))
            }
            Expr::LiteralBytes { bytes } => {
                self.sequence(bytes.iter(), next, |this, it, next| this.character(char::from(*it), false, next))
            }
            Expr::Delegate { inner, casei } => self.class(inner, *casei, next),
            Expr::Concat(parts) => self.sequence(parts.iter(), next, Self::part),
            Expr::Alt(choices) => self.choice(choices, next),
            Expr::Group(inner) => self.part(inner, next),
            Expr::Repeat { child, lo, hi, .. } => self.repetition(child, *lo, *hi, next),
            Expr::LookAround(inner, kind) => self.around(inner, *kind, next),
            _ => Err(PatternError::NotLinear),
        }
    }

    fn sequence<T>(
        &mut self,
        mut items: impl DoubleEndedIterator<Item = T>,
        next: StepId,
        compile: impl Fn(&mut Self, T, StepId) -> Compiled,
    ) -> Compiled {
        match self.is_backward {
            true => items.try_fold(next, |next, item| compile(self, item, next)),
            false => items.try_rfold(next, |next, item| compile(self, item, next)),
        }
    }

    fn character(&mut self, character: char, ignores_case: bool, next: StepId) -> Compiled {
        match ignores_case {
            true => self.class(&escape(&character.to_string()), true, next),
            false => self.add(Step::Character(character, next)),
        }
    }

    fn class(&mut self, text: &str, ignores_case: bool, next: StepId) -> Compiled {
        let unused = u16::try_from(self.classes.len()).map_err(|_| PatternError::TooLarge)?;
        let number = *self.classes.entry((text.to_owned(), ignores_case)).or_insert(unused);
        if number == unused {
            let class = Class::new(text, ignores_case)?;
            self.pattern.bytes += class.bytes();
            self.pattern.classes.push(class);
        }
        self.add(Step::Class(number, next))
    }

    fn choice(&mut self, choices: &[Expr], next: StepId) -> Compiled {
        let Some((first, others)) = choices.split_first() else { return Ok(next) };
        let mut start = self.part(first, next)?;
        for other in others {
            let other = self.part(other, next)?;
            start = self.add(Step::Either(start, other))?;
        }
        Ok(start)
    }

    fn repetition(&mut self, part: &Expr, min: usize, max: usize, next: StepId) -> Compiled {
        if min > max {
            return Err(PatternError::Invalid(format!(
                "the counts of the repetition {{{min},{max}}} are out of order"
            )));
        }
        let mut start = next;
        if max == usize::MAX {
            start = self.add(Step::Either(next, next))?;
            let again = self.part(part, start)?;
            if let Some(fork) = self.pattern.steps.get_mut(usize::from(start)) {
                *fork = Step::Either(again, next);
            }
        } else {
            for _ in min..max {
                let optional = self.part(part, start)?;
                start = self.add(Step::Either(optional, next))?;
            }
        }
        (0..min).try_fold(start, |next, _| self.part(part, next))
    }

    fn around(&mut self, inner: &Expr, kind: LookAround, next: StepId) -> Compiled {
        let entry = self.entry(inner, matches!(kind, LookAround::LookAhead | LookAround::LookAheadNeg))?;
        let Ok(number @ ..AROUNDS_MAX) = u8::try_from(self.pattern.arounds.len()) else {
            return Err(PatternError::TooLarge);
        };
        self.pattern.arounds.push(entry);
        let is_wanted = matches!(kind, LookAround::LookAhead | LookAround::LookBehind);
        self.add(Step::Around { number, is_wanted, next })
    }

    fn add(&mut self, step: Step) -> Compiled {
        self.pattern.bytes += size_of::<Step>();
        if self.pattern.bytes() > BYTES_MAX {
            return Err(PatternError::TooLarge);
        }
        self.pattern.steps.push(step);
        StepId::try_from(self.pattern.steps.len() - 1).map_err(|_| PatternError::TooLarge)
    }
}
