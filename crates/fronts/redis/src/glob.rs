//! The patterns of keys and channels: `*`, `?`, classes such as `[^a-c]`, and a backslash before a character that stands for itself.

/// Returns whether a pattern matches a whole name. The time is at most the product of their lengths.
pub(crate) fn matches(mut pattern: &[u8], mut name: &[u8]) -> bool {
    // What follows the last star, and the part of the name that the star has not taken.
    let mut retry: Option<(&[u8], &[u8])> = None;
    loop {
        if let Some(rest) = pattern.strip_prefix(b"*") {
            (pattern, retry) = (rest, Some((rest, name)));
            continue;
        }
        let Some((byte, later)) = name.split_first() else { return pattern.is_empty() };
        match (accepted(pattern, *byte), retry) {
            (Some(rest), _) => (pattern, name) = (rest, later),
            (None, Some((after_star, [_, left @ ..]))) => {
                (pattern, name, retry) = (after_star, left, Some((after_star, left)))
            }
            (None, _) => return false,
        }
    }
}

/// Returns the rest of a pattern whose first element accepts a byte.
fn accepted(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    match pattern {
        [] => None,
        [b'?', rest @ ..] => Some(rest),
        [b'[', b'^', class @ ..] => Some(in_class(class, byte)).filter(|(is_in, _)| !is_in).map(|(_, rest)| rest),
        [b'[', class @ ..] => Some(in_class(class, byte)).filter(|(is_in, _)| *is_in).map(|(_, rest)| rest),
        [b'\\', own, rest @ ..] | [own, rest @ ..] => (*own == byte).then_some(rest),
    }
}

/// Returns whether a byte is in a class, and what follows the class.
fn in_class(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_in = false;
    loop {
        let (first, last, rest) = match class {
            [] => return (is_in, class),
            [b']', rest @ ..] => return (is_in, rest),
            [b'\\', own, rest @ ..] => (own, own, rest),
            [first, b'-', last, rest @ ..] => (first.min(last), first.max(last), rest),
            [own, rest @ ..] => (own, own, rest),
        };
        (is_in, class) = (is_in || (first..=last).contains(&&byte), rest);
    }
}

/// Returns the bytes with which every matching name begins.
pub(crate) fn fixed_start(pattern: &[u8]) -> &[u8] {
    pattern.split(|byte| b"*?[\\".contains(byte)).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_redis() {
        let cases = [
            ("*", "", true),
            ("a*b*c", "abxbxc", true),
            ("a*b", "abx", false),
            ("h?llo", "hllo", false),
            ("h[c-a]llo", "hbllo", true),
            ("h[^ab]llo", "hbllo", false),
            ("[\\]]\\*", "]*", true),
            ("[ab", "b", true),
            ("a\\", "a\\", true),
        ];
        for (pattern, name, is_match) in cases {
            assert_eq!(matches(pattern.as_bytes(), name.as_bytes()), is_match, "{pattern} {name}");
        }
        assert!(!matches("*a".repeat(100).as_bytes(), ("a".repeat(1_000) + "b").as_bytes()), "and it ends");
    }
}
