//! Queue groups: the streams of workers, and the requests of operators.
//!
//! Owns: the mapping between names and ids, and finding the leaders of partitions. A worker's stream is in `work`; the
//! delivery of one partition's messages to it is in `delivery`.
//!
//! Never: decides about a message; the partition's queue does.

mod added_partitions;
mod dead;
mod declared;
mod delivery;
mod inspect;
mod jobs;
mod limits;
mod locate;
mod operate;
mod outcomes;
mod partitions;
mod receive;
pub(crate) mod records;
mod redrive;
mod restart;
mod settings;
mod status;
mod token;
mod work;

pub(crate) use self::outcomes::mismatched;
pub(crate) use self::partitions::CALLS_MAX;
pub(crate) use self::receive::Pollers;
pub use self::settings::default_queue_settings;
