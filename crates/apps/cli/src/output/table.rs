//! Tables: how their cells line up, and how they fit the width of a terminal.
//!
//! Invariant: only a terminal that is too narrow gets less than everything. There, in this order, columns without any
//! value go, long texts are cut or broken, and the columns that still do not fit follow below.

use std::iter;

use highwater_notation::shown::printable;
use serde::Serialize;
use serde_json::Value;
use textwrap::core::{Word, display_width};

use super::page::{Page, Tone};

/// The space between two columns.
const GAP: usize = 2;
/// A column whose texts may be cut or broken keeps at least this width.
const TEXT_WIDTH_MIN: usize = 16;
/// Longer cells are not a reason to fill up the others of their column: a value may have a million bytes.
const PADDED_WIDTH_MAX: usize = 120;

/// What happens to the cells of a column that has to be narrower.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Fit {
    /// Nothing: such as a number, or a name that users copy.
    #[default]
    Whole,
    /// They end with `…`.
    Cut,
    /// They go on in the next line.
    Wrap,
    /// The column is left out if all its cells are 0.
    Idle,
    /// The column is left out.
    Hidden,
}

/// A table whose columns are as wide as their widest cell, with two spaces between them. By default it has no headings,
/// and is a list of names and values.
#[derive(Debug, Default)]
pub(crate) struct Table {
    rows: Vec<Vec<String>>,
    has_headings: bool,
    /// The number of columns that name a row. They are repeated when a table goes on below.
    keys: usize,
    fits: Vec<Fit>,
}

impl Table {
    /// Creates a table with a line of headings. The first column names the rows.
    pub(crate) fn new<'a>(headings: impl IntoIterator<Item = &'a str>) -> Self {
        let headings: Vec<String> = headings.into_iter().map(str::to_owned).collect();
        let fits = vec![Fit::default(); headings.len()];
        Self { rows: vec![headings], has_headings: true, keys: 1, fits }
    }

    /// Sets the number of columns that name a row together, such as a topic and a partition.
    pub(crate) fn keys(mut self, keys: usize) -> Self {
        self.keys = keys;
        self
    }

    /// Allows to cut the texts in these columns.
    pub(crate) fn cut<const N: usize>(self, headings: [&str; N]) -> Self {
        self.fit(Fit::Cut, headings)
    }

    /// Allows to break the texts in these columns.
    pub(crate) fn wrap<const N: usize>(self, headings: [&str; N]) -> Self {
        self.fit(Fit::Wrap, headings)
    }

    /// Allows to leave out these columns where all their cells are 0.
    pub(crate) fn idle<const N: usize>(self, headings: [&str; N]) -> Self {
        self.fit(Fit::Idle, headings)
    }

    /// Leaves out these columns.
    pub(crate) fn hide<const N: usize>(self, headings: [&str; N]) -> Self {
        self.fit(Fit::Hidden, headings)
    }

    fn fit<const N: usize>(mut self, how: Fit, headings: [&str; N]) -> Self {
        let names = self.rows.first().into_iter().flatten();
        for (fit, _) in self.fits.iter_mut().zip(names).filter(|(_, name)| headings.contains(&name.as_str())) {
            *fit = how;
        }
        self
    }

    /// Adds a row. `cells` is a tuple of texts, numbers and lists; a missing value is shown as `-`.
    pub(crate) fn row(&mut self, cells: impl Serialize) {
        if let Ok(Value::Array(cells)) = serde_json::to_value(cells) {
            self.rows.push(cells.iter().map(cell_text).collect());
        }
    }

    /// Adds several rows.
    pub(crate) fn rows(mut self, rows: impl IntoIterator<Item = impl Serialize>) -> Self {
        rows.into_iter().for_each(|cells| self.row(cells));
        self
    }

    /// Returns the table as text, ending with a newline unless it has no rows.
    pub(crate) fn render(&self, page: Page) -> String {
        let count = self.rows.iter().map(Vec::len).max().unwrap_or(0);
        let columns = (0..count).map(|index| self.column(index));
        let mut columns: Vec<Column> = columns.filter(|column| column.fit != Fit::Hidden).collect();
        let Some(width) = page.columns.filter(|width| *width < total(columns.iter().map(|column| column.width))) else {
            return self.block(&columns, page);
        };
        columns.retain(|column| column.index < self.keys || !self.is_empty(column.index, &["-", ""]));
        while total(columns.iter().map(|column| column.width_min)) > width {
            let idle = |column: &Column| column.fit == Fit::Idle && self.is_empty(column.index, &["-", "0"]);
            let Some(at) = columns.iter().rposition(idle) else { break };
            columns.remove(at);
        }
        let blocks = self.split(columns, width);
        let blocks = blocks.into_iter().map(|mut columns| {
            shrink(&mut columns, width);
            self.block(&columns, page)
        });
        blocks.collect::<Vec<_>>().join("\n")
    }

    fn column(&self, index: usize) -> Column {
        let cells = self.rows.iter().filter_map(|row| row.get(index));
        let width = cells.map(|cell| display_width(cell)).max().unwrap_or_default();
        // In a list of names and values, the values may be broken.
        let default = if !self.has_headings && index > 0 { Fit::Wrap } else { Fit::Whole };
        let fit = self.fits.get(index).copied().unwrap_or(default);
        let heading = if self.has_headings { self.rows.first().and_then(|row| row.get(index)) } else { None };
        let heading = heading.map_or(0, |heading| display_width(heading));
        let width_min = if matches!(fit, Fit::Cut | Fit::Wrap) { heading.max(TEXT_WIDTH_MIN) } else { width };
        Column { index, fit, width, width_min: width_min.min(width) }
    }

    fn is_empty(&self, column: usize, nothing: &[&str]) -> bool {
        let cells = self.rows.iter().skip(usize::from(self.has_headings)).filter_map(|row| row.get(column));
        self.has_headings && cells.into_iter().all(|cell| nothing.contains(&cell.as_str()))
    }

    /// Splits the columns into blocks that fit the width. Each begins with the columns that name the rows.
    fn split(&self, columns: Vec<Column>, width: usize) -> Vec<Vec<Column>> {
        let (keys, rest): (Vec<Column>, Vec<Column>) = columns.into_iter().partition(|column| column.index < self.keys);
        let mut blocks = vec![keys.clone()];
        for column in rest {
            let Some(block) = blocks.last_mut() else { break };
            let width_min = total(block.iter().chain([&column]).map(|column| column.width_min));
            if width_min <= width || block.len() == keys.len() {
                block.push(column);
            } else {
                blocks.push(keys.iter().cloned().chain([column]).collect());
            }
        }
        blocks
    }

    fn block(&self, columns: &[Column], page: Page) -> String {
        let mut text = String::new();
        for (number, row) in self.rows.iter().enumerate() {
            let cells: Vec<Vec<String>> = columns.iter().map(|column| column.lines(row)).collect();
            for line in 0..cells.iter().map(Vec::len).max().unwrap_or_default() {
                let parts = cells.iter().map(|lines| lines.get(line).map_or("", String::as_str));
                let line = columns.iter().zip(parts).map(|(column, part)| column.padded(part)).collect::<String>();
                let is_heading = self.has_headings && number == 0;
                let line = line.trim_end();
                text.push_str(&if is_heading { page.paint(Tone::Heading, line) } else { line.to_owned() });
                text.push('\n');
            }
        }
        text
    }
}

