//! Topics and their logs: appending, reading, fetching, transactions, and the changes of topics.
//!
//! Owns: the check of incoming batches, and the times that records get; the one appender that joins single messages.
//!
//! Never: knows a group or a queue.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

pub mod append;
pub mod appender;
pub mod fetch;
mod intake;
pub mod local_replica;
pub mod produce;
pub mod read;
mod service;
pub mod stream_topics;
mod timestamps;
pub mod topics;
pub mod transactions;
mod trusted_headers;

pub use self::fetch::{Fetch, FetchPartition, FetchSession, FetchTopic, Fetched, FetchedPartition, ReaderRack};
pub use self::local_replica::OffsetSpec;
pub use self::produce::{ProduceCall, Publish, Published};
pub use self::service::LogService;
pub use self::transactions::Producer;
