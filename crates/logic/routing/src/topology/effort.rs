//! Estimates the work of routing before it is done, so that a caller can do much of it on another thread.
//!
//! A step stands for about a nanosecond.

use super::vhost::Source;
use super::{Binding, ExchangeKind};
use crate::selector::steps_of;
use crate::table::Table;

/// The steps of looking up or hashing a name.
pub(super) const LOOKUP_STEPS: usize = 50;

/// The steps that routing has taken, and may take.
#[derive(Debug)]
pub struct Effort {
    steps: usize,
    steps_max: usize,
}

impl Effort {
    /// Allows what a thread that serves requests can spare.
    pub const fn brief() -> Self {
        Self { steps: 0, steps_max: 300_000 }
    }

    pub const fn unlimited() -> Self {
        Self { steps: 0, steps_max: usize::MAX }
    }

    pub const fn steps(&self) -> usize {
        self.steps
    }

    /// Returns `None` if these steps are too many.
    pub(super) fn spend(&mut self, steps: usize) -> Option<()> {
        self.steps = self.steps.saturating_add(steps);
        (self.steps <= self.steps_max).then_some(())
    }
}

impl Source {
    /// Returns what a binding adds to [`Source::searches`]: nothing unless the exchange has it.
    pub(super) fn searches_of(&self, binding: &Binding) -> usize {
        match self.exchange.kind {
            ExchangeKind::Headers if self.bindings.contains(binding) => binding.arguments.len(),
            ExchangeKind::JmsTopic => self.selectors.get(binding).map_or(0, |selector| selector.searches),
            _ => 0,
        }
    }

    /// Returns the steps of passing the exchange, apart from those in its trie.
    pub(super) fn steps(&self, headers: Option<&Table>) -> usize {
        let bytes = || headers.map_or(0, Table::size);
        match self.exchange.kind {
            ExchangeKind::Direct | ExchangeKind::Topic | ExchangeKind::Fanout => LOOKUP_STEPS,
            ExchangeKind::Headers | ExchangeKind::JmsTopic => steps_of(self.searches + 1, bytes()),
            ExchangeKind::ConsistentHash | ExchangeKind::ModulusHash => {
                (self.bindings.size() + 1) * LOOKUP_STEPS + bytes()
            }
            // Only the lookups of operators come here.
            ExchangeKind::Sns => usize::MAX,
        }
    }
}
