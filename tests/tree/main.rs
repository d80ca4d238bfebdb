//! The rules for the source tree and the manual.

mod manual;
mod parsers;
mod tidy;
