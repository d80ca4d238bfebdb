//! What conditions select, and where they are refused.

use std::time::Duration;

use highwater_types::Offset;

use super::*;

const ORDER: &str = r#"{"id":9007199254740993,"total":12.50,"note":null,"day":"2026-01-31","status":"paid",
    "at":"2026-01-31T08:00:00.5Z","dish":"salt and pepper :)","a.b":1,"first name":"Anna Lena","tax":{"value":5},
    "items":[{"sku":"tea"},{"sku":"cup"}]}"#;

fn order(value: &str) -> RecordParts<'_> {
    let headers = [("source", Some(&b"shop"[..])), ("empty", None), ("type", Some(b"text/plain; charset=utf-8"))];
    RecordParts::new(Some(b"007"), Some(value.as_bytes()), headers)
}

/// Checks the conditions on the lines of two texts.
#[track_caller]
fn check(value: &str, met: &str, unmet: &str) {
    for (lines, expected) in [(met, true), (unmet, false)] {
        for text in lines.lines().map(str::trim) {
            let result = text.parse::<Condition>().map(|condition| condition.holds(&order(value)));
            assert_eq!(result, Ok(expected), "{text}");
        }
    }
}

#[test]
fn each_part_and_each_comparison_selects() {
    let met = "key=007
        value~cup
        value!~mug
        header.source=shop
        .total=12.5
        .total == 12.5
        .total > 9
        .total> 9
        .total>=12.5
        .total<=12.5
        .id=9007199254740993
        .items.sku=cup
        .items.0.sku=tea
        .day<2026-02
        .note=null
        .total!=13";
    let unmet = "key=7
        header.empty=
        header.other!=x
        .id=9007199254740992
        .items.0.sku=cup
        .missing!=1
        .total<12.5
        .note!=NULL
        .note!=None
        .note>1";
    check(ORDER, met, unmet);
}

