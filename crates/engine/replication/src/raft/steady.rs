//! The steady state of a replica: Raft's normal case, without openraft's core (`docs/adr/025`).
//!
//! Owns: appending, counting acknowledgements, applying and purging, within one term and for one set of members.
//! Never: votes, truncates, or changes the members. Whatever would lead to that ends the steady state, and is
//! left to the core.
//!
//! Invariant: an entry of the current term is committed and applied here. So a leader may commit by counting, and the
//! log of a follower is a prefix of its leader's.
//!
//! Every build asserts the positions that are acknowledged, committed, applied and purged. Builds with debug assertions,
//! such as that of the simulation, also recount each majority and check the other invariants after each step.

mod follower;
mod leader;
mod pipeline;

use std::future::poll_fn;
use std::task::{Context, Poll};

use highwater_types::{EntryId, LogIndex};

use self::follower::Follower;
use self::leader::Leader;
use super::driver::{Driver, End};
use super::inbox::{Input, Purged};
use super::state_machine::{APPLY_ENTRIES_MAX, StateMachine};
use super::view::View;
use crate::runtime::blocking;

/// The most turns before other tasks get the thread. An append that is released at once is applied in the second one.
const TURNS_MAX: usize = 3;
/// The number of inputs and proposals for which a replica keeps memory.
const KEPT: usize = 8;

/// What a leader and a follower do differently.
trait Role: Send {
    /// Takes an input. Returns it if it needs the core.
    fn take(&mut self, input: Input, driver: &mut Driver) -> Option<Input>;

    /// Writes and sends what was taken, and handles answers. Returns the last entry that is known to be committed.
    fn advance(&mut self, driver: &mut Driver, cx: &mut Context<'_>) -> Result<LogIndex, End>;

    /// Returns whether an answer needs the core.
    fn needs_core(&self) -> bool {
        false
    }

    /// Returns whether no peer is about to receive the entries through `id`.
    fn may_purge(&self, _id: EntryId) -> bool {
        true
    }

    /// Panics unless the invariants hold that follow [`Role::advance`].
    fn assert_invariants(&self, driver: &Driver);

    /// Gives back the inputs that are not answered.
    fn leave(&mut self, _: &mut Driver) {}
}

/// Does the work of a replica until it needs the core.
pub(super) async fn run(driver: &mut Driver, machine: &mut StateMachine) -> Result<(), End> {
    let (view, Some(last)) = (driver.view.get(), driver.store.log().state().last) else { return Ok(()) };
    assert_settled(&view, last, machine);
    let mut role: Box<dyn Role> = match view.is_leader {
        true => Box::new(Leader::new(&view, last, driver)),
        false => Box::new(Follower::new(view.vote, last)),
    };
    drop(view);
    loop {
        poll_fn(|cx| poll(&mut *role, driver, machine, cx)).await?;
        let next = driver.taken.pop_front_if(|input| matches!(input, Input::Purge(..)));
        let Some(Input::Purge(id, reply)) = next else { break };
        let mut outcome = Purged::NeedsCore;
        if role.may_purge(id) {
            assert!(Some(id) <= machine.applied(), "entry {id} is purged before it is applied");
            // Nothing else happens meanwhile, because an append would block its thread on the log.
            let log = driver.store.log().clone();
            outcome = Purged::Done(blocking(move || log.purge_through(id)).await.map_err(End::failed)?);
        }
        // The caller may have stopped waiting.
        drop(reply.send(outcome));
    }
    driver.has_peer_to_repair = role.needs_core();
    role.leave(driver);
    Ok(())
}

/// Asserts what the core has to leave behind. `last` is the end of the log.
fn assert_settled(view: &View, last: EntryId, machine: &StateMachine) {
    assert!(view.vote.committed, "the term has no leader: {view:?}");
    assert_eq!(last.term, view.term(), "the log ends in another term");
    assert_eq!(machine.applied().map(|id| id.term), Some(view.term()), "no entry of the term is applied");
    assert!(view.members_are_committed, "the members are changing: {view:?}");
    assert_eq!(view.members.membership().get_joint_config().len(), 1, "there are two sets of voters");
    assert!(!view.is_leader || machine.applied() == Some(last), "the leader has not applied its log");
}

/// Works until an input or an answer needs more than the role can do.
fn poll(
    role: &mut dyn Role,
    driver: &mut Driver,
    machine: &mut StateMachine,
    cx: &mut Context<'_>,
) -> Poll<Result<(), End>> {
    let _perhaps_none = driver.inbox.poll_take(cx, &mut driver.taken)?;
    for _ in 0..TURNS_MAX {
        take_inputs(role, driver, machine)?;
        let committed = role.advance(driver, cx)?;
        if cfg!(debug_assertions) {
            role.assert_invariants(driver);
        }
        let has_applied_all = apply(driver, machine, committed)?;
        if role.needs_core() || !driver.taken.is_empty() {
            // A core begins with the applied entry as its commit index, which must not go back.
            while !apply(driver, machine, committed)? {}
            return Poll::Ready(Ok(()));
        }
        driver.taken.shrink_to(KEPT);
        if driver.inbox.poll_take(cx, &mut driver.taken)?.is_pending() && has_applied_all {
            return Poll::Pending;
        }
    }
    cx.waker().wake_by_ref();
    Poll::Pending
}

/// Takes the inputs up to the first one that needs the core, or is a purge.
fn take_inputs(role: &mut dyn Role, driver: &mut Driver, machine: &mut StateMachine) -> Result<(), End> {
    while let Some(input) = driver.taken.pop_front() {
        match input {
            Input::Machine(work) => work(machine),
            Input::Retire => driver.supervisor.retire(),
            Input::Released(Err(poisoned)) => return Err(End::failed(poisoned)),
            input => {
                if let Some(input) = role.take(input, driver) {
                    driver.taken.push_front(input);
                    break;
                }
            }
        }
    }
    Ok(())
}

/// Applies some of the committed entries, and answers their proposers. Returns whether none is left.
fn apply(driver: &mut Driver, machine: &mut StateMachine, committed: LogIndex) -> Result<bool, End> {
    let next = machine.next_index();
    let end = committed.next().get();
    if next >= end {
        return Ok(true);
    }
    let below = end.min(next + APPLY_ENTRIES_MAX as u64);
    machine.apply_all(driver.store.to_apply(next, below)).map_err(End::failed)?;
    let applied = machine.applied();
    assert_eq!(machine.next_index(), below, "other entries were applied than committed");
    driver.view.update(|view| (view.committed, view.applied) = (applied, applied));
    while let Some(proposal) = driver.undecided.pop_front_if(|proposal| Some(proposal.id) <= applied) {
        // Another leader may have replaced the entry of an earlier term.
        assert_eq!(Some(proposal.id.term), applied.map(|id| id.term), "a proposal of an earlier term is undecided");
        proposal.commit();
    }
    if driver.undecided.is_empty() {
        driver.undecided.shrink_to(KEPT);
    }
    Ok(below == end)
}
