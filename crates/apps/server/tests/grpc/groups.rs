//! Tests of consumer groups: sessions, offsets, and the calls of operators.

mod client;
mod faults;
mod operators;
mod sharing;
