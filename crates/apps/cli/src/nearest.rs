//! Finds the name that a misspelt one was meant to be.
//!
//! Invariant: a suggestion differs from the typed name in few letters, or continues it. A wrong suggestion is worse than
//! none, because it sends the user elsewhere.

/// The shortest text that counts as the beginning of a name.
const BEGINNING_CHARS_MIN: usize = 3;

/// Returns the known name that was probably meant.
pub(crate) fn nearest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = typed.to_lowercase();
    let distances = known.into_iter().filter_map(|name| Some((distance(&typed, &name.to_lowercase())?, name)));
    distances.min_by_key(|(distance, _)| *distance).map(|(_, name)| name)
}

/// Returns how different two names are; `None` if nobody would mistake one for the other.
fn distance(typed: &str, name: &str) -> Option<usize> {
    let (length, whole) = (typed.chars().count(), name.chars().count());
    let edits = strsim::damerau_levenshtein(typed, name);
    // One letter in three: a typo in `list`, two in `describe`, and none in `t1`, which is not a misspelt `t2`.
    if edits <= length.min(whole) / 3 {
        return Some(edits);
    }
    (length >= BEGINNING_CHARS_MIN && name.starts_with(typed)).then_some(whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_name_finds_the_one_that_was_meant() {
        let verbs =
            ["create", "list", "describe", "alter", "delete", "topic", "cluster", "restore", "server", "consume"];
        for (typed, meant) in [
            ("lst", Some("list")),
            ("lsit", Some("list")),
            ("topc", Some("topic")),
            ("tpoic", Some("topic")),
            ("desc", Some("describe")),
            ("Delet", Some("delete")),
            ("consum", Some("consume")),
            // These are the suggestions of a comparison by common letters.
            ("user", None),
            ("get", None),
            ("frobnicate", None),
            ("", None),
            ("x", None),
        ] {
            assert_eq!(nearest(typed, verbs), meant, "{typed}");
        }
        assert_eq!(nearest("create", ["restore"]), None);
        assert_eq!(nearest("list", ["cluster"]), None);
    }

    #[test]
    fn the_nearest_of_several_wins() {
        assert_eq!(nearest("ordres", ["borders", "orders", "orders-archive"]), Some("orders"));
        assert_eq!(nearest("payments", ["payments-eu", "payment"]), Some("payment"));
        assert_eq!(nearest("t2", ["t1", "t3"]), None);
    }
}
