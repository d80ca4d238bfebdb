//! Collects problems, and ties those of partitions to the problem of the node from which they follow.

use highwater_types::NodeId;

use super::{Checks, LISTED_MAX, Problem, Severity};

impl Checks<'_> {
    pub(super) fn note(&mut self, severity: Severity, kind: &'static str, text: String, advice: &'static str) {
        self.add(Problem { severity, kind, text, advice, caused_by: None });
    }

    /// Notes why a node cannot serve its replicas. The first reason explains their problems.
    pub(super) fn note_cause(
        &mut self,
        node: NodeId,
        severity: Severity,
        kind: &'static str,
        text: String,
        advice: &'static str,
    ) {
        self.causes.entry(node).or_insert_with(|| text.clone());
        self.note(severity, kind, text, advice);
    }

    /// Returns the problem of the first of these nodes that cannot serve its replicas.
    pub(super) fn cause_among<'n>(&self, nodes: impl IntoIterator<Item = &'n NodeId>) -> Option<String> {
        nodes.into_iter().find_map(|node| self.causes.get(node)).cloned()
    }

    pub(super) fn add(&mut self, problem: Problem) {
        if self.problems.iter().filter(|listed| listed.kind == problem.kind).count() < LISTED_MAX {
            return self.problems.push(problem);
        }
        let Problem { severity, kind, advice, caused_by, .. } = problem;
        self.unlisted.entry((severity, kind, caused_by)).or_insert((0, advice)).0 += 1;
    }

    pub(super) fn finish(mut self) -> Vec<Problem> {
        for ((severity, kind, caused_by), (count, advice)) in self.unlisted {
            let text = format!("and {count} more of type {kind}");
            self.problems.push(Problem { severity, kind, text, advice, caused_by });
        }
        self.problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        self.problems
    }
}
