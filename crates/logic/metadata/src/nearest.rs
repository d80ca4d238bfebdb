//! Finds the name that a misspelt one was meant to be.

/// The minimum similarity of two names; equal names have 1.
const LIKE: f64 = 0.8;
/// No known name is longer, and the comparison takes the product of both lengths.
const TYPED_BYTES_MAX: usize = 256;

/// Returns the known name that is most similar to the typed one, if any is similar enough.
pub fn nearest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if typed.len() > TYPED_BYTES_MAX {
        return None;
    }
    let typed = typed.to_ascii_lowercase();
    let likeness = known.into_iter().map(|name| (strsim::jaro_winkler(&typed, name), name));
    likeness.filter(|(like, _)| *like >= LIKE).max_by(|(a, _), (b, _)| a.total_cmp(b)).map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_name_finds_the_one_that_was_meant() {
        let known = ["retention.ms", "retention.bytes", "segment.ms", "max.message.bytes"];
        for (typed, meant) in [
            ("retention", Some("retention.ms")),
            ("retention.mss", Some("retention.ms")),
            ("Retention_bytes", Some("retention.bytes")),
            ("max.mesage.bytes", Some("max.message.bytes")),
            ("colour", None),
            ("", None),
        ] {
            assert_eq!(nearest(typed, known), meant, "{typed}");
        }
    }
}
