//! The history of what clients saw, and a check whether a correct cluster could behave like that. Used by the
//! simulation and by all tests with real processes.
//!
//! Owns: the events, the recorder that puts them into one order, their file format (JSON lines), the invariants, and
//! the counts that show whether a run was meaningful.
//!
//! Invariants: the order of the events is their order in real time: a call is recorded before its request is sent, and
//! its answer after the response has arrived. So an answer that precedes a call was known when that call was made.
//!
//! Never: depends on how the events were produced.

mod amqp;
mod counts;
pub mod event;
pub mod invariants;
mod job;
mod keeping;
mod member;
mod moment;
pub mod queue;
pub mod recorder;
pub mod report;
pub mod value;

pub use amqp::Amqp;
pub use counts::Counts;
pub use event::{Answer, Call, Event, Fate, Kind, OpId, Partition, Seen};
pub use invariants::{Checker, Finding, check};
pub use job::{Job, Told};
pub use keeping::Keeping;
pub use member::Member;
pub use moment::committed;
pub use recorder::Recorder;
pub use report::{Report, judge};
pub use value::Value;
