//! A large state is encoded off the async threads, and only for a checkpoint or a transfer.

use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};

use bytes::Bytes;
use highwater_storage::{Entry, EntryKind};

use super::rig::{NODE, Rig, batch};
use crate::raft::incoming_snapshot::IncomingSnapshot;
use crate::raft::types::{SnapshotMeta, StoredMembership, Vote};
use crate::raft::wire::SnapshotPart;
use crate::raft::{ApplyError, FrozenState, GroupState, Replica, RestoreError};
use crate::runtime::PanicScope;

#[derive(Clone, Default)]
struct Large {
    encoded_on: Arc<Mutex<Vec<ThreadId>>>,
    restored: Arc<Mutex<Vec<u8>>>,
}

impl GroupState for Large {
    fn apply(&mut self, _: &Entry) -> Result<(), ApplyError> {
        Ok(())
    }

    fn encode(&self) -> Bytes {
        self.encoded_on.lock().unwrap().push(thread::current().id());
        vec![7; 2 << 20].into()
    }

    fn freeze(&self) -> FrozenState {
        let copy = self.clone();
        FrozenState::deferred(move || copy.encode())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        *self.restored.lock().unwrap() = bytes.to_vec();
        Ok(())
    }
}

async fn save_one_entry(rig: &Rig, state: Large) {
    let replica = Replica::open(rig.spec(rig.log(), state)).await.unwrap();
    replica.initialize_if_new(&[NODE]).await.unwrap();
    replica.wait_until_serving().await.unwrap();
    replica.propose(EntryKind::Data, batch(1, 1, None)).await.unwrap();
    replica.shutdown().await;
}

#[tokio::test]
async fn a_checkpoint_is_encoded_once_and_on_another_thread() {
    let state = Large::default();
    save_one_entry(&Rig::new(), state.clone()).await;
    let threads = state.encoded_on.lock().unwrap();
    assert_eq!(threads.len(), 1);
    assert_ne!(threads[0], thread::current().id());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_state_comes_back_after_a_crash() {
    let rig = Rig::new();
    save_one_entry(&rig, Large::default()).await;
    let state = Large::default();
    save_one_entry(&rig.crash(), state.clone()).await;
    assert!(state.encode() == *state.restored.lock().unwrap());
}

#[tokio::test]
async fn prefixes_precede_the_deferred_part_whose_panic_fails_its_own_scope() {
    let frozen = FrozenState::deferred(|| "c".into()).with_prefix("b".into()).with_prefix("a".into());
    assert_eq!(frozen.into_bytes().await.unwrap(), "abc");
    let scope = PanicScope::default();
    assert_eq!(FrozenState::deferred(|| panic!("as planned")).in_scope(scope.clone()).encode(), None);
    assert_eq!(scope.failure(), Some("it panicked: as planned"));
}

#[test]
fn a_snapshot_of_many_gigabytes_is_accepted() {
    let meta = SnapshotMeta { last_log_id: None, last_membership: StoredMembership::default() };
    let part = SnapshotPart { vote: Vote::new(1, 1), meta, position: 0, total_bytes: 5 << 30, bytes: "first".into() };
    assert_eq!(IncomingSnapshot::default().add(NODE, &part), Ok(None));
}
