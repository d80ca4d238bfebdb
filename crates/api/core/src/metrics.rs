//! The metrics of a node: the types that its parts and the metrics page share.
//!
//! Owns: the families of values, and the trait of their sources.
//!
//! Never: counts anything. A source reads values that the node maintains anyway, and only for a scrape, so metrics cost
//! nothing on the path of a record.
//!
//! Invariants: a name belongs to one source. Labels are names of objects that were created in the cluster (topics,
//! partitions, groups), never text that clients can choose freely.

use std::sync::Arc;

use futures_util::future::BoxFuture;

/// A source of metrics. Every scrape queries all sources at once, each for two seconds at most. The families of a
/// slower source are missing from that page, and `highwater_metrics_source_up` shows which source it was.
pub trait Source: std::fmt::Debug + Send + Sync + 'static {
    /// Returns the source's name in `highwater_metrics_source_up`.
    fn name(&self) -> &'static str;

    /// Returns the current values. The future may be dropped before it completes. Long computations belong into
    /// `runtime::blocking`.
    fn gather(&self) -> BoxFuture<'_, Vec<Family>>;
}

/// All values of one name.
#[derive(Clone, Debug, PartialEq)]
pub struct Family {
    /// The name without the prefix `highwater_`, which all names get, but with the unit (`_bytes`, `_seconds`).
    /// Counters also get the suffix `_total`.
    pub name: &'static str,
    /// A description of one line, without a full stop.
    pub help: &'static str,
    /// The kind of the values: gauge or counter.
    pub kind: Kind,
    /// The values; a family without values is omitted.
    pub samples: Vec<Sample>,
}

/// The kind of a family's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Can increase and decrease.
    Gauge,
    /// Only increases, and starts again at 0 with the process.
    Counter,
}

/// A single value.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The labels that identify the value within its family.
    pub labels: Labels,
    /// The value itself.
    pub value: Value,
}

/// The names and values of labels. Cheap to clone; clones share memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Labels(Arc<[(&'static str, String)]>);

/// A whole or a real number.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value {
    /// A whole number: bytes, offsets and counts.
    Whole(u64),
    /// A real number: seconds.
    Real(f64),
}

impl Family {
    /// Creates a family of gauges without values.
    pub const fn gauge(name: &'static str, help: &'static str) -> Self {
        Self { name, help, kind: Kind::Gauge, samples: Vec::new() }
    }

    /// Creates a family of counters without values.
    pub const fn counter(name: &'static str, help: &'static str) -> Self {
        Self { name, help, kind: Kind::Counter, samples: Vec::new() }
    }

    /// Adds a value without labels.
    pub fn of(self, value: impl Into<Value>) -> Self {
        self.with(Labels::default(), value)
    }

    /// Adds a value with labels.
    pub fn with(mut self, labels: Labels, value: impl Into<Value>) -> Self {
        self.push(labels, value);
        self
    }

    /// Adds a value.
    pub fn push(&mut self, labels: Labels, value: impl Into<Value>) {
        self.samples.push(Sample { labels, value: value.into() });
    }
}

impl Labels {
    /// Creates labels, which are shown in this order.
    pub fn new<const N: usize>(labels: [(&'static str, String); N]) -> Self {
        Self(Arc::new(labels))
    }

    /// Returns the names and values.
    pub fn pairs(&self) -> &[(&'static str, String)] {
        &self.0
    }
}

impl From<u64> for Value {
    fn from(value: u64) -> Self {
        Self::Whole(value)
    }
}

impl From<usize> for Value {
    fn from(value: usize) -> Self {
        // Lossless, because addresses have at most 64 bits.
        Self::Whole(u64::try_from(value).unwrap_or(u64::MAX))
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Whole(value.into())
    }
}

impl From<f64> for Value {
    fn from(value: f64) -> Self {
        Self::Real(value)
    }
}
