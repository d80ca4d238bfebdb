//! What is said about a wrong command line: the nearest name that exists, or nothing.
//!
//! clap compares names by their common letters, and so takes `list` for a misspelt `cluster`.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

use crate::nearest::nearest;

/// Replaces the suggestions in an error.
pub(super) fn explained(mut error: Error, root: &mut Command, words: &[OsString]) -> Error {
    let (typed, kind) = match error.kind() {
        ErrorKind::InvalidSubcommand => (ContextKind::InvalidSubcommand, ContextKind::SuggestedSubcommand),
        ErrorKind::UnknownArgument => (ContextKind::InvalidArg, ContextKind::SuggestedArg),
        ErrorKind::InvalidValue => (ContextKind::InvalidValue, ContextKind::SuggestedValue),
        _ => return error,
    };
    let Some(ContextValue::String(typed)) = error.get(typed).cloned() else { return error };
    let command = named(root, words, &typed);
    let found = match kind {
        ContextKind::SuggestedSubcommand => subcommands(command, &typed, words),
        ContextKind::SuggestedArg => options(command, &typed),
        _ => values(&error, &typed),
    };
    if kind == ContextKind::SuggestedArg {
        // The usage of the error contains clap's suggestion.
        let usage = command.clone().render_usage();
        error.insert(ContextKind::Usage, ContextValue::StyledStr(usage));
    }
    error.remove(ContextKind::Suggested);
    match found.len() {
        0 => error.remove(kind),
        1 => error.insert(kind, ContextValue::String(found.concat())),
        _ => error.insert(kind, ContextValue::Strings(found)),
    };
    error
}

/// Returns the subcommand that a line names before the wrong word.
fn named<'a>(root: &'a mut Command, words: &[OsString], wrong: &str) -> &'a Command {
    root.build();
    let mut command = &*root;
    for word in words.iter().skip(1).take_while(|word| *word != wrong) {
        match command.find_subcommand(word) {
            Some(subcommand) => command = subcommand,
            // Options may come before a subcommand.
            None if command.has_subcommands() => {}
            None => break,
        }
    }
    command
}

fn subcommands(command: &Command, typed: &str, words: &[OsString]) -> Vec<String> {
    let names = command.get_subcommands().flat_map(|known| known.get_name_and_visible_aliases());
    if let Some(meant) = nearest(typed, names) {
        return vec![meant.to_owned()];
    }
    // Who types `create topic` or `list` is used to a tool with the verb first.
    let nouns: Vec<&Command> = command.get_subcommands().filter(|noun| noun.find_subcommand(typed).is_some()).collect();
    let is_typed = |noun: &Command| {
        words.iter().any(|word| noun.get_name() == word || noun.get_all_aliases().any(|alias| alias == word))
    };
    let meant: Vec<&Command> = nouns.iter().copied().filter(|noun| is_typed(noun)).collect();
    let meant = if meant.is_empty() { nouns } else { meant };
    meant.into_iter().map(|noun| format!("{} {typed}", noun.get_name())).collect()
}

fn options(command: &Command, typed: &str) -> Vec<String> {
    if typed == "--json" && command.get_arguments().any(|arg| arg.get_id() == "output") {
        return vec!["--output json".to_owned()];
    }
    let Some(typed) = typed.strip_prefix("--") else { return Vec::new() };
    let longs = command.get_arguments().flat_map(|arg| {
        let names = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
        names.map(|name| (name, arg.get_long().unwrap_or(name))).collect::<Vec<_>>()
    });
    let longs: Vec<(&str, &str)> = longs.collect();
    let meant = nearest(typed, longs.iter().map(|(name, _)| *name));
    let shown = meant.and_then(|meant| longs.iter().find(|(name, _)| *name == meant));
    shown.map(|(_, long)| format!("--{long}")).into_iter().collect()
}

fn values(error: &Error, typed: &str) -> Vec<String> {
    let Some(ContextValue::Strings(known)) = error.get(ContextKind::ValidValue) else { return Vec::new() };
    nearest(typed, known.iter().map(String::as_str)).map(str::to_owned).into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Defaults, command};

    /// Returns what is suggested for a wrong line.
    fn suggested(line: &str) -> String {
        let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        let mut command = command(&Defaults::default());
        let error = command.try_get_matches_from_mut(&words).unwrap_err();
        let text = explained(error, &mut command, &words).render().to_string();
        text.lines().find_map(|line| line.trim().strip_prefix("tip: ")).unwrap_or("-").to_owned()
    }

    #[test]
    fn the_nearest_that_exists_is_named_and_nothing_absurd() {
        for (line, tip) in [
            ("highwater topc list", "a similar subcommand exists: 'topic'"),
            ("highwater topic lst", "a similar subcommand exists: 'list'"),
            ("highwater topic desc t", "a similar subcommand exists: 'describe'"),
            ("highwater frobnicate", "-"),
            ("highwater user create", "-"),
            ("highwater create topic x", "a similar subcommand exists: 'topic create'"),
            ("highwater topic create x --partition 3", "a similar argument exists: '--partitions'"),
            ("highwater produce t --akcs all", "a similar argument exists: '--acks'"),
            ("highwater produce t --max-inflight 3", "-"),
            ("highwater consume t --max 3", "a similar argument exists: '--count'"),
            ("highwater topic list --json", "a similar argument exists: '--output json'"),
            ("highwater topic list -o jsn", "a similar value exists: 'json'"),
            ("highwater topic list -o xml", "-"),
        ] {
            assert_eq!(suggested(line), tip, "{line}");
        }
        let several = suggested("highwater list");
        assert!(several.contains("'topic list'") && several.contains("'group list'"), "{several}");
    }
}
