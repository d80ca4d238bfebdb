//! The place that text for people goes to: a terminal with its width, or a file or pipe, which gets everything.
//!
//! Owns: the decision about colours. `NO_COLOR`, `CLICOLOR`, `CLICOLOR_FORCE` and `TERM=dumb` count, and without them a
//! terminal has colours and a pipe has none.

use std::io;
use std::os::fd::AsFd;

use anstream::stream::RawStream;
use anstream::{AutoStream, ColorChoice};
use clap::builder::styling::{AnsiColor, Effects, Style};
use highwater_notation::shown::{is_active, printable_lines};
use textwrap::WordSeparator;
use textwrap::core::Word;

/// The width of a place, and whether it shows colours.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Page {
    /// `None`: not a terminal, so nothing is cut and no line is broken.
    pub(crate) columns: Option<usize>,
    pub(super) has_colors: bool,
}

/// The meaning of a coloured text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Heading,
    Good,
    Warning,
    Bad,
}

impl Tone {
    const ALL: [Self; 4] = [Self::Heading, Self::Good, Self::Warning, Self::Bad];

    fn style(self) -> Style {
        match self {
            Self::Heading => Style::new().effects(Effects::BOLD),
            Self::Good => AnsiColor::Green.on_default(),
            Self::Warning => AnsiColor::Yellow.on_default().effects(Effects::BOLD),
            Self::Bad => AnsiColor::Red.on_default().effects(Effects::BOLD),
        }
    }
}

impl Page {
    /// A file, or a pipe.
    #[cfg(test)]
    pub(crate) const PLAIN: Self = Self { columns: None, has_colors: false };

    /// Returns the page that standard output is.
    pub(crate) fn stdout() -> Self {
        Self::of(&io::stdout())
    }

    /// Returns the page that standard error is.
    pub(crate) fn stderr() -> Self {
        Self::of(&io::stderr())
    }

    fn of<S: RawStream + AsFd>(stream: &S) -> Self {
        let size = if stream.is_terminal() { terminal_size::terminal_size_of(stream) } else { None };
        let columns = size.map(|(width, _)| usize::from(width.0)).filter(|columns| *columns > 0);
        Self { columns, has_colors: AutoStream::choice(stream) != ColorChoice::Never }
    }

    /// Returns whether colours are shown.
    pub(crate) fn has_colors(self) -> bool {
        self.has_colors
    }

    /// Colours a text.
    pub(crate) fn paint(self, tone: Tone, text: &str) -> String {
        if !self.has_colors || text.is_empty() {
            return text.to_owned();
        }
        let style = tone.style();
        format!("{style}{text}{style:#}")
    }

    /// Escapes whatever would act on a terminal, apart from what [`Self::paint`] has added.
    pub(crate) fn printable(self, text: &str) -> String {
        let mut shown = String::new();
        let mut rest = text;
        while let Some(at) = rest.find('\x1b') {
            let (before, sequence) = rest.split_at(at);
            shown += &printable_lines(before);
            let painted = self.painted_bytes(sequence);
            let (first, after) = sequence.split_at(painted.unwrap_or(1));
            shown += &if painted.is_some() { first.to_owned() } else { printable_lines(first) };
            rest = after;
        }
        shown + &printable_lines(rest)
    }

    /// Returns the length of the painted words with which a text begins, if it does.
    fn painted_bytes(self, text: &str) -> Option<usize> {
        if !self.has_colors {
            return None;
        }
        Tone::ALL.into_iter().find_map(|tone| {
            let style = tone.style();
            let words = text.strip_prefix(&style.to_string())?;
            let end = words.trim_start_matches(|letter| !is_active(letter));
            let rest = end.strip_prefix(&format!("{style:#}"))?;
            Some(text.len() - rest.len())
        })
    }

    /// Breaks lines between words where they are too long for the terminal. The rest of a line is indented like its
    /// start. A command in quotes stays in one piece, so that it can be copied.
    pub(crate) fn wrap(self, text: &str) -> String {
        let Some(columns) = self.columns else { return text.to_owned() };
        let lines = text.split('\n').flat_map(|line| {
            let indent = " ".repeat(line.len() - line.trim_start_matches(' ').len());
            let options = textwrap::Options::new(columns)
                .break_words(false)
                .word_separator(WordSeparator::Custom(quoted_words))
                .word_splitter(textwrap::WordSplitter::NoHyphenation)
                .subsequent_indent(&indent);
            textwrap::wrap(line, options).into_iter().map(|line| line.into_owned()).collect::<Vec<_>>()
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Splits a line at its spaces, but not at those between quotes.
fn quoted_words(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let mut rest = line;
    Box::new(std::iter::from_fn(move || {
        let (word, after) = rest.split_at_checked(word_end(rest))?;
        rest = after;
        (!word.is_empty()).then(|| Word::from(word))
    }))
}

/// Returns where the first word of a text ends, with the spaces behind it.
fn word_end(text: &str) -> usize {
    let (mut is_quoted, mut is_over, mut last) = (false, false, ' ');
    for (at, c) in text.char_indices() {
        match c {
            ' ' if !is_quoted => is_over = last != ' ' || is_over,
            _ if is_over => return at,
            // A quote that follows a letter is an apostrophe, or the end.
            '\'' if is_quoted => is_quoted = false,
            '\'' => is_quoted = !last.is_alphanumeric(),
            _ => {}
        }
        last = c;
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_and_keep_commands_whole() {
        let page = Page { columns: Some(30), has_colors: false };
        let text = "error: there is no topic 'ordres'\n  create it with 'highwater topic create ordres' now";
        let wrapped = "error: there is no topic\n'ordres'\n  create it with\n  'highwater topic create ordres'\n  now";
        assert_eq!(page.wrap(text), wrapped);
        assert_eq!(page.wrap("a worker's message and a long word"), "a worker's message and a long\nword");
        assert_eq!(page.wrap("\na\n"), "\na\n");
        assert_eq!(Page::PLAIN.wrap(text), text);
    }

    #[test]
    fn only_our_colours_reach_the_terminal() {
        let page = Page { has_colors: true, ..Page::PLAIN };
        for painted in Tone::ALL.map(|tone| page.paint(tone, "a b")) {
            assert_eq!(page.printable(&format!("\x1b[8m{painted}\x1b[1m")), format!(r"\u001b[8m{painted}\u001b[1m"));
            assert!(!Page::PLAIN.printable(&painted).contains('\x1b'));
        }
    }

    #[test]
    fn colours_are_for_those_who_see_them() {
        assert_eq!(Page::PLAIN.paint(Tone::Bad, "error:"), "error:");
        let colorful = Page { has_colors: true, ..Page::PLAIN };
        assert_eq!(colorful.paint(Tone::Good, "healthy"), "\x1b[32mhealthy\x1b[0m");
    }
}
