//! How people write and read positions, times, sizes and bytes: the same in the command line, the HTTP API and the
//! console.
//!
//! Never: reads a clock.

pub mod cell;
pub mod condition;
pub mod json;
pub mod message;
pub mod position;
pub mod shown;
pub mod text;
pub mod url;
