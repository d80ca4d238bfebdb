//! The bindings of one exchange by the words of their keys, so that routing visits only those that can match.
//!
//! Invariant: a pattern is never tried by backtracking. All nodes that the words so far lead to advance together, so each
//! word of a routing key visits a node at most once.

use std::sync::Arc;

use rpds::{HashTrieMapSync, RedBlackTreeSetSync};

use super::effort::{Effort, LOOKUP_STEPS};
use super::{Binding, ExchangeKind};

pub(super) type Bindings = RedBlackTreeSetSync<Arc<Binding>>;

const ONE_WORD: &str = "*";
const ANY_WORDS: &str = "#";

/// A node of the trie. Only the root may be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Trie {
    children: HashTrieMapSync<String, Trie>,
    /// The bindings whose path ends here.
    bindings: Bindings,
    /// Whether `#` leads here, so that further words do, too.
    repeats: bool,
}

/// Returns the path to the bindings with a key.
pub(super) fn path(kind: ExchangeKind, key: &str) -> Vec<&str> {
    match kind {
        ExchangeKind::Direct => vec![key],
        ExchangeKind::Topic => {
            let mut path: Vec<_> = words(key).collect();
            path.dedup_by(|word, before| *word == ANY_WORDS && *before == ANY_WORDS);
            path
        }
        _ => Vec::new(),
    }
}

/// An empty key has no word, although the words of other keys may be empty.
fn words(key: &str) -> impl Iterator<Item = &str> {
    key.split('.').skip(usize::from(key.is_empty()))
}

impl Trie {
    /// Changes the bindings at the end of a path.
    pub(super) fn change(&mut self, path: &[&str], change: &dyn Fn(&mut Bindings)) {
        let Some((&word, rest)) = path.split_first() else { return change(&mut self.bindings) };
        let new = || Self { repeats: word == ANY_WORDS, ..Self::default() };
        let mut child = self.children.get(word).cloned().unwrap_or_else(new);
        child.change(rest, change);
        if child.children.is_empty() && child.bindings.is_empty() {
            self.children.remove_mut(word);
        } else {
            self.children.insert_mut(word.to_owned(), child);
        }
    }

    /// Returns the node of a direct exchange's bindings with this key.
    pub(super) fn exact(&self, key: &str) -> Option<&Self> {
        self.children.get(key)
    }

    /// Returns the nodes of a topic exchange whose patterns match a key; `None` if that takes too much effort.
    pub(super) fn matching(&self, key: &str, effort: &mut Effort) -> Option<Vec<&Self>> {
        let (mut reached, mut next): (Vec<_>, _) = (self.entered().collect(), Vec::new());
        for word in words(key) {
            effort.spend(10 + reached.len() * 2 * LOOKUP_STEPS)?;
            for node in reached.drain(..) {
                let children = [word, ONE_WORD].into_iter().filter_map(|word| node.children.get(word));
                next.extend(children.flat_map(Self::entered).chain(node.repeats.then_some(node)));
            }
            Self::dedup(&mut next);
            std::mem::swap(&mut reached, &mut next);
        }
        Some(reached)
    }

    /// Returns this node and its child for `#`, which also stands for no word.
    fn entered(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(self.children.get(ANY_WORDS))
    }

    /// Leaves each node once in the list.
    pub(super) fn dedup(nodes: &mut Vec<&Self>) {
        nodes.sort_unstable_by_key(|node| std::ptr::from_ref(*node));
        nodes.dedup_by_key(|node| std::ptr::from_ref(*node));
    }

    pub(super) const fn bindings(&self) -> &Bindings {
        &self.bindings
    }
}
