//! Tests of the Kafka front: a real server with real sockets and disks, requests written by hand, and a client of
//! generated code that knows the protocol's schemas (see `docs/adr/095`).

mod acl_filters;
mod assignments;
mod bad_input;
mod bad_records;
mod committed_readers;
mod configs;
mod consumer_groups;
mod deletions;
mod described;
mod documented;
mod gaps;
mod groups;
pub(crate) mod harness;
mod interruptions;
mod large;
mod listeners;
mod logins;
mod looks;
mod metadata;
mod mutations;
mod nearest;
mod node_settings;
mod offsets_by_id;
mod permissions;
mod quotas;
mod records;
mod replicas;
pub(crate) mod requests;
mod sessions;
mod share_groups;
pub(crate) mod share_records;
mod tiered;
mod topics;
mod transactions;
mod transcripts;
mod witness;
