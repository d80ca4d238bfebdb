//! Tests of consumer groups and queues: formats, transcripts, and models.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, clippy::cast_possible_truncation)] // tests

mod coordinator;
mod format_checks;
mod formats;
mod incremental_model;
mod large_group;
mod model;
mod queue_assignments;
mod queue_backlog;
mod queue_delays;
mod queue_formats;
mod queue_gaps;
mod queue_leader;
mod queue_limits;
mod queue_model;
mod queue_ops;
mod queue_replacing;
mod queue_script;
mod queue_supply;
mod queue_transcripts;
mod script;
mod shares;
mod stream_ops;
mod transcripts;
