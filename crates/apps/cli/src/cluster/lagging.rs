//! Summarizes the partitions whose replicas are behind, for the text of `highwater cluster health`.
//!
//! A node that stops causes the same warning for each of its partitions, and these would bury the cause. The API reports
//! problems only as text, so a problem that is not recognized here is shown as it is.

use std::collections::BTreeSet;

use super::report::ProblemRow;

/// The parts of a problem such as "partition 0 of topic 'orders' has 2 of 3 replicas in sync; behind: \[3\]".
struct Lagging<'a> {
    topic: &'a str,
    /// The text after "has". It determines the severity and the advice.
    state: &'a str,
}

impl<'a> Lagging<'a> {
    fn parse(problem: &'a ProblemRow) -> Option<Self> {
        let (_partition, rest) = problem.text.strip_prefix("partition ")?.split_once(" of topic ")?;
        let (topic, state) = rest.split_once(" has ")?;
        state.contains("replicas in sync").then_some(Self { topic, state })
    }
}

/// Replaces the partitions that lack the same replicas by one entry, in the place of the first of them.
pub(super) fn summarize(problems: &[ProblemRow]) -> Vec<ProblemRow> {
    let lagging: Vec<Lagging<'_>> = problems.iter().filter_map(Lagging::parse).collect();
    let mut seen_states = BTreeSet::new();
    let mut entries = Vec::new();
    for problem in problems {
        let mut entry = problem.clone();
        if let Some(Lagging { state, .. }) = Lagging::parse(problem) {
            if !seen_states.insert(state) {
                continue;
            }
            let mut topics: Vec<&str> = lagging.iter().filter(|it| it.state == state).map(|it| it.topic).collect();
            let partitions = topics.len();
            if partitions > 1 {
                topics.dedup();
                entry.text = format!("{partitions} partitions of {} have {state}", topics.join(", "));
            }
        }
        entries.push(entry);
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_that_lack_the_same_replicas_are_one_entry() {
        let texts = [
            "partition 0 of topic 'mail' has no leader",
            "partition 0 of topic '__groups' has 2 of 3 replicas in sync; behind: [3]",
            "partition 1 of topic '__groups' has 2 of 3 replicas in sync; behind: [3]",
            "partition 0 of topic 'orders' has 2 of 3 replicas in sync; behind: [2]",
            "partition 1 of topic 'orders' has 2 of 3 replicas in sync; behind: [3]",
        ];
        let problems = texts.map(|text| ProblemRow {
            severity: "warning",
            text: text.into(),
            advice: String::new(),
            caused_by: String::new(),
        });
        let shown: Vec<String> = summarize(&problems).into_iter().map(|entry| entry.text).collect();
        let summary = "3 partitions of '__groups', 'orders' have 2 of 3 replicas in sync; behind: [3]";
        assert_eq!(shown, [texts[0], summary, texts[3]]);
    }
}
