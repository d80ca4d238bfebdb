//! The output of `highwater cluster`. The names of the JSON keys are a contract.

use std::collections::BTreeSet;

use highwater_client::{Cluster, Node, NodeId, NodeState, Notice, Problem, Severity};
use highwater_notation::shown::printable;

use super::lagging;
use crate::output::{Page, Report, Table, Tone, row};
use crate::text::{ms, size, unless_empty};

row! {
    pub(super) struct Status(cluster: Cluster) {
        cluster: String = cluster.id,
        controller: Option<u64> = cluster.controller.map(NodeId::get),
        version: String = cluster.version,
        feature_level: Option<u32> = cluster.feature_level,
        autopilot: bool = cluster.has_autopilot,
        nodes: Vec<NodeRow> = cluster.nodes.into_iter().map(NodeRow::new).collect(),
    }
}

row! {
    struct NodeRow(node: Node) {
        node: u64 = node.id.get(),
        address: String = node.address,
        peer_address: String = node.peer_address,
        rack: String = node.rack,
        state: &'static str = match node.state {
            NodeState::Draining => "draining",
            NodeState::Decommissioning => "decommissioning",
            _ => "active",
        },
        fenced: bool = node.is_fenced,
        lost: bool = node.is_lost,
        leaders: Option<u32> = node.leaders,
        preferred_leaders: u32 = node.preferred_leaders,
        replicas: u32 = node.replicas,
        free_bytes: Option<u64> = node.data_free_bytes,
        heard_ms: Option<u64> = node.heard.map(ms),
        version: Option<String> = node.version,
        metadata_voter: Option<bool> = node.is_metadata_voter,
        feature_level: Option<u32> = node.feature_level,
    }
}

impl NodeRow {
    fn state(&self) -> String {
        match (self.fenced, self.state) {
            (false, state) => state.to_owned(),
            (true, "active") if self.lost => "lost".to_owned(),
            (true, "active") => "fenced".to_owned(),
            (true, state) => format!("{state}, fenced"),
        }
    }

    fn heard(&self) -> String {
        match self.heard_ms {
            None => "never".to_owned(),
            Some(ms) if ms < 2_000 => "now".to_owned(),
            Some(ms) => format!("{} s ago", ms / 1_000),
        }
    }
}

impl Status {
    /// Formats the feature level, and the nodes that keep it from rising.
    fn level(&self) -> String {
        let Some(level) = self.feature_level else { return "-".to_owned() };
        let next = self.nodes.iter().filter_map(|row| row.feature_level).max().filter(|newest| *newest > level);
        let Some(next) = next else { return level.to_string() };
        let behind = self.nodes.iter().filter(|row| row.feature_level.is_none_or(|known| known < next));
        let behind: Vec<_> = behind.map(|row| row.node.to_string()).collect();
        match behind.is_empty() {
            true => format!("{level}, rising to {next}"),
            false => format!("{level}; rises to {next} when these nodes run the newer version: {}", behind.join(", ")),
        }
    }
}

impl Report for Status {
    fn table(&self, page: Page) -> String {
        let mut table =
            Table::new(["NODE", "CLIENTS", "NODES", "RACK", "STATE", "HEARD", "LEADS", "REPLICAS", "FREE", "VERSION"]);
        let versions: BTreeSet<Option<&str>> = self.nodes.iter().map(|row| row.version.as_deref()).collect();
        if page.columns.is_some() && versions.len() == 1 {
            // The line above the table has it.
            table = table.hide(["VERSION"]);
        }
        for row in &self.nodes {
            let mark = if Some(row.node) == self.controller { "*" } else { "" };
            let (name, free) = (format!("{}{mark}", row.node), row.free_bytes.map(size));
            let (peers, rack) = (unless_empty(&row.peer_address), unless_empty(&row.rack));
            let version = row.version.as_deref().and_then(unless_empty);
            let (state, heard) = (row.state(), row.heard());
            table.row((name, &row.address, peers, rack, state, heard, row.leaders, row.replicas, free, version));
        }
        let controller = match self.controller {
            Some(node) => format!("node {node} (*)"),
            None => "none right now".to_owned(),
        };
        let mut head = Table::default();
        head.row(("cluster", &self.cluster));
        head.row(("controller", controller));
        head.row(("version", versions.into_iter().flatten().collect::<Vec<_>>()));
        head.row(("level", self.level()));
        head.row(("autopilot", if self.autopilot { "on" } else { "off" }));
        format!("{}\n{}", head.render(page), table.render(page))
    }
}

row! {
    pub(super) struct Health(problems: Vec<Problem>) {
        healthy: bool = problems.is_empty(),
        pub(super) problems: Vec<ProblemRow> = problems.into_iter().map(ProblemRow::new).collect(),
        #[serde(skip_serializing_if = "Vec::is_empty")]
        notices: Vec<ProblemRow> = Vec::new(),
    }
}

