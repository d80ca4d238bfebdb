//! The parts of the backlog that may hold messages of a tenant without a slot.
//!
//! The runs of all tenants share one array, in which those of each tenant are a linked list. The array fills in the order of
//! the log and is read in about that order. An allocation for each tenant would miss the CPU's cache for every message.

use highwater_types::{Offset, OffsetRange};

use crate::queue::KeyHash;
use crate::queue::lease_table::chunked::ChunkedVec;
use crate::queue::tenant_runs::Run;

/// Messages of a tenant that are closer than this share a run.
const GAP_MIN: u64 = 256;

type NodeIndex = u32;

/// The runs of one tenant, in the order of the log. The other fields mean nothing while `first` is `None`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Runs {
    /// A copy of the run at `head`.
    first: Option<Run>,
    head: NodeIndex,
    tail: NodeIndex,
    /// The node before `tail`, if their runs are close to each other.
    close_to_tail: Option<NodeIndex>,
    /// The end of the run at `tail`.
    end: Offset,
}

impl Runs {
    pub(super) const fn first(&self) -> Option<Run> {
        self.first
    }

    /// Returns where a scan has to begin, unless the first message is known.
    pub(super) fn start_of_scan(&self) -> Option<Offset> {
        let Run::Range(range) = self.first? else { return None };
        Some(range.start)
    }
}

/// A [`Run`] with a link, which means nothing in the last node of a list. A pair of the two would take a third more memory.
#[derive(Clone, Copy, Debug)]
enum Node {
    Range { range: OffsetRange, next: NodeIndex },
    Known { offset: Offset, key: Option<KeyHash>, next: NodeIndex },
}

const _: () = assert!(size_of::<Node>() == size_of::<Run>());

impl Node {
    const fn new(run: Run, next: NodeIndex) -> Self {
        match run {
            Run::Range(range) => Self::Range { range, next },
            Run::Known { offset, key } => Self::Known { offset, key, next },
        }
    }

    const fn run(self) -> Run {
        match self {
            Self::Range { range, .. } => Run::Range(range),
            Self::Known { offset, key, .. } => Run::Known { offset, key },
        }
    }

    const fn next(self) -> NodeIndex {
        let (Self::Range { next, .. } | Self::Known { next, .. }) = self;
        next
    }

    const fn link_to(&mut self, index: NodeIndex) {
        let (Self::Range { next, .. } | Self::Known { next, .. }) = self;
        *next = index;
    }
}

/// The array with the runs of all tenants.
#[derive(Debug, Default)]
pub(super) struct RunStore {
    nodes: ChunkedVec<Node>,
    /// The unused nodes are a list too. These are its length and its head.
    unused: usize,
    first_unused: NodeIndex,
}

impl RunStore {
    /// Returns the number of runs.
    pub(super) fn len(&self) -> usize {
        self.nodes.len() - self.unused
    }

    /// Returns the number of further runs for which it has memory.
    pub(super) const fn unused(&self) -> usize {
        self.unused
    }

    /// Adds a run behind all others of a tenant.
    pub(super) fn add(&mut self, runs: &mut Runs, run: Run) {
        if runs.first.is_none() || run.range().start.records_since(runs.end) >= GAP_MIN {
            runs.close_to_tail = None;
            return self.push(runs, run);
        }
        // Two known messages may be close by chance, and joining them would cost a scan.
        let are_known = matches!((self.run(runs.tail), run), (Some(Run::Known { .. }), Run::Known { .. }));
        if are_known && runs.close_to_tail.is_none() {
            runs.close_to_tail = Some(runs.tail);
            return self.push(runs, run);
        }
        if let Some(earlier) = runs.close_to_tail.take() {
            self.release(runs.tail);
            runs.tail = earlier;
        }
        runs.end = runs.end.max(run.range().end);
        if let Some(tail) = self.nodes.get_mut(runs.tail as usize) {
            *tail = Node::new(Run::Range(OffsetRange::new(tail.run().range().start, runs.end)), 0);
        }
        runs.first = self.run(runs.head);
    }

    /// Removes all of a tenant that lies before an offset.
    pub(super) fn remove_before(&mut self, runs: &mut Runs, end: Offset) {
        while let Some(first) = runs.first
            && let Some(head) = self.nodes.get_mut(runs.head as usize)
        {
            if let Some(rest) = first.from(end) {
                if rest != first {
                    *head = Node::new(rest, head.next());
                    runs.first = Some(rest);
                }
                return;
            }
            let next = head.next();
            self.release(runs.head);
            runs.close_to_tail.take_if(|earlier| *earlier == runs.head);
            let has_more = runs.head != runs.tail;
            runs.head = next;
            runs.first = if has_more { self.run(runs.head) } else { None };
        }
    }

    /// Returns the second run of a tenant.
    pub(super) fn second(&self, runs: &Runs) -> Option<Run> {
        self.iter(*runs).nth(1)
    }

