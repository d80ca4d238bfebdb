//! The command line as clap sees it: the tree of `args`, with the defaults of this user and a help page that fits on one
//! screen.
//!
//! Owns: the order of precedence of the options that a profile may set, and the errors about a wrong line.

mod defaults;
mod mistake;

use std::ffi::{OsStr, OsString};

use clap::builder::styling::Styles;
use clap::{Arg, ArgAction, Args as _, Command, CommandFactory as _, FromArgMatches as _};

use crate::args::{Cli, ConnectArgs};
use crate::output::{OutputArgs, Page};

pub(crate) use self::defaults::Defaults;

/// The subcommands on the first help page.
const SECTIONS: [(&str, &[&str]); 6] = [
    ("Records", &["produce", "consume"]),
    ("Topics, groups and queues", &["topic", "group", "queue", "dlq", "schedule", "webhook", "message", "transaction"]),
    ("RabbitMQ's clients", &["vhost", "exchange", "policy", "amqp"]),
    (
        "Nodes and clusters",
        &["dev", "server", "cluster", "health", "connection", "mirror", "config", "dump", "restore", "recover"],
    ),
    ("Security", &["cert", "user", "token", "access-key", "acl", "quota"]),
    ("Tools", &["bench", "profile", "completions", "man", "help"]),
];

/// The options that may also come before the subcommand.
const MOVABLE: [&str; 10] = [
    "--server",
    "--ca",
    "--cert",
    "--cert-key",
    "--user",
    "--password-file",
    "--token-file",
    "--profile",
    "--output",
    "-o",
];

/// Returns the whole tree of subcommands.
pub(crate) fn command(defaults: &Defaults) -> Command {
    let command = Cli::command();
    let template = template(&command);
    // They are moved behind the subcommand, so here they are only shown and completed.
    let movable = OutputArgs::augment_args(ConnectArgs::augment_args(Command::new("movable")));
    let movable: Vec<Arg> = movable.get_arguments().map(|arg| arg.clone().global(false)).collect();
    defaults.apply(command.help_template(template).args(movable).mut_subcommands(without_version))
}

/// Parses the command line. Ends the process if it is wrong, or asks for help.
pub(crate) fn parse(words: &[OsString], defaults: &Defaults) -> Cli {
    let mut command = command(defaults);
    let parsed = command.try_get_matches_from_mut(words).and_then(|matches| Cli::from_arg_matches(&matches));
    parsed.unwrap_or_else(|error| {
        if !error.use_stderr() {
            error.exit();
        }
        let error = mistake::explained(error, &mut command, words);
        let page = Page::stderr();
        let text = error.render();
        let text = if page.has_colors() { text.ansi().to_string() } else { text.to_string() };
        // Its last line already ends.
        crate::console::styled_remark(text.trim_end());
        std::process::exit(error.exit_code());
    })
}

/// Hides `--version` in the help of subcommands, which still accept it.
fn without_version(command: Command) -> Command {
    let version = Arg::new("version").short('V').long("version").action(ArgAction::Version).hide(true);
    command.disable_version_flag(true).arg(version).mut_subcommands(without_version)
}

/// Returns the first help page, with the subcommands in sections.
fn template(command: &Command) -> String {
    const HELP: &str = "Show the help of a subcommand";
    let styles = Styles::default();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in SECTIONS {
        text.push_str(&format!("\n{header}{title}:{header:#}\n"));
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about).map(ToString::to_string);
            let about = about.unwrap_or_else(|| HELP.to_owned());
            text.push_str(&format!("  {literal}{name}{literal:#}{}{about}\n", " ".repeat(13 - name.len())));
        }
    }
    text + &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}")
}

/// Moves options that many subcommands have from before the subcommand to behind it, where clap accepts them.
pub(crate) fn with_options_last(line: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut rest: Vec<OsString> = line.into_iter().collect();
    let mut moved = Vec::new();
    while let Some(option) = rest.get(1) {
        let text = option.to_string_lossy();
        let words = match text.split_once('=') {
            Some((name, _)) if name.starts_with("--") && MOVABLE.contains(&name) => 1,
            None if MOVABLE.contains(&&*text) => 2,
            _ => break,
        };
        if rest.len() < 1 + words {
            break;
        }
        moved.extend(rest.drain(1..=words));
    }
    // Arguments after `--` belong to another command.
    let end = rest.iter().position(|word| word == OsStr::new("--")).unwrap_or(rest.len());
    rest.splice(end..end, moved);
    rest
}

/// Returns the value of a long option on a command line that clap has not parsed yet, or cannot.
pub(crate) fn option(words: &[OsString], name: &str) -> Option<String> {
    let line = words.iter().take_while(|word| *word != OsStr::new("--")).map(|word| word.to_string_lossy());
    let mut line = line.skip_while(|word| word.split_once('=').map_or(&**word, |(name, _)| name) != name);
    let option = line.next()?;
    match option.split_once('=') {
        Some((_, value)) => Some(value.to_owned()),
        None => line.next().map(String::from),
    }
}

#[cfg(test)]
mod tests;
