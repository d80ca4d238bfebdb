//! Raft groups over the log on disk. A partition, a coordinator, and the metadata of the cluster are one Raft group each.
//!
//! Owns: the use of openraft; none of its types leaves this module.
//! Never: interprets an entry; the [`GroupState`] does.
//!
//! ```text
//!   propose ──► replica ──► driver: steady, or openraft's core ──► log_store ──► storage::Log ──► flush round
//!                  ▲              │  commit                                                           │
//!                  └── answer ── state_machine ◄──── entries from the log ◄───────────────────────────┘
//!                                  └► watermarks: applied, committed
//! ```
//!
//! | files | |
//! |---|---|
//! | `replica`, `proposal`, `proposal_guard`, `in_flight` | what the rest of the node uses: propose an entry, and learn its outcome |
//! | `read_barrier`, `follower_reads`, `leadership_transfer`, `membership`, `admission`, `status`, `in_sync`, `supervisor`, `elections` | further operations on a replica |
//! | `inbox`, `driver`, `steady`, `view` | the task of a replica, which runs the core only when it is needed |
//! | `core_handle`, `core_store`, `inherited` | what one core sees of the requests and the log |
//! | `log_store`, `flush_hold`, `sync_timer`, `term_ends`, `unapplied`, `state_machine`, `frozen_state`, `checkpoint`, `codec`, `fields` | openraft's storage on ours |
//! | `joined`, `state_transfer` | entries that compaction has joined, and the state that includes them |
//! | `network`, `wire`, `catch_up` | requests to the other replicas |
//! | `raft_groups`, `raft_group`, `incoming_snapshot` | the answers to their requests |
//! | `election_timer`, `replica_timer`, `campaigns`, `coalesced_heartbeats`, `sleepers`, `voting` | when a replica campaigns, sends heartbeats or sleeps |
//! | `damage`, `recovery`, `power_loss` | replicas that lack what they acknowledged |
//! | `offline`, `seed` | the files of a replica that does not run |
//! | `types`, `leader_id`, `config`, `runtime` | how openraft is configured |

mod admission;
mod campaigns;
mod catch_up;
mod checkpoint;
mod checkpoint_memory;
mod coalesced_heartbeats;
mod codec;
mod config;
mod core_handle;
mod core_store;
mod damage;
mod driver;
mod election_timer;
mod elections;
mod fields;
mod flush_hold;
mod follower_reads;
mod frozen_state;
mod full_disk;
mod in_flight;
mod in_sync;
mod inbox;
mod incoming_snapshot;
mod inherited;
mod installed;
mod joined;
mod leader_id;
mod leadership_transfer;
mod log_store;
mod membership;
mod network;
pub mod offline;
mod power_loss;
mod proposal;
mod proposal_guard;
mod raft_group;
mod raft_groups;
mod read_barrier;
mod recovery;
mod replica;
mod replica_timer;
mod room;
mod runtime;
pub mod seed;
mod sleepers;
mod state_machine;
mod state_transfer;
mod status;
mod steady;
mod supervisor;
mod sync_timer;
mod term_ends;
#[cfg(test)]
mod tests;
mod types;
mod unapplied;
mod view;
mod voting;
mod wire;

pub use checkpoint::CheckpointError;
pub use codec::{DecodeError, term_of_vote, vote_in};
pub use frozen_state::FrozenState;
pub use in_flight::InFlightProposals;
pub use in_sync::{Following, IN_SYNC_ENTRIES, IN_SYNC_TIME};
pub use leadership_transfer::TransferError;
pub use membership::MembershipError;
pub use network::PeerNetwork;
pub use proposal::{Committed, Proposal, ProposeError, ProposeTicket};
pub use proposal_guard::ProposalGuard;
pub use raft_group::OWN_BYTES_MAX;
pub use read_barrier::ReadBarrierError;
pub use recovery::open_log;
pub use replica::{Replica, ReplicaError, ReplicaSpec};
pub use state_machine::{ApplyError, GroupState, RestoreError};
pub use status::{Members, PeerProgress, ReplicaStatus};
pub use supervisor::{Leadership, ReplicaFailure};
pub use types::Appended;
pub use voting::Voting;
