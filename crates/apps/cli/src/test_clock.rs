//! Keeps the data of `highwater dev --test-clock` apart from all other data.
//!
//! An advance would expire the records that a directory holds already. And a later start would find dates in the future,
//! because the clock begins at the real time again.

use std::path::Path;

use crate::error::CliError;

/// The file that marks a data directory.
const MARKER: &str = "test-clock";

/// Refuses a test clock for anything but one new node.
pub(crate) fn check_new_node(data: &Path, nodes: u16) -> Result<(), CliError> {
    if nodes > 1 {
        return Err(CliError::Usage("--test-clock works with one node only; leave out --nodes".to_owned()));
    }
    if data.join("identity").exists() {
        return Err(CliError::Usage(format!(
            "{} holds the data of an earlier run, and --test-clock needs a new node; name an empty directory with --data",
            data.display()
        )));
    }
    Ok(())
}

/// Refuses the data of a node that had a test clock.
pub(crate) fn check_unmarked(data: &Path) -> Result<(), CliError> {
    if data.join(MARKER).exists() {
        return Err(CliError::Usage(format!(
            "{} was written with --test-clock, so its dates may be in the future; delete it, or name another directory \
             with --data",
            data.display()
        )));
    }
    Ok(())
}

/// Marks the data of a node that has started with a test clock.
pub(crate) async fn mark(data: &Path) -> Result<(), CliError> {
    let path = data.join(MARKER);
    let written = tokio::fs::write(&path, "This directory was written by 'highwater dev --test-clock'.\n").await;
    written.map_err(|error| {
        CliError::Usage(format!("cannot write {}: {error}; name another directory with --data", path.display()))
    })
}
