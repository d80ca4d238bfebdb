//! The inbox of a replica's [driver](super::driver): everything that the replica is asked to do, in one order.
//!
//! An empty inbox holds almost no memory, unlike a channel, and the driver takes all inputs at once.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use highwater_storage::{LogError, MembershipEntry, Poisoned};
use highwater_types::EntryId;
use openraft::raft::AppendEntriesRequest;
use tokio::sync::oneshot;

use super::core_handle::CoreHandle;
use super::proposal::Submitted;
use super::proposal_guard::ProposalGuard;
use super::read_barrier::ReadBarrierError;
use super::state_machine::StateMachine;
use super::types::TypeConfig;
use super::wire::AppendResponse;
use crate::sync::lock;

/// The most inputs that wait. Writers and links have far lower limits on what they have in flight.
const INPUTS_MAX: usize = 65_536;

pub(super) type AppendReply = oneshot::Sender<AppendResponse>;
pub(super) type ReadReply = oneshot::Sender<Result<(), ReadBarrierError>>;

/// Work for the driver. A reply is dropped if the replica stops.
pub(super) enum Input {
    Propose(Submitted),
    /// A request of a leader.
    Append(AppendEntriesRequest<TypeConfig>, AppendReply),
    /// Asks a majority to confirm the leadership.
    Read(ReadReply),
    Heartbeat,
    Campaign,
    /// Asks to write the first entry of the Raft group, if the log is still empty when the core has nothing to do.
    Begin(MembershipEntry),
    /// Asks for the core, which is resumed if necessary.
    Core(oneshot::Sender<Core>),
    /// Runs between two applied entries.
    Machine(Box<dyn FnOnce(&mut StateMachine) + Send>),
    /// Asks the steady state to purge the log through this entry, which is the durable boundary of the snapshot.
    Purge(EntryId, oneshot::Sender<Purged>),
    /// The log has released an append of the steady state that ends with this entry.
    Released(Result<EntryId, Poisoned>),
    /// The replica is about to be stopped, and no longer counts as a leader.
    Retire,
}

/// The answer to [`Input::Purge`].
pub(super) enum Purged {
    Done(Result<(), LogError>),
    /// The core runs, or has to wait for a peer that still receives these entries.
    NeedsCore,
}

/// openraft's core, which keeps running as long as this exists.
pub(super) struct Core {
    pub(super) raft: CoreHandle,
    pub(super) _in_use: oneshot::Sender<()>,
}

impl Deref for Core {
    type Target = CoreHandle;

    fn deref(&self) -> &CoreHandle {
        &self.raft
    }
}

/// The replica takes no more work.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the replica has stopped")]
pub(super) struct Stopped;

impl From<Stopped> for String {
    fn from(stopped: Stopped) -> Self {
        stopped.to_string()
    }
}

/// The inbox of one replica. Cheap to clone; clones share state.
#[derive(Clone, Default)]
pub(super) struct Inbox(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    inputs: VecDeque<Input>,
    driver: Option<Waker>,
    is_closed: bool,
}

impl Inbox {
    /// Adds an input, unless the inbox is closed or full.
    pub(super) fn push(&self, input: Input) -> Result<(), Stopped> {
        let mut state = lock(&self.0);
        // A release must not be lost, and there is at most one for each append.
        if state.is_closed || (state.inputs.len() >= INPUTS_MAX && !matches!(input, Input::Released(_))) {
            if let Input::Propose(proposal) = input {
                proposal.entry.guard.iter().for_each(ProposalGuard::close);
            }
            return Err(Stopped);
        }
        state.inputs.push_back(input);
        let driver = state.driver.take();
        drop(state);
        driver.into_iter().for_each(Waker::wake);
        Ok(())
    }

    /// Adds an input that has no meaning for a replica that has stopped.
    pub(super) fn notify(&self, input: Input) {
        let _stopped = self.push(input);
    }

    /// Adds an input, and waits for its reply.
    pub(super) async fn ask<T>(&self, input: impl FnOnce(oneshot::Sender<T>) -> Input) -> Result<T, Stopped> {
        let (reply, replied) = oneshot::channel();
        self.push(input(reply))?;
        replied.await.map_err(|_| Stopped)
    }

    /// Returns the core. It knows of all inputs before this call, except for proposals that wait for its lease.
    pub(super) async fn core(&self) -> Result<Core, Stopped> {
        self.ask(Input::Core).await
    }

    /// Calls `work` with the state machine. This needs no core.
    pub(super) async fn with_machine<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut StateMachine) -> T + Send + 'static,
    ) -> Result<T, Stopped> {
        self.ask(|reply| Input::Machine(Box::new(move |machine| drop(reply.send(work(machine)))))).await
    }

    /// Drops all inputs, and ends the driver.
    pub(super) fn close(&self) {
        let open = std::mem::replace(&mut *lock(&self.0), State { is_closed: true, ..State::default() });
        open.driver.into_iter().for_each(Waker::wake);
    }

    /// Moves all inputs to the end of `taken`. Only if there are none, the next one wakes the task.
    pub(super) fn poll_take(&self, cx: &Context<'_>, taken: &mut VecDeque<Input>) -> Poll<Result<(), Stopped>> {
        let mut state = lock(&self.0);
        if state.is_closed {
            return Poll::Ready(Err(Stopped));
        }
        if state.inputs.is_empty() {
            state.driver = Some(cx.waker().clone());
            return Poll::Pending;
        }
        if taken.is_empty() {
            std::mem::swap(taken, &mut state.inputs)
        } else {
            taken.append(&mut state.inputs)
        }
        Poll::Ready(Ok(()))
    }
}
