//! `highwater man`: the manual pages, one for each subcommand, made from the same texts as the help.

use std::io;
use std::path::PathBuf;

use clap::{Args, Command};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use crate::command::{Defaults, command};
use crate::error::CliError;
use crate::output::print_line;
use crate::text::count;

/// Arguments of `highwater man`.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  highwater man ~/.local/share/man/man1\n  man highwater-topic-create")]
pub(crate) struct ManArgs {
    /// The directory to write them to; it is created if needed
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

/// Writes the pages.
pub(crate) fn run(args: ManArgs) -> Result<(), CliError> {
    let mut root = command(&Defaults::default()).disable_help_subcommand(true);
    root.build();
    let mut pages = Vec::new();
    collect(&root, None, &mut pages);
    let count = count(pages.len(), "page");
    write(&args.folder, pages).map_err(|error| {
        let error = io::Error::new(error.kind(), format!("{}: {error}", args.folder.display()));
        CliError::Io("the manual could not be written", error)
    })?;
    let first = args.folder.join("highwater.1");
    print_line(format_args!("wrote {count}; 'man -l {}' shows the first", first.display()))
}

/// A page, and the name of its file.
type Page = (String, Vec<u8>);

#[allow(clippy::disallowed_methods, reason = "files for the user of the command line; only the broker is simulated")]
fn write(folder: &std::path::Path, pages: Vec<Page>) -> io::Result<()> {
    std::fs::create_dir_all(folder)?;
    pages.into_iter().try_for_each(|(name, page)| std::fs::write(folder.join(name), page))
}

/// Renders the page of a subcommand and those below it.
fn collect(command: &Command, parent: Option<&str>, pages: &mut Vec<Page>) {
    let man = Man::new(command.clone()).manual("Highwater").source(concat!("highwater ", env!("CARGO_PKG_VERSION")));
    // Writing to a vector cannot fail.
    let page = render(&man, command, parent).unwrap_or_default();
    pages.push((man.get_filename(), page));
    let name = command.get_display_name().unwrap_or_else(|| command.get_name());
    command.get_subcommands().for_each(|subcommand| collect(subcommand, Some(name), pages));
}

fn render(man: &Man, command: &Command, parent: Option<&str>) -> io::Result<Vec<u8>> {
    let mut page = Vec::new();
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_description_section(&mut page)?;
    man.render_options_section(&mut page)?;
    if command.has_subcommands() {
        man.render_subcommands_section(&mut page)?;
    }
    let mut roff = Roff::default();
    if let Some(notes) = command.get_after_help() {
        add_notes(&mut roff, &notes.to_string());
    }
    if let Some(parent) = parent {
        roff.control("SH", ["SEE ALSO"]).text([roman(format!("{parent}(1)"))]);
    }
    roff.to_writer(&mut page)?;
    Ok(page)
}

/// Adds the text below the help. Indented lines are lists, whose columns must line up.
fn add_notes(roff: &mut Roff, notes: &str) {
    roff.control("SH", ["NOTES"]);
    let mut is_list = false;
    for line in notes.lines() {
        if line.starts_with(' ') != is_list {
            is_list = !is_list;
            roff.control(if is_list { "nf" } else { "fi" }, []);
        }
        match line {
            "" => roff.control("PP", []),
            line => roff.text([roman(line)]),
        };
        if !is_list && !line.is_empty() {
            roff.control("br", []);
        }
    }
    if is_list {
        roff.control("fi", []);
    }
}
