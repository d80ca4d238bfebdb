//! The problems that the subjects add to the health of the cluster.

use highwater_proto::v1;

/// Returns a warning that follows from no other problem.
pub fn warning(text: String, advice: impl Into<String>) -> v1::Problem {
    v1::Problem { severity: v1::Severity::Warning.into(), text, advice: advice.into(), caused_by: String::new() }
}