    /// Frees the unused memory. `all` has to be the runs of all tenants.
    pub(super) fn compact<'a>(&mut self, all: impl Iterator<Item = &'a mut Runs>) {
        let old = std::mem::take(self);
        for runs in all {
            for run in old.iter(std::mem::take(runs)) {
                self.add(runs, run);
            }
        }
    }

    fn iter(&self, runs: Runs) -> impl Iterator<Item = Run> {
        let mut next = runs.first.is_some().then_some(runs.head);
        std::iter::from_fn(move || {
            let index = next?;
            let node = self.nodes.get(index as usize)?;
            next = if index == runs.tail { None } else { Some(node.next()) };
            Some(node.run())
        })
    }

    fn run(&self, index: NodeIndex) -> Option<Run> {
        self.nodes.get(index as usize).map(|node| node.run())
    }

    fn push(&mut self, runs: &mut Runs, run: Run) {
        let index = self.insert(Node::new(run, 0));
        if runs.first.is_none() {
            runs.first = Some(run);
            runs.head = index;
        } else if let Some(tail) = self.nodes.get_mut(runs.tail as usize) {
            tail.link_to(index);
        }
        runs.tail = index;
        runs.end = run.range().end;
    }

    fn insert(&mut self, node: Node) -> NodeIndex {
        if self.unused > 0
            && let Some(unused) = self.nodes.get_mut(self.first_unused as usize)
        {
            let next = std::mem::replace(unused, node).next();
            self.unused -= 1;
            return std::mem::replace(&mut self.first_unused, next);
        }
        self.nodes.push(node);
        NodeIndex::try_from(self.nodes.len() - 1).unwrap_or(NodeIndex::MAX)
    }

    fn release(&mut self, index: NodeIndex) {
        if let Some(node) = self.nodes.get_mut(index as usize) {
            node.link_to(self.first_unused);
            self.first_unused = index;
            self.unused += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(number: u64) -> Offset {
        Offset::new(number).unwrap()
    }

    fn known(number: u64) -> Run {
        Run::Known { offset: at(number), key: None }
    }

    fn range(start: u64, end: u64) -> Run {
        Run::Range(OffsetRange::new(at(start), at(end)))
    }

    #[test]
    fn close_runs_are_joined_except_for_two_known_messages() {
        let mut store = RunStore::default();
        let mut runs = Runs::default();
        for number in [0, 10, 1_000, 1_200, 1_400, 1_600, 3_000] {
            store.add(&mut runs, known(number));
        }
        assert_eq!(store.iter(runs).collect::<Vec<_>>(), [known(0), known(10), range(1_000, 1_601), known(3_000)]);
        store.remove_before(&mut runs, at(1_100));
        assert_eq!(store.iter(runs).collect::<Vec<_>>(), [range(1_100, 1_601), known(3_000)]);
    }

    /// Does what [`RunStore::add`] does, to a plain list.
    fn add_to_model(model: &mut Vec<Run>, mut run: Run) {
        let is_close = |earlier: Run, later: Run| later.range().start.records_since(earlier.range().end) < GAP_MIN;
        let is_pair = match (&model[..], run) {
            ([.., earlier, last], _) if is_close(*earlier, *last) => false,
            ([.., Run::Known { .. }], Run::Known { .. }) => true,
            _ => false,
        };
        while !is_pair && let Some(last) = model.pop_if(|last| is_close(*last, run)) {
            run = Run::Range(OffsetRange::new(last.range().start, run.range().end));
        }
        model.push(run);
    }

    proptest! {
        #[test]
        fn it_agrees_with_a_list_for_each_tenant(
            changes in prop::collection::vec((0..3_usize, 0..5_u8, 0..300_u64), 0..200),
        ) {
            let mut store = RunStore::default();
            let mut all = [Runs::default(); 3];
            let mut models: [Vec<Run>; 3] = Default::default();
            let mut end = 0_u64;
            for (tenant, kind, distance) in changes {
                if kind == 0 {
                    let start = at(end.saturating_sub(5 * distance));
                    store.remove_before(&mut all[tenant], start);
                    if distance % 4 == 0 {
                        store.compact(all.iter_mut());
                        prop_assert_eq!(store.unused(), 0);
                    }
                    models[tenant] = models[tenant].iter().filter_map(|run| run.from(start)).collect();
                } else {
                    let run = if kind == 1 { range(end + distance, end + distance + 50) } else { known(end + distance) };
                    end = run.range().end.get();
                    store.add(&mut all[tenant], run);
                    add_to_model(&mut models[tenant], run);
                }
                for (runs, model) in all.iter().zip(&models) {
                    prop_assert_eq!(&store.iter(*runs).collect::<Vec<_>>(), model);
                    prop_assert_eq!(runs.first(), model.first().copied());
                }
                prop_assert_eq!(store.len(), models.iter().map(Vec::len).sum::<usize>());
            }
        }
    }
}
