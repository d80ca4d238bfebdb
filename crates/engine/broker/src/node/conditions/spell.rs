//! One condition over time: when it counts as begun, and when as ended.
//!
//! Invariant: a beginning is followed by an end before the next beginning, so the log has two lines for each spell.

use std::time::Duration;

use tokio::time::Instant;

/// A condition that has not been met for this long has ended. One that comes back sooner is the same.
const CALM: Duration = Duration::from_secs(10);

/// A condition that may be met by several things at once.
#[derive(Debug)]
pub(super) struct Spell {
    /// The time for which the condition has to be met before it counts.
    patience: Duration,
    /// The first and the last time that it was met.
    met: Option<(Instant, Instant)>,
    has_begun: bool,
    /// The largest number of things that met it at once.
    most: usize,
}

/// A change that is worth a line in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    Begins,
    Ends { lasted: Duration, most: usize },
}

impl Spell {
    pub(super) const fn new(patience: Duration) -> Self {
        Self { patience, met: None, has_begun: false, most: 0 }
    }

    /// Notes how many things meet the condition now.
    pub(super) fn observe(&mut self, now: Instant, count: usize) -> Option<Turn> {
        if count > 0 {
            let since = self.met.map_or(now, |(since, _)| since);
            self.met = Some((since, now));
            self.most = self.most.max(count);
            let begins = !self.has_begun && now.saturating_duration_since(since) >= self.patience;
            self.has_begun |= begins;
            return begins.then_some(Turn::Begins);
        }
        let (since, last) = self.met?;
        if self.has_begun && now.saturating_duration_since(last) < CALM {
            return None;
        }
        let lasted = last.saturating_duration_since(since);
        let ended = std::mem::replace(self, Self::new(self.patience));
        ended.has_begun.then_some(Turn::Ends { lasted, most: ended.most })
    }

    /// Returns whether the condition is met, or was a moment ago.
    pub(super) const fn is_met(&self) -> bool {
        self.met.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes one count a second, and returns the turns with their seconds.
    fn turns(spell: &mut Spell, counts: impl IntoIterator<Item = usize>) -> Vec<(usize, Turn)> {
        let start = crate::clock::Clock::system().instant();
        let at = |second: usize| start + Duration::from_secs(second as u64);
        counts
            .into_iter()
            .enumerate()
            .filter_map(|(second, count)| spell.observe(at(second), count).map(|turn| (second, turn)))
            .collect()
    }

    #[test]
    fn a_condition_has_one_beginning_and_one_end() {
        let mut spell = Spell::new(Duration::from_secs(3));
        // Met for two seconds, which is less than its patience; then for long, with a short break.
        let counts = [vec![1, 1, 0], vec![40; 5], vec![0, 0], vec![7; 3], vec![0; 12]].concat();
        let ends = Turn::Ends { lasted: Duration::from_secs(9), most: 40 };
        assert_eq!(turns(&mut spell, counts), [(6, Turn::Begins), (22, ends)]);
        assert!(!spell.is_met());
    }

    #[test]
    fn without_patience_it_begins_at_once() {
        let mut spell = Spell::new(Duration::ZERO);
        assert_eq!(turns(&mut spell, [0, 1, 1]), [(1, Turn::Begins)]);
        assert!(spell.is_met());
    }
}
