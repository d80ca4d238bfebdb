//! Selectors in SQL, and in the form that RabbitMQ's JMS client gives them.

use proptest::prelude::*;

use highwater_types::Timestamp;

use super::*;
use crate::amqp10::tests::{converted, jms_message};

fn read(text: &str) -> Result<Selector, String> {
    Selector::of(&Table::from([(ARGUMENT, text.into())]))
}

/// `$name` stands for a header.
fn selects(text: &str) -> bool {
    let words = text.split('$').enumerate().map(|(index, part)| match part.find([',', '}']).filter(|_| index > 0) {
        Some(end) => format!("{{'ident',<<\"{}\">>}}{}", &part[..end], &part[end..]),
        None => part.to_owned(),
    });
    let headers = Table::from([
        ("colour", "grün_1".into()),
        ("size", Value::I16(7)),
        ("big", Value::I64(i64::MAX)),
        ("price", Value::F32(2.5_f32.to_bits())),
        ("urgent", Value::Bool(true)),
    ]);
    read(&(words.collect::<String>() + ".")).unwrap().matches(&Subject::new(Some(&headers), None))
}

#[test]
fn every_operator_selects() {
    for text in [
        r#"{'and',{'=',$colour,<<"grün_1">>},{'>',$size,6.5}}"#,
        r#"{'or',{'=',$absent,1},{'<>',$price,2}}"#,
        "{'=',{'+',{'*',$size,2},{'-',$price}},1.15E1}",
        "{'=',{'/',$size,2},3.5}",
        "{'>',{'+',$big,$big},$big}",
        "{'<',9223372036854775806,$big}",
        "{'between',$size,7,8}",
        "{'not_between',$size,8,9}",
        r#"{'in',$colour,[<<"a\"b">>,<<"grün_1">>]}"#,
        r#"{'not_in',$colour,[]}"#,
        r#"{'like',$colour,<<"gr_n!_%">>,<<"!">>}"#,
        r#"{'not_like',$colour,<<"%rün">>,'no_escape'}"#,
        "{'is_null',$absent}",
        "{'not_null',$size}",
        "{'=',$urgent,'true'}",
        "{'not',{'and','false',$absent}}",
    ] {
        assert!(selects(text), "{text}");
    }
}

#[test]
fn unknown_values_and_mixed_types_select_nothing() {
    for text in [
        "{'=',$absent,1}",
        "{'not',{'=',$absent,1}}",
        r#"{'not_in',$absent,[<<"a">>]}"#,
        r#"{'not_like',$absent,<<"a">>,'no_escape'}"#,
        "{'not_between',$absent,1,2}",
        r#"{'=',$size,<<"7">>}"#,
        r#"{'<>',$size,<<"7">>}"#,
        r#"{'like',$size,<<"%">>,'no_escape'}"#,
        "{'>',{'+',$colour,1},0}",
        "{'=',{'/',0,0},{'/',0,0}}",
    ] {
        assert!(!selects(text), "{text}");
    }
}

#[test]
fn depth_and_time_are_bounded() {
    let nested = |depth| format!("{}'true'{}", "{'not',".repeat(depth), "}".repeat(depth));
    assert!(read(&nested(64)).is_ok());
    assert!(read(&nested(100_000)).unwrap_err().contains("levels deep"));
    let like = |pattern: &str| read(&format!("{{'like',{{'ident',<<\"a\">>}},<<\"{pattern}\">>,'no_escape'}}"));
    assert!(like(&format!("%{}%", "a_".repeat(65))).unwrap_err().contains("130 passes"));
    // Backtracking would not end.
    let headers = Table::from([("a", "a".repeat(100_000).as_str().into())]);
    assert!(!like(&format!("{}b", "%a".repeat(1_000))).unwrap().matches(&Subject::new(Some(&headers), None)));
    let negated = format!("{{'{}null',1}}", "not_".repeat(4_000));
    assert!(read(&negated).is_err());
}

fn sql_selects(text: &str, dialect: Dialect) -> bool {
    let properties = converted(&jms_message()).properties;
    Selector::parse(text, dialect).unwrap().matches(&Subject::of(&properties, Timestamp::from_ms(9_000)))
}