row! {
    pub(super) struct ProblemRow(problem: Problem) {
        pub(super) severity: &'static str = if problem.severity == Severity::Warning { "warning" } else { "critical" },
        pub(super) text: String = problem.text,
        pub(super) advice: String = problem.advice,
        #[serde(skip_serializing_if = "String::is_empty")]
        pub(super) caused_by: String = problem.caused_by,
    }
}

impl Health {
    pub(super) fn with_notices(self, notices: Vec<Notice>) -> Self {
        let row =
            |Notice { text, advice, .. }| ProblemRow { severity: "notice", text, advice, caused_by: String::new() };
        Self { notices: notices.into_iter().map(row).collect(), ..self }
    }
}

/// Returns the text and the advice of a problem, and those among all problems that follow from it.
fn lines_of(problem: &ProblemRow, all: &[ProblemRow]) -> Vec<String> {
    let mut lines = vec![problem.text.clone()];
    if !problem.advice.is_empty() {
        lines.push(problem.advice.clone());
    }
    let effects: Vec<_> = all.iter().filter(|other| other.caused_by == problem.text).collect();
    if !effects.is_empty() {
        lines.push("as a result:".to_owned());
    }
    for effect in effects {
        lines.push(format!("- {}", effect.text));
        // The remedy for the cause may not be enough, as when a majority is lost for good.
        let advice = format!("  {}", effect.advice);
        if effect.severity == "critical" && !lines.contains(&advice) {
            lines.push(advice);
        }
    }
    lines
}

impl Report for Health {
    fn table(&self, page: Page) -> String {
        let mut text = if self.healthy { format!("{}\n", page.paint(Tone::Good, "healthy")) } else { String::new() };
        let problems = lagging::summarize(&self.problems);
        let has_cause = |problem: &ProblemRow| problems.iter().any(|other| other.text == problem.caused_by);
        for problem in problems.iter().filter(|problem| !has_cause(problem)).chain(&self.notices) {
            let lines = lines_of(problem, &problems);
            let indented: String = lines.iter().map(|line| format!("          {}\n", printable(line))).collect();
            let wrapped = page.wrap(&indented);
            // The severity is in the space before the first line.
            let rest = wrapped.get(10..).unwrap_or_default();
            let tone = if problem.severity == "critical" { Tone::Bad } else { Tone::Warning };
            let gap = " ".repeat(10_usize.saturating_sub(problem.severity.len()));
            text.push_str(&format!("{}{gap}{rest}", page.paint(tone, problem.severity)));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_wrong_comes_with_what_to_do() {
        let problem = |(severity, text, advice, caused_by): (_, &str, &str, &str)| ProblemRow {
            severity,
            text: text.into(),
            advice: advice.into(),
            caused_by: caused_by.into(),
        };
        let problems = [
            ("critical", "node 2 is silent", "start it", ""),
            ("critical", "p has no leader", "recover it", "node 2 is silent"),
            ("warning", "a disk is low", "free it", ""),
            ("warning", "q is at risk", "wait", "node 2 is silent"),
        ];
        let health = Health { healthy: false, problems: problems.map(problem).into(), notices: Vec::new() };
        let lines = [
            "critical  node 2 is silent",
            "          start it",
            "          as a result:",
            "          - p has no leader",
            "            recover it",
            "          - q is at risk",
            "warning   a disk is low",
            "          free it\n",
        ];
        assert_eq!(health.table(Page::PLAIN), lines.join("\n"));
        assert_eq!(Health::new(Vec::new()).table(Page::PLAIN), "healthy\n");
        let json = serde_json::to_string(&Health::new(Vec::new())).unwrap();
        assert_eq!(json, r#"{"healthy":true,"problems":[]}"#);
    }

    #[test]
    fn the_table_of_nodes_has_a_line_a_node_and_marks_the_controller() {
        let row = NodeRow {
            node: 2,
            address: "a:7400".into(),
            peer_address: "a:7401".into(),
            rack: String::new(),
            state: "active",
            fenced: true,
            lost: false,
            leaders: None,
            preferred_leaders: 1,
            replicas: 3,
            free_bytes: Some(1 << 30),
            heard_ms: Some(65_000),
            version: None,
            metadata_voter: None,
            feature_level: Some(0),
        };
        let mut status = Status {
            cluster: "c".into(),
            controller: Some(2),
            version: "0.1.0".into(),
            feature_level: Some(0),
            autopilot: true,
            nodes: vec![row],
        };
        let line = status.table(Page::PLAIN).lines().last().unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(line, "2* a:7400 a:7401 - fenced 65 s ago - 3 1.0 GiB -");
        assert_eq!(status.level(), "0");
        status.nodes.push(NodeRow { node: 3, feature_level: Some(1), ..status.nodes[0].clone() });
        assert_eq!(status.level(), "0; rises to 1 when these nodes run the newer version: 2");
    }
}
