//! The examples for other languages: installs what they need, runs them as a person would, and finds them in the pages.
//!
//! Owns: running the files in `examples`, and comparing them with `docs/start/python.md` and `docs/start/node.md`.
//!
//! Invariant: a program is killed at the end of its test.

mod install;
mod pages;
mod program;

pub use install::{Kit, installed, installed_or_skip};
pub use pages::{blocks, files};
pub use program::Program;
