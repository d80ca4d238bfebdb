//! The entries of a batch, and the two lists of their outcomes.

use crate::answer::Answer;
use crate::error;
use crate::names::Names;
use crate::operations::{Result, check_batch};
use crate::params::Params;

/// A batch with valid ids.
pub(crate) struct Batch<'a> {
    pub(crate) entries: Vec<Params<'a>>,
    ids: Vec<&'a str>,
}

impl<'a> Batch<'a> {
    /// Reads a batch. `entry` is the type of its entries, which errors name.
    pub(crate) fn read(params: Params<'a>, names: Names, entry: &str) -> Result<Self> {
        let entries = params.list(names)?;
        let ids = entries.iter().map(|entry| entry.required("Id")).collect::<Result<Vec<_>>>()?;
        check_batch(entry, &ids, !names.is_flat)?;
        Ok(Self { entries, ids })
    }

    /// Writes the results, which are in the order of the entries.
    pub(crate) fn write<T>(
        &self,
        out: &mut Answer,
        [successful, failed]: [Names; 2],
        results: Vec<Result<T>>,
        mut write: impl FnMut(&mut Answer, T),
    ) {
        let mut errors = Vec::new();
        let done = self
            .ids
            .iter()
            .zip(results)
            .filter_map(|(id, result)| Some((id, result.map_err(|error| errors.push((id, error))).ok()?)));
        out.list(successful, done, |out, (id, value)| {
            out.text("Id", id);
            write(out, value);
        });
        out.list(failed, errors, |out, (id, error)| {
            out.text("Id", id);
            error::write_entry(out, &error);
        });
    }
}
