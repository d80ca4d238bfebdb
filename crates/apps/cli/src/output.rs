//! The output of commands on standard output: a table for people or JSON for programs.
//!
//! Owns: the choice between the two, and writing to standard output. `table` lays out tables, `page` knows the terminal.
//!
//! Invariant: standard output contains only the result; remarks and errors go to standard error. It is not an error if
//! the reader closes the output early (`highwater … | head`).

mod page;
mod table;

use std::fmt::Display;
use std::io::{self, Write as _};

use clap::{Args, ValueEnum};
use highwater_client::NodeId;
use highwater_notation::shown::printable_lines;
use serde::{Deserialize, Serialize};

use crate::error::CliError;

pub(crate) use self::page::{Page, Tone};
pub(crate) use self::table::Table;

/// The output format of results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum OutputForm {
    /// Columns for people
    Table,
    /// JSON for programs; its keys are stable
    Json,
}

/// The option that all commands with a result share.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct OutputArgs {
    /// How to print the result [env: HIGHWATER_OUTPUT]
    #[arg(short, long, value_enum, value_name = "FORM", default_value = "table")]
    pub(crate) output: OutputForm,
}

/// A result that can be printed in both formats; its JSON comes from `Serialize`.
pub(crate) trait Report: Serialize {
    /// Returns the text for people, ending with a newline.
    fn table(&self, page: Page) -> String;
}

/// Declares a JSON object of the output: each key with its type, and with its value as computed from an answer of the
/// client library. This makes a struct with these fields, and its function `new`. The names of the keys are a contract.
macro_rules! row {
    ($(#[$meta:meta])* $visibility:vis struct $name:ident($($answer:ident: $from:ty),*) {
        $($(#[$key_meta:meta])* $key_visibility:vis $key:ident: $type:ty = $value:expr,)*
    }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, serde::Serialize)]
        $visibility struct $name {
            $($(#[$key_meta])* $key_visibility $key: $type,)*
        }

        impl $name {
            $visibility fn new($($answer: $from),*) -> Self {
                Self { $($key: $value,)* }
            }
        }
    };
}
pub(crate) use row;

/// Returns the numbers of nodes, as they are in the output.
pub(crate) fn numbers(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().copied().map(NodeId::get).collect()
}

impl OutputArgs {
    /// Prints a result.
    pub(crate) fn print(self, report: &impl Report) -> Result<(), CliError> {
        match self.output {
            OutputForm::Table => write_stdout(&report.table(Page::stdout())),
            OutputForm::Json => print_json(report),
        }
    }

    /// Prints what was done: a sentence for people, or an object for programs.
    pub(crate) fn done(self, text: impl Display, object: &serde_json::Value) -> Result<(), CliError> {
        match self.output {
            OutputForm::Table => print_line(text),
            OutputForm::Json => print_json(object),
        }
    }
}

/// Prints a value as one line of JSON.
pub(crate) fn print_json(value: &impl Serialize) -> Result<(), CliError> {
    let text = serde_json::to_string(value)
        .map_err(|error| CliError::Io("the result could not be written as JSON", error.into()))?;
    print_line(text)
}

/// Prints a line of text.
pub(crate) fn print_line(text: impl Display) -> Result<(), CliError> {
    write_stdout(&printable_lines(&format!("{text}\n")))
}

/// Writes a text to standard output, and flushes it. Nothing in it can act on a terminal.
pub(crate) fn write_stdout(text: &str) -> Result<(), CliError> {
    let shown = Page::stdout().printable(text);
    let mut stdout = io::stdout().lock();
    match stdout.write_all(shown.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(CliError::stdout(error)),
        _ => Ok(()),
    }
}
