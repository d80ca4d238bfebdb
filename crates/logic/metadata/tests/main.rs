//! Tests of the metadata: formats, transcripts, and the documentation of settings.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    reason = "tests"
)]

mod access_keys;
mod autopilot;
mod formats;
mod level17;
mod mirrors;
mod permissions;
mod restore;
mod schedules;
mod shares;
mod sharing;
mod sqs;
mod tiering;
mod topics_doc;
mod topology;
mod transcripts;
