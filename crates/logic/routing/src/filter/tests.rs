//! Policies by example: what each operator selects, and what is refused.

use super::*;

fn on_body(policy: &str) -> Parsed<Filter> {
    Filter::of(&Table::from([(POLICY, policy.into()), (SCOPE, "MessageBody".into())]))
}

fn selects(policy: &str, body: &str) -> bool {
    on_body(policy).unwrap().matches(&Content::new(Json::Null, body))
}

#[test]
fn each_operator_selects_its_values() {
    for (conditions, selected, others) in [
        (r#""a", true, null"#, r#""a" true null ["b",["a"]]"#, r#""A" "true" false [] {"a":1}"#),
        ("301.5, 7", "3.015e2 7.0 7.000001", r#""7" 7.00001"#),
        ("9007199254740993", "9007199254740993", "9007199254740992"),
        (r#"{"prefix":"a*"}, {"suffix":"z"}"#, r#""a*" "a*b" "yz""#, r#""ab" "zy" 1"#),
        (r#"{"equals-ignore-case":"Äb"}"#, r#""äB""#, r#""äbc""#),
        (r#"{"wildcard":"ab*c*ba"}, {"wildcard":"\\*?"}"#, r#""abcba" "ab-c-c-ba" "*?""#, r#""aba" "abba" "*x""#),
        (r#"{"cidr":"10.0.0.0/24"}, {"cidr":"fd00::/8"}"#, r#""10.0.0.255" "fd00::1""#, r#""10.0.1.0" "x""#),
        (r#"{"numeric":[">",0,"<=",5]}"#, "0.00001 5", r#"0 5.00001 "3""#),
        (r#"{"numeric":["<",-1]}, {"numeric":["=",2]}, {"numeric":[">=",9]}"#, "-1e300 2 9 1e300", "-1 3"),
        (r#"{"anything-but":["a","b"]}"#, r#""c" 1 ["a","c"]"#, r#""a" ["a","b"] []"#),
        (r#"{"anything-but":100}"#, "99", "1e2"),
        (r#"{"anything-but":{"prefix":["a","b"]}}"#, r#""ca""#, r#""ac" "b""#),
        (r#"{"exists":true}"#, r#"0 false "a""#, r#"null "" [] {"a":1}"#),
    ] {
        let policy = format!(r#"{{"k":[{conditions}]}}"#);
        for (values, expected) in [(selected, true), (others, false)] {
            for value in values.split(' ') {
                assert_eq!(selects(&policy, &format!(r#"{{"k":{value}}}"#)), expected, "{policy} {value}");
            }
        }
        assert!(!selects(&policy, r#"{"other":1}"#), "{policy}");
    }
}

#[test]
fn keys_are_combined_and_nested() {
    for (policy, selected, others) in [
        (
            r#"{"a":[1],"$or":[{"b":[2]},{"c":{"d":[3]}}]}"#,
            r#"{"a":1,"b":2} {"a":1,"c":{"d":3}}"#,
            r#"{"a":1} {"b":2}"#,
        ),
        (r#"{"$or":[{"prefix":"a"},{"prefix":"b"}]}"#, r#"{"$or":"b"}"#, r#"{"prefix":"a"}"#),
        (r#"{"a":{"b":[1],"c":[2]}}"#, r#"{"a":[0,{"b":1,"c":2}]}"#, r#"{"a":[{"b":1},{"c":2}]}"#),
        (r#"{"a":{"b":[{"exists":false}]}}"#, r#"{"x":1} {"a":[]} {"a":{"c":1}}"#, r#"{"a":{"b":1}} {} text [1]"#),
    ] {
        assert!(selected.split(' ').all(|body| selects(policy, body)), "{policy}");
        assert!(!others.split(' ').any(|body| selects(policy, body)), "{policy}");
    }
    assert!(selects("{}", "text"));
    assert!(!selects(r#"{"a":[1]}"#, &"[".repeat(100_000)));
}

#[test]
fn a_dot_in_a_key_is_the_same_as_nesting() {
    let forms = [r#"{"a":{"b":{"c":X}}}"#, r#"{"a.b.c":X}"#, r#"{"a.b":{"c":X}}"#, r#"{"a":{"b.c":X}}"#];
    for policy in forms {
        for body in forms.into_iter().chain([r#"{"a":[{"b":0},{"b":{"c":X}}]}"#]) {
            let selects = |conditions, value| selects(&policy.replace('X', conditions), &body.replace('X', value));
            let found = [selects("[1]", "1"), selects("[1]", "2"), selects(r#"[{"exists":true}]"#, "1")];
            assert_eq!(found, [true, false, true], "{policy} {body}");
        }
        assert!(!selects(&policy.replace('X', "[1]"), r#"{"a":{"bc":1},"ab":{"c":1}}"#), "{policy}");
        assert!(!selects(&policy.replace('X', r#"[{"exists":false}]"#), r#"{"a.b.c":1}"#), "{policy}");
    }
}

#[test]
fn invalid_policies_are_refused() {
    for (policy, reason) in [
        ("{", "failed to parse JSON"),
        ("[]", "not an object"),
        (r#"{"a":1}"#, "must be an object or an array"),
        (r#"{"a":[]}"#, "Empty arrays"),
        (r#"{"a":{}}"#, "Empty objects"),
        (r#"{"a":[[1]]}"#, "Match value must be"),
        (r#"{"a":[{"like":"b"}]}"#, "Unrecognized match type like"),
        (r#"{"a":[{"prefix":"b","suffix":"c"}]}"#, "Only one key"),
        (r#"{"a":[{"prefix":1}]}"#, "must be a string"),
        (r#"{"a":[{"exists":"no"}]}"#, "true or false"),
        (r#"{"a":[{"cidr":"10.0.0.0"}]}"#, "Malformed CIDR"),
        (r#"{"a":[{"wildcard":"**"}]}"#, "Consecutive"),
        (r#"{"a":[{"anything-but":[1,"b"]}]}"#, "all strings or all numbers"),
        (r#"{"a":[{"numeric":[">",2,"<",1]}]}"#, "Bottom must be less"),
        (r#"{"a":[{"numeric":["<",1,">",2]}]}"#, "a bottom and a top"),
        (r#"{"a":[{"numeric":["!=",1]}]}"#, "Unrecognized numeric"),
        (r#"{"a":[1],"b":[1],"c":[1],"d":[1],"e":{"f":[1],"g":[1]}}"#, "more than 5 keys"),
        (&" ".repeat(POLICY_BYTES_MAX + 1), "larger than"),
    ] {
        let found = on_body(policy).unwrap_err();
        assert!(found.contains(reason), "{found}");
    }
}

#[test]
fn combinations_multiply_by_key_and_depth_and_add_up_by_alternative() {
    for (form, most) in
        [(r#"{"a":X,"b":[1,2,3]}"#, 50), (r#"{"a":{"b":X}}"#, 75), (r#"{"$or":[{"a":X},{"b":[1]}]}"#, 149)]
    {
        let is_valid = |count| on_body(&form.replace('X', &format!("{:?}", vec![0; count]))).is_ok();
        assert_eq!([most, most + 1].map(is_valid), [true, false], "{form}");
    }
}

#[test]
fn half_a_surrogate_pair_does_not_hide_a_body() {
    assert!(selects(r#"{"k":["😀\\ud83d"]}"#, r#"{"a":"\ud83d","k":"\ud83d\ude00\\ud83d","z":"\ude00\n"}"#));
    assert!(!selects(r#"{"k":["a"]}"#, r#"{"k":"a","z":"\ü\"#));
}
