//! Mirrors: live copies of the topics of another cluster, at the same offsets.
//!
//! ```text
//!   source ──► copier, on the leader of each partition ──► log; on a standby also the queues
//!          └─► follower, on the controller ──► topics, settings, rules, positions of groups; promotions
//! ```
//!
//! Owns: what is copied and when, and what a mirror reports. A front speaks the protocol of the source, as the node's
//! [`Dialer`].
//!
//! Never: writes to the source, stores a position beside the log, or quotes a password.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

mod commands;
mod copier;
mod cut;
mod findings;
mod finished;
mod follower;
mod groups;
mod held;
mod link;
mod metrics;
mod plan;
mod running;
mod service;
mod source;
mod standby;
mod status;
mod survey;
mod translate;
mod uptime;
mod verify;

pub use highwater_metadata::mirror::{SourceLogin, SourceSetting};

pub use self::metrics::MirrorSource;
pub(crate) use self::running::Board;
pub use self::service::MirrorService;
pub use self::source::*;
