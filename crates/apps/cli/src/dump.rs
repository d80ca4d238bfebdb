//! `highwater dump`: shows the contents of log files, without a server and without taking their lock.
//!
//! Owns: finding the segments that a path refers to, and reading them in order.
//!
//! Never: writes or repairs files. While a server appends to the log, the last frame may look incomplete.

mod check;
mod print;

use std::path::{Path, PathBuf};

use clap::Args;
use highwater_storage::disk::Disk as _;
use highwater_storage::disk::os::OsDisk;
use highwater_storage::inspect::{self, LogFiles, SegmentFile};
use highwater_storage::log::manifest::Tail;
use highwater_storage::log::{FileName, SegmentNumber};
use highwater_storage::{FileError, FileStep, LogKey};

use self::check::{Checker, Problem};
use self::print::Printer;
use crate::error::CliError;
use crate::output::OutputArgs;

/// Arguments of `highwater dump`.
#[derive(Debug, Args)]
#[command(after_help = "With -o json: one JSON object per line, for each frame, or with --verify for each segment.\n\
                        It is safe to use while a server runs on the same files.")]
pub(crate) struct DumpArgs {
    /// A data directory, the directory of one log in it, or one segment
    #[arg(value_name = "DIR-OR-SEGMENT")]
    path: PathBuf,
    /// Check every frame and batch, and print only their number and the problems; exits with 1 if there are any
    #[arg(long)]
    verify: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// A segment to print or check.
struct Target {
    file: SegmentFile,
    /// Whether the segment may contain entries after the last one in the manifest.
    is_open: bool,
}

impl Target {
    fn among(files: &LogFiles, file: &SegmentFile) -> Self {
        // A file that the manifest does not list is prepared for later entries, or is being written or removed.
        let is_unlisted = files.manifest.is_some() && file.facts.is_none();
        Self { file: file.clone(), is_open: is_unlisted || Some(file.number) == last_listed(files) }
    }
}

/// Prints or checks all segments that the path refers to.
pub(crate) fn run(args: DumpArgs) -> Result<(), CliError> {
    let mut printer = Printer::new(args.output.output, args.verify);
    let mut problems = 0_u64;
    let mut dump = |target: Target| -> Result<bool, CliError> {
        problems += dump_segment(&target, &mut printer)?;
        Ok(printer.is_open)
    };
    let dumped = each_target(&args.path, &mut dump);
    printer.finish()?;
    dumped?;
    if problems > 0 && args.verify {
        return Err(CliError::Damaged { problems, path: args.path });
    }
    Ok(())
}

/// Calls `dump` with each segment that `path` refers to, until it returns `false`.
fn each_target(path: &Path, dump: &mut dyn FnMut(Target) -> Result<bool, CliError>) -> Result<(), CliError> {
    const LOGS: &str = "logs";
    if path.is_file() {
        dump(one_segment(path)?)?;
        return Ok(());
    }
    let logs = path.join(LOGS);
    let is_whole = logs.is_dir();
    let folders = if is_whole { folders_in(&logs)? } else { vec![path.to_owned()] };
    for folder in folders {
        match each_segment(&folder, dump) {
            Ok(true) => {}
            Ok(false) => return Ok(()),
            Err(error) if is_whole && is_deleted(&folder, &error) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Does the same for the directory of one log. Returns `false` if `dump` wants no more segments.
fn each_segment(folder: &Path, dump: &mut dyn FnMut(Target) -> Result<bool, CliError>) -> Result<bool, CliError> {
    let files = inspect::log_files(&OsDisk::default(), folder)?;
    if files.manifest.is_none() && files.segments.is_empty() {
        return Err(CliError::NoLog(folder.to_owned()));
    }
    for file in &files.segments {
        if !file.exists && !is_listed(folder, file.number)? {
            continue;
        }
        match dump(Target::among(&files, file)) {
            Ok(true) => {}
            Err(error) if error.is_not_found() && !is_listed(folder, file.number)? => {}
            ended => return ended,
        }
    }
    Ok(true)
}

/// Returns whether the manifest lists a segment now. A server removes the segments that it has purged or rewritten.
fn is_listed(folder: &Path, number: SegmentNumber) -> Result<bool, CliError> {
    let files = inspect::log_files(&OsDisk::default(), folder)?;
    Ok(files.segments.iter().any(|file| file.number == number && file.facts.is_some()))
}

/// Returns whether a server deleted the log in the meantime, which is not an error.
fn is_deleted(folder: &Path, error: &CliError) -> bool {
    error.is_not_found() && !folder.is_dir()
}

/// Returns the segment that may have grown since the manifest was written.
fn last_listed(files: &LogFiles) -> Option<SegmentNumber> {
    let manifest = files.manifest.as_ref().filter(|manifest| manifest.tail == Tail::Open)?;
    manifest.segments.last().map(|facts| facts.number)
}

fn folders_in(dir: &Path) -> Result<Vec<PathBuf>, CliError> {
    let step = FileStep::List;
    let entries = OsDisk::default().list(dir).map_err(|source| FileError::Io { step, file: dir.to_owned(), source })?;
    // Other names are foreign files, or logs that are being deleted.
    let logs = entries.into_iter().filter(|entry| entry.is_dir && entry.name.parse::<LogKey>().is_ok());
    Ok(logs.map(|entry| dir.join(entry.name)).collect())
}

/// Returns a single segment, with its entry in the manifest of the same directory, if there is one.
fn one_segment(path: &Path) -> Result<Target, CliError> {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let Some(FileName::Segment(number)) = FileName::parse(name) else {
        return Err(CliError::NoLog(path.to_owned()));
    };
    let beside = path.parent().and_then(|dir| inspect::log_files(&OsDisk::default(), dir).ok());
    let known = |files: &LogFiles| Some(Target::among(files, files.segments.iter().find(|it| it.number == number)?));
    let alone = SegmentFile { number, path: path.to_owned(), exists: true, facts: None };
    Ok(beside.as_ref().and_then(known).unwrap_or(Target { file: alone, is_open: beside.is_none() }))
}

/// Prints or checks one segment. Returns the number of problems.
fn dump_segment(target: &Target, printer: &mut Printer) -> Result<u64, CliError> {
    let mut checker = Checker::new(target.file.facts, target.is_open);
    if !target.file.exists {
        return printer.missing(&target.file);
    }
    let dump = inspect::segment(&OsDisk::default(), &target.file.path)?;
    printer.segment(&target.file, &dump.header)?;
    let mut problems: Vec<Problem> = checker.header(&dump.header).into_iter().collect();
    for frame in dump {
        let frame = frame?;
        let found = checker.frame(&frame);
        printer.frame(&frame, found.as_ref())?;
        problems.extend(found);
        if !printer.is_open {
            return Ok(0);
        }
    }
    problems.extend(checker.finish());
    printer.verdict(&target.file, checker.counts, &problems)?;
    Ok(u64::try_from(problems.len()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use super::*;

    #[test]
    fn a_log_that_is_deleted_meanwhile_is_no_failure() {
        let folder = tempfile::tempdir().unwrap();
        let missing = |kind: ErrorKind| {
            CliError::File(FileError::Io { step: FileStep::Open, file: folder.path().into(), source: kind.into() })
        };
        let gone = folder.path().join("gone");
        assert!(is_deleted(&gone, &missing(ErrorKind::NotFound)));
        assert!(!is_deleted(folder.path(), &missing(ErrorKind::NotFound)), "only one of its files is missing");
        assert!(!is_deleted(&gone, &missing(ErrorKind::PermissionDenied)));
    }
}
