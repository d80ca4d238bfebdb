//! Writes the regular checkpoints of many busy replicas together. On its own, each takes two syncs and a thread.
//!
//! Invariant: a replica skips its regular checkpoint only if the next shared write includes it. After that write has
//! failed, each replica writes its own again, and reports the error.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::{BoxFuture, join_all};
use highwater_storage::Flusher;

use super::Replica;
use crate::raft::PeerNetwork;
use crate::raft::checkpoint::{CheckpointError, Prepared};
use crate::raft::inbox::Input;
use crate::raft::state_machine::StateMachine;
use crate::runtime::blocking;

impl Replica {
    /// Returns whether the replica has applied entries that its durable checkpoint does not include.
    pub fn is_ahead_of_checkpoint(&self) -> bool {
        let group = self.raft_group();
        group.view.read(|view| view.applied) > group.saved.get()
    }

    /// Returns whether the next checkpoint can be left to [`PeerNetwork::share_checkpoints`].
    pub fn awaits_shared_checkpoint(&self) -> bool {
        self.0.network.shares_checkpoints.load(Ordering::Relaxed) && self.is_ahead_of_checkpoint()
    }
}

impl PeerNetwork {
    /// Writes the checkpoints of the replicas that are `ahead` of them, if they are many now or were at the previous call.
    /// One task has to call it at the interval of the maintenance.
    pub fn share_checkpoints(&self, ahead: Vec<Replica>, flusher: Arc<Flusher>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let are_many = flusher.shares_maintenance_of(ahead.len());
            // Replicas rely on these writes only after one has succeeded. Otherwise one whose maintenance always falls into
            // a failing write would never get a checkpoint.
            let were_many = self.shares_checkpoints.fetch_and(are_many, Ordering::Relaxed);
            if (are_many || were_many)
                && !ahead.is_empty()
                && let Err(error) = write_together(&ahead, flusher).await
            {
                tracing::debug!(error = &*error as &dyn Error, "checkpoints are written one by one");
                self.shares_checkpoints.store(false, Ordering::Relaxed);
            } else {
                self.shares_checkpoints.store(are_many, Ordering::Relaxed);
            }
        })
    }
}

async fn write_together(replicas: &[Replica], flusher: Arc<Flusher>) -> Result<(), Box<dyn Error + Send + Sync>> {
    let answers = join_all(replicas.iter().map(|replica| {
        let memory = replica.0.network.checkpoint_memory.clone();
        replica.raft_group().inbox.with_machine(move |machine| {
            memory.try_take(machine.state_bytes()).map(|permit| (machine.prepare_checkpoint(), permit))
        })
    }));
    let mut covered = Vec::new();
    let mut prepared = Vec::new();
    let mut without_memory = Vec::new();
    for (replica, answer) in replicas.iter().zip(answers.await) {
        match answer {
            Ok(Ok((one, permit))) => {
                covered.push((&replica.raft_group().inbox, one.applied, permit));
                prepared.push(one);
            }
            Ok(Err(_)) => without_memory.push(replica.checkpoint_if(StateMachine::has_news)),
            // It has written its last checkpoint itself.
            Err(_stopped) => {}
        }
    }
    blocking(move || Prepared::write_together(prepared, &flusher))
        .await
        .map_err(|_| CheckpointError::Interrupted)??;
    for (inbox, applied, _permit) in covered {
        inbox.notify(Input::Machine(Box::new(move |machine| machine.note_checkpoint(applied))));
    }
    Ok(join_all(without_memory).await.into_iter().collect::<Result<(), _>>()?)
}
