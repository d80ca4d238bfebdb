//! The pattern of a stored policy, and the bounds on new ones.

use fancy_regex::{Regex, RegexBuilder};

use super::{Policies, Policy};
use crate::pattern::{self, Effort, Matching, Pattern};
use crate::refusal::Refusal;
use crate::topology::limits::{PATTERNS_BYTES_MAX, VHOST_PATTERNS_BYTES_MAX};
use crate::topology::{Topology, failed};

/// The bounds of the releases that matched by backtracking. A name that takes more steps does not match.
const BACKTRACK_STEPS_MAX: usize = 100_000;
const COMPILED_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub(super) enum Stored {
    Linear(Pattern),
    /// A pattern that only an earlier release accepts, such as one with a back reference.
    Earlier(Box<Regex>),
}

impl Stored {
    /// A pattern that only a later release can read matches nothing.
    pub(super) fn new(text: &str) -> Self {
        match Pattern::compile(text, Matching::AnyPart) {
            Ok(pattern) => Self::Linear(pattern),
            Err(_) => Self::earlier(text).unwrap_or_else(|| Self::Linear(Pattern::default())),
        }
    }

    #[allow(clippy::disallowed_methods, reason = "the policies of earlier releases keep their meaning")]
    fn earlier(text: &str) -> Option<Self> {
        let mut builder = RegexBuilder::new(text);
        let built = builder.backtrack_limit(BACKTRACK_STEPS_MAX).delegate_size_limit(COMPILED_BYTES_MAX).build();
        Some(Self::Earlier(Box::new(built.ok()?)))
    }

    pub(super) fn is_match(&self, name: &str) -> bool {
        match self {
            Self::Linear(pattern) => pattern.is_match(name),
            Self::Earlier(pattern) => pattern.is_match(name).unwrap_or(false),
        }
    }

    const fn bytes(&self) -> usize {
        match self {
            Self::Linear(pattern) => pattern.bytes(),
            Self::Earlier(_) => pattern::BYTES_MAX,
        }
    }
}

impl Policy {
    /// Returns whether the pattern is valid, and would match nothing on a node below feature level 22.
    pub fn has_newer_pattern(&self) -> bool {
        Pattern::compile(&self.pattern, Matching::AnyPart).is_ok() && Stored::earlier(&self.pattern).is_none()
    }
}

impl Policies {
    fn pattern_bytes(&self) -> usize {
        self.0.values().map(|it| it.pattern.bytes()).sum()
    }
}

impl Topology {
    /// Checks the pattern of a policy, unless the policy has it already.
    pub(super) fn check_pattern(&self, vhost: &str, policy: &Policy) -> Result<(), Refusal> {
        let policies = &self.vhost(vhost)?.policies;
        let current = policies.0.get(&(policy.is_operator, policy.name.clone()));
        if current.is_some_and(|it| it.policy.pattern == policy.pattern) {
            return Ok(());
        }
        let invalid = |error| policy.invalid(&format!("the pattern cannot be used: {error}"));
        let pattern = Pattern::compile(&policy.pattern, Matching::AnyPart).map_err(invalid)?;
        let growth = pattern.bytes().saturating_sub(current.map_or(0, |it| it.pattern.bytes()));
        let of_all = self.vhosts.values().map(|it| it.policies.pattern_bytes()).sum();
        for (holder, used, max) in [
            ("this vhost", policies.pattern_bytes(), VHOST_PATTERNS_BYTES_MAX),
            ("the cluster", of_all, PATTERNS_BYTES_MAX),
        ] {
            if growth > 0 && used + growth > max {
                return Err(failed(format!(
                    "with policy '{}', the patterns of {holder} would take more than {max} bytes; delete or simplify some",
                    policy.name
                )));
            }
        }
        // Every node makes these comparisons while it applies the change.
        let mut effort = Effort::default();
        for name in self.queues_in(vhost).map(|it| &it.name).chain(self.exchanges(vhost).map(|it| &it.name)) {
            pattern.is_match_within(name, &mut effort).map_err(invalid)?;
        }
        Ok(())
    }
}
