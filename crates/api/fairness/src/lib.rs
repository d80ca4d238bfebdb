//! Shares the workers of a queue among its tenants, across its partitions (`docs/adr/197`).
//!
//! ```text
//!   usage of each partition ──► one node decides, four times a second ──► starts for the tenants that it holds back
//! ```
//!
//! Owns: the decision which tenants are held back, and the calls between nodes for it.
//!
//! Never: stores anything. Without this crate's work, each partition still delivers, and is fair within itself.

mod calls;
mod rounds;
mod service;
mod sharing;

pub use self::service::FairnessService;
