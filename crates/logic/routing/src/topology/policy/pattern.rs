//! The pattern of a stored policy, and the bounds on its memory and on comparing it with names.
//!
//! Invariant: the accounts of a virtual host have the steps of all its names with all its policies, so the bound holds in
//! whichever order they are declared.

use fancy_regex::{Regex, RegexBuilder};

use super::{Policies, Policy};
use crate::pattern::{self, Matching, Pattern, PatternError};
use crate::refusal::Refusal;
use crate::topology::limits::{
    NAME_STEPS_MAX, PATTERNS_BYTES_MAX, USER_STEPS_MAX, VHOST_PATTERNS_BYTES_MAX, VHOST_STEPS_MAX,
};
use crate::topology::usage::Usage;
use crate::topology::{Creator, Topology, failed};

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

    pub(super) fn steps_for(&self, name: &str) -> usize {
        match self {
            Self::Linear(pattern) => pattern.steps_for(name),
            // The library does not report its steps, so this assumes one pass from each position.
            Self::Earlier(_) => name.len().pow(2),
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
    /// Returns what it takes to compare a name with all of them.
    pub(in crate::topology) fn usage_of(&self, name: &str) -> Usage {
        Usage::of_steps(self.0.values().map(|it| it.steps_for(name)).sum())
    }

    fn pattern_bytes(&self) -> usize {
        self.0.values().map(|it| it.pattern.bytes()).sum()
    }
}

impl Topology {
    /// Checks the pattern of a policy, unless the policy has it already.
    pub(super) fn check_pattern(&self, vhost: &str, policy: &Policy) -> Result<(), Refusal> {
        let contents = self.vhost(vhost)?;
        let policies = &contents.policies;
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
        let before = contents.accounts.of(None).steps();
        let freed: usize = current.map_or(0, |it| contents.names().map(|(name, _)| it.steps_for(name)).sum());
        let mut after = before.saturating_sub(freed);
        for (name, _) in contents.names() {
            let steps = pattern.steps_for(name);
            after += steps;
            // A policy leaves room for new names, and can always be made cheaper.
            if steps > NAME_STEPS_MAX || after > before.max(USER_STEPS_MAX) {
                return Err(invalid(PatternError::TooSlow));
            }
        }
        Ok(())
    }

    /// Checks that the policies can be compared with the name of one more queue or exchange.
    pub(in crate::topology) fn check_steps(&self, vhost: &str, name: &str, creator: &Creator) -> Result<(), Refusal> {
        let contents = self.vhost(vhost)?;
        let own = creator.0.as_deref().map_or(0, |user| contents.accounts.of(Some(user)).steps());
        let bounds = [
            ("this name", 0, NAME_STEPS_MAX),
            ("the names of this user", own, USER_STEPS_MAX),
            ("all names", contents.accounts.of(None).steps(), VHOST_STEPS_MAX),
        ];
        let mut steps = 0;
        for policy in contents.policies.0.values() {
            steps += policy.steps_for(name);
            if let Some((names, _, max)) = bounds.iter().find(|(_, used, max)| used + steps > *max) {
                return Err(failed(format!(
                    "comparing {names} with the policies of vhost '{vhost}' would take more than {max} steps; simplify \
                     their patterns, or use fewer or shorter names, before declaring '{name}'"
                )));
            }
        }
        Ok(())
    }
}
