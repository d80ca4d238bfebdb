//! Third-party Kafka clients against real nodes: installs and runs them, and kills leaders at their request.
//!
//! Owns: running the scripts in `tests/kafka_clients`, one Python script per client. The scripts contain the
//! assertions; this module provides the nodes.
//!
//! Invariant: a script is killed at the end of its test.

mod install;
mod script;
mod tap;

pub use install::{Tool, installed};
pub(crate) use script::folder;
pub use script::{Script, run, run_with_all, supervise};
pub use tap::Tap;
