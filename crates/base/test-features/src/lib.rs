//! An empty crate whose manifest names every external dependency of the workspace.
//!
//! Cargo enables only the features that the selected packages need, so `cargo test -p CRATE` would compile most
//! dependencies again after `cargo test --workspace`. Every crate has this one as a dev-dependency, which makes the
//! features the same for any selection, and leaves a release build as it is. `.ci/check-features` verifies that.
