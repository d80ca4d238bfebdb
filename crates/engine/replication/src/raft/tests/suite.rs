//! openraft's own test suite for log storage and state machine.

use highwater_storage::Boundary;
use highwater_types::{EntryId, Offset};
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};

use super::replica::Seen;
use super::rig::Rig;
use crate::raft::installed::Installed;
use crate::raft::log_store::LogStore;
use crate::raft::state_machine::LentMachine;
use crate::raft::types::TypeConfig;

pub(super) struct Builder;

impl StoreBuilder<TypeConfig, LogStore, LentMachine, Rig> for Builder {
    async fn build(&self) -> Result<(Rig, LogStore, LentMachine), StorageError<TypeConfig>> {
        let (rig, installed) = (Rig::new(), Installed::default());
        // The suite purges beyond the end of the log as if a snapshot had been installed there. Outside tests, one was.
        for (term, index) in SNAPSHOTS {
            let id = EntryId::new(term, index);
            installed.also(Boundary { id, next_offset: Offset::ZERO, membership: None });
        }
        let (machine, store) = rig.storage(Seen::default(), installed);
        Ok((rig, store, machine))
    }
}

const SNAPSHOTS: [(u64, u64); 6] = [(1, 1), (1, 2), (1, 3), (1, 20), (2, 3), (3, 3)];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn openrafts_suite_passes() {
    Suite::test_all(Builder).await.unwrap();
}
