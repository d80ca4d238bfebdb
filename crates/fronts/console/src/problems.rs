//! The problems of the cluster, with one entry for each cause.

use highwater_proto::v1;
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use maud::{Markup, Render, html};

use super::page::Visit;
use super::widgets::{PAGE_ROWS, number, sentence};

/// A problem with those that follow from it, or that have the same remedy.
pub(super) struct Cause {
    first: v1::Problem,
    others: Vec<v1::Problem>,
}

/// Returns the problems of the cluster, the most severe first; `None` if the visitor may not see them.
pub(super) async fn causes(visit: &Visit) -> Result<Option<Vec<Cause>>> {
    if !visit.offers(Operation::Describe, ResourceKind::Cluster, CLUSTER_NAME) {
        return Ok(None);
    }
    let health = visit.client.cluster_health(v1::ClusterHealthRequest::default()).await?;
    Ok(Some(by_cause(&health.problems)))
}

fn by_cause(problems: &[v1::Problem]) -> Vec<Cause> {
    let is_named = |text: &str| !text.is_empty() && problems.iter().any(|problem| problem.text == text);
    let mut causes: Vec<Cause> = Vec::new();
    for problem in problems.iter().filter(|problem| !is_named(&problem.caused_by)) {
        let effects: Vec<_> = problems.iter().filter(|other| other.caused_by == problem.text).cloned().collect();
        let is_alike = |cause: &&mut Cause| {
            cause.first.advice == problem.advice && cause.first.severity == problem.severity && !cause.has_effects()
        };
        match causes.iter_mut().find(is_alike) {
            Some(cause) if effects.is_empty() => cause.others.push(problem.clone()),
            _ => causes.push(Cause { first: problem.clone(), others: effects }),
        }
    }
    causes
}

impl Cause {
    fn has_effects(&self) -> bool {
        self.others.first().is_some_and(|other| other.caused_by == self.first.text)
    }
}

fn is_critical(problem: &v1::Problem) -> bool {
    problem.severity() == v1::Severity::Critical
}

/// The advice has its commands between backticks.
fn advice(problem: &v1::Problem) -> Markup {
    html! {
        span.muted {
            @for (place, part) in sentence(&problem.advice).split('`').enumerate() {
                @if place % 2 == 0 { (part) } @else { code { (part) } }
            }
        }
    }
}

impl Render for Cause {
    fn render(&self) -> Markup {
        let Self { first, others } = self;
        html! {
            @if is_critical(first) { span.badge.bad { "Critical" } } @else { span.badge.warn { "Warning" } }
            div {
                (sentence(&first.text)) " " (advice(first))
                @if !others.is_empty() {
                    details {
                        summary {
                            @if !self.has_effects() { (number(others.len() as u64)) " more with the same remedy" }
                            @else if others.iter().any(is_critical) { "Its consequences, some of them critical" }
                            @else { "Its consequences" }
                        }
                        ul {
                            @for other in others.iter().take(PAGE_ROWS) {
                                li {
                                    (sentence(&other.text))
                                    @if is_critical(other) && other.advice != first.advice { " " (advice(other)) }
                                }
                            }
                            @if others.len() > PAGE_ROWS { li { code { "highwater cluster health" } " lists the others." } }
                        }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_one_entry_with_its_consequences_and_so_are_problems_with_one_remedy() {
        let problem = |(text, advice, caused_by): (&str, &str, &str)| v1::Problem {
            severity: v1::Severity::Warning.into(),
            text: text.to_owned(),
            advice: advice.to_owned(),
            caused_by: caused_by.to_owned(),
        };
        let problems = [
            ("a is behind", "wait", "node 2"),
            ("node 1", "restart", ""),
            ("node 2", "restart", ""),
            ("b is behind", "wait", "node 2"),
            ("c is behind", "wait", ""),
            ("d is behind", "wait", "a node that is not listed"),
        ];
        let texts = |cause: &Cause| {
            let others: Vec<&str> = cause.others.iter().map(|other| other.text.as_str()).collect();
            format!("{}: {}", cause.first.text, others.join(", "))
        };
        let causes: Vec<String> = by_cause(&problems.map(problem)).iter().map(texts).collect();
        assert_eq!(causes, ["node 1: ", "node 2: a is behind, b is behind", "c is behind: d is behind"]);
    }
}
