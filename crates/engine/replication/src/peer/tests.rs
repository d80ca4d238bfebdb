#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, clippy::expect_used)]
//! Tests that every transport has to pass, and tests that only one of them allows.

mod conformance;
mod hanging;
mod relays;
mod rig;