#[test]
fn jms_selectors_read_properties_and_header_fields() {
    for text in [
        "n * 2 + 1 = 15 AND -n < 0",
        "n between 7 and 7.5 and not n > 7",
        "s IN ('x', 'it''s_1') AND s NOT IN ('x')",
        "s LIKE 'i%!__' ESCAPE '!'",
        "absent IS NULL AND n IS NOT NULL",
        "absent = 1 OR ok",
        "n = 0x7L AND n = 07 AND n = .7e1 AND 010 = 8",
        r#""n" = 7"#,
        "JMSType = 'order' AND JMSPriority = 4 AND JMSDeliveryMode = 'PERSISTENT'",
        "JMSMessageID = 'ID:AMQP_ULONG:7' AND JMSCorrelationID = 'r1' AND JMSXGroupID = 'g'",
        "JMSTimestamp = 5001 AND JMSExpiration = 0",
    ] {
        assert!(sql_selects(text, Dialect::Jms), "{text}");
    }
    for text in ["NOT (absent = 1)", "n = '7'", "s LIKE 'I%'", "absent NOT IN ('x')", "n NOT BETWEEN 1 AND 9"] {
        assert!(!sql_selects(text, Dialect::Jms), "{text}");
    }
}

#[test]
fn filters_of_streams_read_sections() {
    for text in [
        r#"properties.subject = "order" AND p.message_id = 7 AND h.priority = 4"#,
        "a.[n] % 4 = 3 AND n != 8 AND n IN (1, 7)",
        "p.creation_time > UTC() - 4000 AND at = 1234",
        "m.[x-opt-jms-dest] = 0 AND bytes = 0x00ff",
    ] {
        assert!(sql_selects(text, Dialect::Streams), "{text}");
    }
}

#[test]
fn wrong_sql_is_refused_with_the_place() {
    for (text, reason) in [
        ("n = = 1", r#"at "= 1""#),
        ("n IN ()", r#"at ")""#),
        ("n BETWEEN 1", "where AND is expected"),
        ("s = 'a", "closing ' is missing"),
        ("5", "in place of a condition"),
        ("ok AND n + 1", "in place of a condition"),
        ("n = NULL", r#"at "NULL""#),
        ("JMSXDeliveryCount > 1", "cannot read JMSXDeliveryCount"),
        (&"(".repeat(4_000), "levels deep"),
        (&format!("{}1 = n", "1+".repeat(2_000)), "levels deep"),
        (&"n ".repeat(5_000), "the limit is 8192"),
    ] {
        let error = Selector::parse(text, Dialect::Jms).unwrap_err();
        assert!(error.contains(reason), "{text:.40}: {error}");
    }
    assert!(sql_selects(&format!("{}n = 7", "n = 1 OR ".repeat(900)), Dialect::Jms));
}

fn by_backtracking(pattern: &[u8], text: &[u8]) -> bool {
    match pattern.split_first() {
        None => text.is_empty(),
        Some((b'%', rest)) => (0..=text.len()).any(|start| by_backtracking(rest, &text[start..])),
        Some((first, rest)) => {
            text.first().is_some_and(|it| it == first || *first == b'_') && by_backtracking(rest, &text[1..])
        }
    }
}

proptest! {
    #[test]
    fn like_agrees_with_backtracking(pattern in "[ab%_]{0,7}", text in "[ab]{0,8}") {
        let expected = by_backtracking(pattern.as_bytes(), text.as_bytes());
        prop_assert_eq!(Like::new(&pattern, None).unwrap().matches(&text), expected);
    }

    #[test]
    fn any_sql_is_read_or_refused(text in r#"(n|p|\.|\(|\)|,| AND | NOT | IN | LIKE |'|"|\[|\]|-|/|%|=|0x|1|e|é| ){0,16}"#) {
        for dialect in [Dialect::Jms, Dialect::Streams] {
            let _ = Selector::parse(&text, dialect).map(|selector| selector.matches(&Subject::default()));
        }
    }

    #[test]
    fn any_text_is_read_or_refused(text in r#"(\{|\}|\[|\]|,|'and'|'like'|'-'|<<"|">>|\\|1|\.|é| ){0,24}"#) {
        let _ = read(&text).map(|selector| selector.matches(&Subject::default()));
    }
}
