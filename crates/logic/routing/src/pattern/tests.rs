//! Patterns mean what they meant to the backtracking library, within their bounds.
#![allow(clippy::disallowed_methods, reason = "the library is the witness")]

use proptest::prelude::*;

use super::*;

fn compile(text: &str) -> Result<Pattern, PatternError> {
    Pattern::compile(text, Matching::AnyPart)
}

#[test]
fn usual_patterns_match_and_are_small() {
    for (text, matching, other) in [
        (r"^\w{1,30}$", "größe", "a.b"),
        (r"^[\w.-]{1,64}\.dlq$", "a-b.dlq", ".dlq"),
        (r"^\w{8}-\w{4}$", "12345678-abcd", "1234567-abcd"),
        (r"^[\w-.]+$", "a-b.c", "a,b"),
        (r"\Qa.b\E", "xa.by", "axb"),
        ("orders.*", "my-orders", "order"),
        (r"^(?!amq\.).*(?<!\.dlq)$", "jobs", "jobs.dlq"),
        ("(?i)^[^a]é$", "BÉ", "Aé"),
    ] {
        let pattern = compile(text).unwrap();
        assert!(pattern.is_match(matching) && !pattern.is_match(other), "{text}");
        assert!(pattern.bytes() < 2_000, "{text} has {} bytes", pattern.bytes());
    }
    assert!(!Pattern::default().is_match(""));
    assert!(!Pattern::compile("a|b", Matching::Whole).unwrap().is_match("ab"));
}

#[test]
fn what_has_no_bound_is_refused() {
    for text in ["(a{999}){999}", "((a{0}){9999}){9999}", &"(?=a)".repeat(65), &"a".repeat(20_000)] {
        assert_eq!(compile(text), Err(PatternError::TooLarge), "{text}");
    }
    for text in [r"(a)\1", "(?>a)", "a++"] {
        assert_eq!(compile(text), Err(PatternError::NotLinear), "{text}");
    }
    for text in ["(", "a)|(b", "[z-a]", "a\\", &"(".repeat(9_000), &("[".repeat(5_000) + "a" + &"]".repeat(5_000))] {
        assert!(matches!(compile(text), Err(PatternError::Invalid(_))), "{text}");
    }
}

#[test]
fn the_time_of_a_match_is_linear() {
    let name = "a".repeat(4_000);
    for text in ["^(a+)+b", "((?=(a|aa)*$)a*)*b"] {
        let pattern = compile(text).unwrap();
        assert_eq!(pattern.is_match_within(&name, &mut Effort(30 * name.len())), Ok(false));
        assert_eq!(pattern.is_match_within(&name, &mut Effort(name.len())), Err(PatternError::TooSlow));
    }
}

fn expressions() -> impl Strategy<Value = String> {
    let atoms = r"a b é . \. \w \W [^a] [a-b] (?i:A) (?i:[^B]) ^ $ \b (?<=a) (?<!ab)";
    let forms = "XY XY (X|Y) (X)* (X)+ (X)? (X){2} (X){1,3} (?=X)Y (?!X)Y";
    let one_of = |words: &str| prop::sample::select(Vec::from_iter(words.split(' ').map(str::to_owned)));
    one_of(atoms).prop_recursive(4, 24, 2, move |inner| {
        (one_of(forms), inner.clone(), inner).prop_map(|(form, x, y)| form.replace('X', &x).replace('Y', &y))
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_library_finds_the_same(text in expressions(), names in prop::collection::vec("[abBé.]{0,6}", 20)) {
        let Ok(witness) = fancy_regex::Regex::new(&text) else { return Ok(()) };
        let pattern = compile(&text).unwrap();
        for name in names {
            if let Ok(expected) = witness.is_match(&name) {
                prop_assert_eq!(pattern.is_match(&name), expected, "{}", name);
            }
        }
    }
}
