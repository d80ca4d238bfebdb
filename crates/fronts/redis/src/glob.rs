//! The patterns of keys and channels: `*`, `?`, classes such as `[^a-c]`, and a backslash before a character that stands for itself.
//!
//! The parts between the stars are searched from left to right, each at its first place. That needs no backtracking.

/// A part of up to so many bytes is tried at each place, which is faster than preparing a search.
const SHORT_BYTES: usize = 8;
const WORD_BITS: usize = 64;

/// Returns whether a pattern matches a whole name. It reads the name once, with one step for each 64 elements of a part.
pub(crate) fn matches(pattern: &[u8], name: &[u8]) -> bool {
    let Some((mut pattern, mut name)) = after_part(pattern, name) else { return false };
    while let [b'*', rest @ ..] = pattern {
        let mut count = 0;
        pattern = rest;
        while let Some((_, later)) = element(pattern, |_, _| ()) {
            pattern = later;
            count += 1;
        }
        let Some(spare) = name.len().checked_sub(count) else { return false };
        let at = |start: usize| Some(after_part(rest, name.get(start..)?)?.1);
        let found = if pattern.is_empty() {
            at(spare)
        } else if rest.len() - pattern.len() <= SHORT_BYTES {
            (0..=spare).find_map(at)
        } else {
            search(rest, count, name)
        };
        let Some(later) = found else { return false };
        name = later;
    }
    name.is_empty()
}

/// Matches a pattern up to its first star with the start of a name, and returns the rest of both.
fn after_part<'a>(mut pattern: &'a [u8], mut name: &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    while !matches!(pattern, [] | [b'*', ..]) {
        let (byte, later) = name.split_first()?;
        let mut is_listed = false;
        let (is_negated, rest) = element(pattern, |first, last| is_listed |= (first..=last).contains(byte))?;
        if is_listed == is_negated {
            return None;
        }
        pattern = rest;
        name = later;
    }
    Some((pattern, name))
}

/// Up to 64 elements of a part, each as one bit.
#[derive(Clone)]
struct Word {
    /// For each byte, the elements that list it.
    listed: [u64; 256],
    negated: u64,
    /// The elements up to which the part matches the last bytes that were read.
    reached: u64,
}

/// Returns the name behind the first place at which the first `count` elements of a pattern fit. This is the shift-and
/// algorithm.
fn search<'a>(mut pattern: &[u8], count: usize, name: &'a [u8]) -> Option<&'a [u8]> {
    let mut words = vec![Word { listed: [0; 256], negated: 0, reached: 0 }; count.div_ceil(WORD_BITS)];
    let mut bit = 0;
    for place in 0..count {
        let word = words.get_mut(place / WORD_BITS)?;
        bit = 1 << (place % WORD_BITS);
        let (is_negated, rest) = element(pattern, |first, last| {
            let listed = word.listed.get_mut(usize::from(first)..=usize::from(last)).unwrap_or_default();
            listed.iter_mut().for_each(|elements| *elements |= bit);
        })?;
        if is_negated {
            word.negated |= bit;
        }
        pattern = rest;
    }
    for (place, byte) in name.iter().enumerate() {
        let mut carry = 1;
        for word in &mut words {
            let advanced = (word.reached << 1) | carry;
            carry = word.reached >> (WORD_BITS - 1);
            word.reached = advanced & (word.listed.get(usize::from(*byte))? ^ word.negated);
        }
        if words.last()?.reached & bit != 0 {
            return name.get(place + 1..);
        }
    }
    None
}

/// Reads the first element of a pattern, unless that is a star, and calls `list` with each range of bytes in it. Returns
/// whether it accepts the other bytes instead, and what follows it.
fn element(pattern: &[u8], mut list: impl FnMut(u8, u8)) -> Option<(bool, &[u8])> {
    match pattern {
        [] | [b'*', ..] => None,
        [b'?', rest @ ..] => Some((true, rest)),
        [b'[', b'^', class @ ..] => Some((true, after_class(class, list))),
        [b'[', class @ ..] => Some((false, after_class(class, list))),
        [b'\\', own, rest @ ..] | [own, rest @ ..] => {
            list(*own, *own);
            Some((false, rest))
        }
    }
}

fn after_class(mut class: &[u8], mut list: impl FnMut(u8, u8)) -> &[u8] {
    loop {
        let (first, last, rest) = match class {
            [] => return class,
            [b']', rest @ ..] => return rest,
            [b'\\', own, rest @ ..] => (own, own, rest),
            [first, b'-', last, rest @ ..] => (first.min(last), first.max(last), rest),
            [own, rest @ ..] => (own, own, rest),
        };
        list(*first, *last);
        class = rest;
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
    fn a_long_part_is_found_at_its_first_place() {
        for length in [1, 60, 61, 62, 200] {
            let run = "a".repeat(length);
            let pattern = format!("x*{run}[^a]?[b-d]*cz");
            for (end, is_match) in [("aa--ccz", true), ("--cz", false), ("--ecz", false), ("--c--cz", true)] {
                assert_eq!(
                    matches(pattern.as_bytes(), format!("xa-{run}{end}").as_bytes()),
                    is_match,
                    "{length} {end}"
                );
            }
        }
    }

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
