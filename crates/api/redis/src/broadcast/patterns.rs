//! The patterns of this node by their fixed starts, so that a channel is compared only with those that begin like it. A user
//! needs the permission for that start, so its patterns cost nothing on the channels of others.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use highwater_api_core::matching::{Matching, steps_of};

use super::Matcher;

/// The fixed start of a pattern, and all of it.
pub(super) type Key = (Bytes, Bytes);
pub(super) type Patterns = BTreeMap<Key, Matcher>;

/// Returns the patterns that begin like a channel, and the first of each run of others between them.
pub(super) fn near<'a>(
    patterns: &'a Patterns,
    channel: &'a Bytes,
    from: Bound<Key>,
) -> impl Iterator<Item = (&'a Key, &'a Matcher)> {
    let mut rest = patterns.range((from, Bound::Unbounded));
    std::iter::from_fn(move || {
        let (key @ (fixed, _), matches) = rest.next()?;
        if fixed > channel {
            return None;
        }
        if !channel.starts_with(fixed) {
            // The start is lower in a byte that both have, so the next possible one includes that byte of the channel.
            let common = fixed.iter().zip(channel).take_while(|(one, other)| one == other).count();
            rest = patterns.range((channel.slice(..=common), Bytes::new())..);
        }
        Some((key, matches))
    })
}

/// Calls `found` with the patterns that match a channel; it returns the steps that it has taken. If a pause is due, returns
/// where to go on after it.
pub(super) fn search(
    patterns: &Patterns,
    channel: &Bytes,
    from: Bound<Key>,
    matching: &mut Matching<'_>,
    mut found: impl FnMut(&Bytes) -> usize,
) -> Option<Bound<Key>> {
    for (key @ (fixed, pattern), matches) in near(patterns, channel, from) {
        let mut steps = steps_of(pattern, channel);
        if channel.starts_with(fixed) && matches(pattern, channel) {
            steps += found(pattern);
        }
        if matching.count(steps) {
            return Some(Bound::Excluded(key.clone()));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use highwater_api_core::{Budgets, Sizes};

    #[test]
    fn a_channel_meets_each_pattern_that_begins_like_it_once_with_or_without_pauses() {
        let names = ["", "a", "aa", "aab", "ab", "aba", "abb", "abc", "b", "ba"].map(Bytes::from);
        let any: Matcher = |_, _| true;
        let patterns: Patterns = names.iter().map(|name| ((name.clone(), name.clone()), any)).collect();
        let budgets = Budgets::new(Sizes::default());
        for (channel, steps) in names.iter().flat_map(|name| [(name, 0), (name, 1 << 30)]) {
            let mut matching = Matching::new(&budgets, None);
            let mut met = Vec::new();
            let mut next = Some(Bound::Unbounded);
            while let Some(from) = next {
                next = search(&patterns, channel, from, &mut matching, |pattern| {
                    met.push(pattern.clone());
                    steps
                });
            }
            assert!(met.iter().eq(names.iter().filter(|name| channel.starts_with(name))), "{channel:?}: {met:?}");
        }
    }
}
