//! History of a node's starts, which reveals that a data directory is an older copy.
//!
//! Each start stores a mark with a random nonce, and increments the mark's beat from time to time while the node runs.
//! Other nodes receive a mark only after it is durable here. So every mark that they remember is in the history of the
//! node's newest directory. If other nodes remember a mark that a directory lacks, the directory was copied before that
//! mark was written.
//!
//! ```text
//!   this directory   1 ── 2 ── 3, beat 40       other nodes remember: 3, beat 57   an older copy, 17 beats behind
//!   a copy of it     1 ── 2 ── 3 ── 4'                                4            a copy that ran beside the original
//! ```
//!
//! Owns: the history, the newest known marks of the other nodes, and the file that holds both (`file`). Never: reads a
//! clock, draws a random number, or contacts other nodes.

mod file;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use highwater_types::NodeId;

pub(crate) use file::STARTS;
pub use file::{SavedStarts, StartFile, read};

/// Maximum number of its own starts that a directory stores.
pub const STARTS_MAX: usize = 1_024;

/// Maximum number of starts of one other node that are remembered until that node shows its history.
const UNCONFIRMED_MAX: usize = 8;

/// A start of a node and its progress. Of two marks of one node, the greater one is the newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StartMark {
    /// Number of the start, counted from 1.
    pub number: u64,
    /// Number of beats since the start.
    pub beat: u64,
    /// Random value drawn at the start, which distinguishes two starts with the same number.
    pub nonce: [u8; 16],
}

impl StartMark {
    fn is_of_same_start(self, other: Self) -> bool {
        (self.number, self.nonce) == (other.number, other.nonce)
    }
}

impl std::fmt::Display for StartMark {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "start {}, beat {}", self.number, self.beat)
    }
}

/// The starts of one directory, and the newest known starts of the other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Starts {
    /// Last mark of each start, oldest first.
    own: Vec<StartMark>,
    /// Sorted. There is one mark of a node that has shown its history since. Third nodes may report later starts: those
    /// are added, because they may be starts of an older copy, and only the node's history tells.
    others: BTreeMap<NodeId, Vec<StartMark>>,
}

impl Starts {
    /// Returns the history with a new start.
    pub fn with_start(mut self, nonce: [u8; 16]) -> Self {
        let number = self.newest().map_or(0, |newest| newest.number) + 1;
        self.own.push(StartMark { number, beat: 0, nonce });
        let surplus = self.own.len().saturating_sub(STARTS_MAX);
        self.own.drain(..surplus);
        self
    }

    /// Returns the history with one more beat of the last start.
    #[must_use]
    pub fn with_beat(mut self) -> Self {
        if let Some(newest) = self.own.last_mut() {
            newest.beat += 1;
        }
        self
    }

    /// Returns the last mark of the last start; `None` before the first start.
    pub fn newest(&self) -> Option<StartMark> {
        self.own.last().copied()
    }

    /// Returns the last marks of the last `count` starts, oldest first.
    pub fn last(&self, count: usize) -> impl Iterator<Item = StartMark> + '_ {
        self.own.iter().skip(self.own.len().saturating_sub(count)).copied()
    }

    /// Returns whether this directory's history contains `mark`, which another node received. Marks older than the
    /// stored history cannot be checked and count as contained.
    pub fn holds(&self, mark: StartMark) -> bool {
        holds(&self.own, mark)
    }

    /// Stores a mark of `node` that a third node reported, unless a later start is known.
    pub fn remember(&mut self, node: NodeId, mark: StartMark) {
        let known = self.others.entry(node).or_default();
        if let Some(same) = known.iter_mut().find(|same| same.is_of_same_start(mark)) {
            same.beat = same.beat.max(mark.beat);
            return;
        }
        if known.last().is_some_and(|newest| newest.number > mark.number) {
            return;
        }
        known.push(mark);
        known.sort_unstable();
        if known.len() > UNCONFIRMED_MAX {
            // The first one stays: `node` itself reported it.
            known.remove(1);
        }
    }

    /// Replaces the marks of `node` by its newest one. Call it once the history of `node` was seen to contain them.
    pub fn confirm(&mut self, node: NodeId, newest: StartMark) {
        let known = self.others.entry(node).or_default();
        // A later mark of the same start may have arrived before this one.
        known.retain(|mark| mark.is_of_same_start(newest) && mark.beat > newest.beat);
        if known.is_empty() {
            known.push(newest);
        }
    }

    /// Returns whether marks of all starts that `newer` remembers of other nodes are remembered here, too.
    fn remembers_starts_in(&self, newer: &Self) -> bool {
        newer.others().all(|(node, mark)| self.of(node).iter().any(|known| known.is_of_same_start(mark)))
    }

    /// Returns the remembered marks of another node.
    pub fn of(&self, node: NodeId) -> &[StartMark] {
        self.others.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Returns the remembered marks of all other nodes.
    pub fn others(&self) -> impl Iterator<Item = (NodeId, StartMark)> + '_ {
        self.others.iter().flat_map(|(node, marks)| marks.iter().map(|mark| (*node, *mark)))
    }

    /// Removes the marks of nodes for which `stays` returns false.
    pub fn retain(&mut self, stays: impl Fn(NodeId) -> bool) {
        self.others.retain(|node, _| stays(*node));
    }
}

/// Returns whether a history, or the last part of one, contains `mark`. `history` must be sorted.
pub fn holds(history: &[StartMark], mark: StartMark) -> bool {
    let Some(oldest) = history.first() else { return false };
    if mark.number < oldest.number {
        return true;
    }
    let found = history.iter().find(|start| start.number == mark.number);
    found.is_some_and(|start| start.nonce == mark.nonce && start.beat >= mark.beat)
}