#[test]
fn a_field_that_cannot_be_read_meets_neither_a_comparison_nor_its_negation() {
    let huge = format!(r#"{{"a":[{}0]}}"#, r#"{"a":0},"#.repeat(50_000));
    for odd in [r#""\ud800""#, "1e999", &huge] {
        let met = ".list=1\nnot .list.1=2";
        let unmet = ".list.0!=1\nnot .list.0>1\nnot .list=2";
        check(&format!(r#"{{"list":[{odd},1]}}"#), met, unmet);
        check(&format!(r#"{{"odd":{odd},"id":1}}"#), ".odd=1 or .id=1", ".odd!=1\nnot .odd=1");
    }
}

#[test]
fn quotes_enclose_a_text_or_a_name() {
    let met = r#".status="paid"
        .status = 'paid'
        .status="p\u0061id"
        .dish="salt and pepper :)"
        value~'"paid"'
        ."a.b"=1
        header."source"=shop"#;
    check(ORDER, met, ".status!=\"paid\"\n.status='paid or key=007'");
}

#[test]
fn a_bare_text_may_have_spaces_quotes_and_signs() {
    let met = r#"value~salt and pepper
        value~"status":"paid"
        value~ pepper :)
        .first name=Anna Lena
        header.type=text/plain; charset=utf-8
        .first name=Anna Lena and .total>1"#;
    check(ORDER, met, "value~tea or cup\nkey=a=b\nvalue=<order/>");
}

#[test]
fn not_binds_more_tightly_than_and_and_that_more_tightly_than_or() {
    let met = ".total>10 and .status=paid
        key=007 or key=1 and key=2
        key=1 AND key=2 OR key=007
        not key=007 or key=007
        not(key=1 or (key=2))
        not .missing=1";
    let unmet = ".total>100 and .status=paid
        (key=007 or key=1) and key=2
        not key=1 and key=2";
    check(ORDER, met, unmet);
}

#[test]
fn only_things_of_one_kind_have_an_order() {
    let met = ".at>2026-01-31T08:00:00Z
        .at<2026-01-31T03:30:00-05:00
        .at<9999-12-31T23:59:59Z
        .at<2026-01-31 09:00:00
        .at=2026-01-31T08:00:00.500Z
        .day>2026
        key<10
        .status>open";
    let unmet = ".tax>100
        .tax<100
        .status>100
        .status>2026-01-31
        .total<paid
        .day<soon
        .day>100";
    check(ORDER, met, unmet);
}

#[test]
fn no_negation_selects_a_value_whose_fields_cannot_be_read() {
    check("\0avro", "key=007 or not .status=paid", "not .status=paid\nnot (key=007 and .status=paid)");
}

#[test]
fn what_is_ambiguous_or_no_condition_is_refused_with_its_position() {
    // The mark stands before the character that the error names.
    let marked = r#"^
        ^key
        ^total=1
        ^.=1
        ^.a..b=1
        ^header.=x
        ^.a!1
        ^.items[0].sku=tea
        ^.paid and .total>1
        .total>^1,000
        .total>^
        .total=^>5
        .total<^>5
        .a!=^=1
        .a!=^ paid
        .a!=^"paid
        .a!=^“paid”
        value~^"paid"
        .größe!=paid ^or open
        .a!=1 ^and
        .a!='1' and^
        .a>1 and ^status=paid
        .a!=1 && ^.b=2
        value!~x || ^key=2
        .a!=1, ^key=2
        .a!=1 ^.b=2
        .at < ^now-7d
        .a != ^.b
        .a != ^["paid"]
        .a != paid^,open
        .a != ^\"paid\"
        .a !~ ^/paid/
        .a !~ paid ^or open
        not .a ~ ^%paid%
        not ^.a.lower() = paid
        .s != paid ^limit 1
        .a=1 and .s = paid ^ORDER BY .a
        not .tags^.length > 0
        not (.a=1 or .größen^.length > 0)
        value~^
        key ~^
        .a!~^
        ^(.a=1
        .a=1 and .b!=2^)
        (.a=1)^)"#;
    for line in marked.lines().map(str::trim_start) {
        let position = line.chars().position(|letter| letter == '^').unwrap() + 1;
        assert_eq!(line.replace('^', "").parse::<Condition>().map_err(|error| error.position), Err(position), "{line}");
    }
}

#[test]
fn what_only_resembles_a_slip_keeps_its_meaning() {
    let met = r#".error=rate limit 5
        .error~rate limit 5
        .error!=rate limit reached
        .box.length>2
        not .length>2 and .box.length>2
        not .box."length">3
        .tags.0~''
        not .none.0~''
        .note~
        .note="#;
    check(r#"{"error":"rate limit 5","box":{"length":3},"tags":[1],"none":[],"note":""}"#, met, "");
}

#[test]
fn the_size_of_a_condition_is_limited() {
    for text in ["(".repeat(100_000), "not ".repeat(100_000), "key=a or ".repeat(101) + "key=b"] {
        assert!(text.parse::<Condition>().unwrap_err().reason.contains("at most"));
    }
}

#[test]
fn what_an_older_node_would_misread_is_not_simple() {
    let is_simple = |text: &str| text.parse::<Condition>().unwrap().is_simple();
    assert!(["key=a", "value~a and b", r#"value~"a":1"#].into_iter().all(is_simple));
    assert!(!["key='a'", "key=a and key=b", r#"."a"=1"#].into_iter().any(is_simple));
}

#[test]
fn a_dead_letter_is_selected_by_its_death_and_its_record() {
    let mut death = Death {
        reason: "No such file or directory: key=5",
        has_pattern: &|pattern| pattern == "this or that",
        died_in: "emails",
        cause: Some(Cause::Rejected),
        age: Duration::from_secs(90),
        partition: 2,
        offset: Offset::new(7).unwrap(),
        record: Some(order(ORDER)),
    };
    let holds = |text: &str, death: &Death<'_>| text.parse::<DeadCondition>().unwrap().holds(death);
    for text in [
        "reason~No such file or directory: key=5",
        "pattern=this or that",
        "died-in=emails",
        "cause!=expired and age>1m and age<=2m",
        "offset>6 and offset>=7 and offset<8 and offset<=7 and offset!=8..",
        "partition=1 or .total>10",
    ] {
        assert!(holds(text, &death), "{text}");
    }
    assert!(!holds("reason!~file or offset>7 or offset<7 or partition!=2 or age>2m", &death));
    assert_eq!(".status~".parse::<DeadCondition>().unwrap_err().position, 9);
    death.record = None;
    assert!(!holds("key=007 or not key=007", &death));
}

#[test]
fn a_written_comparison_is_read_back() {
    assert_eq!(comparison_text("reason~", "timed out"), "reason~timed out");
    for text in ["'total'", "a and b=1", "x .y>1", " \"a\" b", "\"\\\n"] {
        let read: DeadCondition = comparison_text("reason~", text).parse().unwrap();
        assert_eq!(read.only_test(), Some(&DeadTest::Reason(text.to_owned())));
    }
}
