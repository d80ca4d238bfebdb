//! The processes of the running commands, and how they are ended.
//!
//! Invariants: each command has its own process group, so that Ctrl-C reaches only the worker. A signal goes to that
//! group and to those of the command's descendants, because programs such as `timeout` start their own.
#![allow(clippy::disallowed_methods, reason = "the files in /proc are not on a disk")]

use std::collections::HashSet;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::process::{Pid, Signal, getpgid, getpgrp, kill_process_group};
use tokio::process::{Child, Command};

/// The commands of one worker.
#[derive(Debug, Default)]
pub(super) struct Processes(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    groups: HashSet<Pid>,
    is_ending: bool,
}

impl Processes {
    /// Starts a command; `None` if the commands are being ended.
    pub(super) fn start(&self, command: &mut Command) -> io::Result<Option<(Child, ProcessGroup<'_>)>> {
        let mut state = self.lock();
        if state.is_ending {
            return Ok(None);
        }
        let child = command.process_group(0).spawn()?;
        let id = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        state.groups.extend(id);
        Ok(Some((child, ProcessGroup { id, all: self })))
    }

    /// Sends a signal to all commands, and starts no more of them.
    pub(super) fn end(&self, signal: Signal) {
        let mut state = self.lock();
        state.is_ending = true;
        state.groups.iter().for_each(|group| send(*group, signal));
    }

    /// Returns whether the commands are being ended.
    pub(super) fn are_ending(&self) -> bool {
        self.lock().is_ending
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The processes of one run; killed when the run is cancelled.
#[derive(Debug)]
pub(super) struct ProcessGroup<'a> {
    id: Option<Pid>,
    all: &'a Processes,
}

impl ProcessGroup<'_> {
    /// Keeps the remaining processes alive, because the command has come to its own end.
    pub(super) fn disarm(mut self) {
        if let Some(id) = self.id.take() {
            self.all.lock().groups.remove(&id);
        }
    }
}

impl Drop for ProcessGroup<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            // The worker may exit as soon as the group is off the list.
            send(id, Signal::KILL);
            self.all.lock().groups.remove(&id);
        }
    }
}

fn send(group: Pid, signal: Signal) {
    let (mut groups, mut parents) = (HashSet::from([group]), vec![group]);
    while let Some(parent) = parents.pop() {
        let children = children(parent);
        groups.extend(children.iter().filter_map(|child| getpgid(Some(*child)).ok()));
        parents.extend(children);
    }
    groups.remove(&getpgrp());
    for group in groups {
        // The processes may have ended already.
        let _ = kill_process_group(group, signal);
    }
}

fn children(parent: Pid) -> Vec<Pid> {
    let threads = std::fs::read_dir(format!("/proc/{}/task", parent.as_raw_nonzero())).into_iter().flatten().flatten();
    let lists: String =
        threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("children")).ok()).collect();
    lists.split_whitespace().filter_map(|id| Pid::from_raw(id.parse().ok()?)).collect()
}