/// A column as it is printed.
#[derive(Clone, Debug)]
struct Column {
    index: usize,
    fit: Fit,
    width: usize,
    width_min: usize,
}

impl Column {
    /// Returns the lines of this column's cell.
    fn lines(&self, row: &[String]) -> Vec<String> {
        let Some(cell) = row.get(self.index) else { return Vec::new() };
        if display_width(cell) <= self.width {
            return vec![cell.clone()];
        }
        match self.fit {
            Fit::Wrap => textwrap::wrap(cell, self.width).into_iter().map(|line| line.into_owned()).collect(),
            _ => {
                let word = Word::from(cell);
                let start = word.break_apart(self.width.saturating_sub(1)).next();
                vec![format!("{}…", start.map_or("", |start| start.word).trim_end())]
            }
        }
    }

    fn padded(&self, part: &str) -> String {
        let missing = self.width.min(PADDED_WIDTH_MAX).saturating_sub(display_width(part));
        part.chars().chain(iter::repeat_n(' ', missing + GAP)).collect()
    }
}

/// Returns the width of columns with the space between them.
fn total(widths: impl Iterator<Item = usize>) -> usize {
    widths.map(|width| width.saturating_add(GAP)).fold(0_usize, usize::saturating_add).saturating_sub(GAP)
}

/// Makes the columns with long texts narrower, the widest first, until all fit the width.
fn shrink(columns: &mut [Column], width: usize) {
    for column in columns.iter_mut() {
        column.width = column.width.min(width).max(column.width_min);
    }
    while total(columns.iter().map(|column| column.width)) > width {
        let narrower = columns.iter_mut().filter(|column| column.width > column.width_min);
        let Some(widest) = narrower.max_by_key(|column| column.width) else { return };
        widest.width -= 1;
    }
}

/// Formats a cell. It has one line, whatever it contains.
fn cell_text(cell: &Value) -> String {
    match cell {
        Value::String(text) => printable(&text.replace(char::is_control, " ")),
        Value::Array(items) if !items.is_empty() => items.iter().map(cell_text).collect::<Vec<_>>().join(","),
        Value::Null | Value::Array(_) => "-".to_owned(),
        number => number.to_string(),
    }
}

#[cfg(test)]
mod tests;
