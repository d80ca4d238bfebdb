//! The records of partitions in a bucket.
//!
//! Owns: the format and the names of objects; the catalog, which lists them; manifests; and the cache for readers.
//!
//! Never: knows a log or Raft, or decides when to upload or delete. The leader of a partition does that.
//!
//! Invariant: each byte that is read is checked against a checksum in the catalog, or in something that was so checked.

mod cache;
mod catalog;
mod error;
mod folder;
mod manifest;
mod object;
mod read;
pub mod sealed;
#[cfg(test)]
mod tests;

pub use catalog::{Catalog, Change, Name, Span, Step};
pub use error::TierError;
pub use folder::{COPIES, Folder, Tier, copy_prefix, topic_prefix};
pub use manifest::Manifest;
pub use object::{ObjectBuilder, Stored};

/// The format of catalogs, their changes, indexes and pages.
pub const FORMAT: u8 = 1;
