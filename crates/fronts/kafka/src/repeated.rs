//! Finds items that a request names more than once. A change of such an item is refused, and a description is given once.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use super::error::{KafkaCode, Refusal};

/// Removes the items whose name occurs more than once, and returns these names in order.
pub(super) fn take_repeated<T, K: Eq + Hash + Clone>(items: &mut Vec<T>, name: impl Fn(&T) -> K) -> Vec<K> {
    let mut times: HashMap<K, usize> = HashMap::with_capacity(items.len());
    for item in &*items {
        *times.entry(name(item)).or_default() += 1;
    }
    if times.len() == items.len() {
        return Vec::new();
    }
    let mut repeated = Vec::new();
    items.retain(|item| {
        let name = name(item);
        match times.get_mut(&name) {
            Some(1) => return true,
            // Already returned for the first item.
            Some(0) | None => {}
            Some(more) => {
                *more = 0;
                repeated.push(name);
            }
        }
        false
    });
    repeated
}

/// Keeps the first of equal items. Otherwise a few bytes could ask for a large description thousands of times.
pub(super) fn distinct<T: Eq + Hash + Clone>(mut items: Vec<T>) -> Vec<T> {
    let mut seen = HashSet::new();
    items.retain(|item| seen.insert(item.clone()));
    items
}

/// Returns the refusal for such an item.
pub(super) fn named_again<T>() -> Result<T, Refusal> {
    Err(Refusal::new(KafkaCode::INVALID_REQUEST, "the request lists it more than once"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_items_are_removed_with_the_first_of_them() {
        let mut items = vec![("b", 1), ("a", 2), ("b", 3), ("c", 4), ("a", 5), ("b", 6)];
        assert_eq!(take_repeated(&mut items, |(name, _)| *name), ["b", "a"]);
        assert_eq!(items, [("c", 4)]);
        assert!(take_repeated(&mut items, |(name, _)| *name).is_empty());
        assert_eq!(items, [("c", 4)]);
    }
}
